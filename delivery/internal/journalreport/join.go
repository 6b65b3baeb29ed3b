package journalreport

import "io"

type piece interface {
	io.ReaderAt
	Size() int64
}

type pieces []piece

// join returns the concatenation of its arguments.
func join(list ...piece) *io.SectionReader {
	var size int64
	for _, p := range list {
		size += p.Size()
	}
	return io.NewSectionReader(pieces(list), 0, size)
}

// ReadAt implements io.ReaderAt. A piece that is shorter than its size is an error.
func (list pieces) ReadAt(b []byte, offset int64) (total int, _ error) {
	for _, p := range list {
		if offset >= p.Size() {
			offset -= p.Size()
			continue
		}
		want := min(int64(len(b)-total), p.Size()-offset)
		n, err := io.ReadFull(io.NewSectionReader(p, offset, want), b[total:][:want])
		total += n
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		if err != nil || total == len(b) {
			return total, err
		}
		offset = 0
	}
	return total, io.EOF
}
