package crlf

import "io"

type reader struct {
	r       io.Reader
	c       Converter
	pending []byte
	err     error
}

// NewReader returns the message in r with CRLF at the end of every line, including the last.
func NewReader(r io.Reader) io.Reader { return &reader{r: r} }

func (r *reader) Read(p []byte) (int, error) {
	for len(r.pending) == 0 && len(p) > 0 {
		switch {
		case r.err == nil:
			var n int
			n, r.err = r.r.Read(p)
			r.pending = r.c.Convert(p[:n])
		case r.err == io.EOF && (r.c.inLine || r.c.crs > 0):
			r.pending = r.c.Convert([]byte("\n"))
		default:
			return 0, r.err
		}
	}
	n := copy(p, r.pending)
	r.pending = r.pending[n:]
	return n, nil
}
