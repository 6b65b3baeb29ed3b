package seglog

// Segment format, version 2: a sealed version 1 segment (format.go) that has been compressed. It
// has the same file name, and decompresses to exactly the bytes of the original. All offsets
// outside this file, such as those in an Extent, refer to the original.
//
//	preamble   table   blocks …   table   preamble
//
// The two copies of the preamble and of the table are identical, and a reader needs only one of
// each. The preamble:
//
//	 0  8  "CoveyLog"
//	 8  4  version, 2
//	12  4  length of the original's header
//	16  8  segment number
//	24  8  the original's salt
//	32  4  size of the original
//	36  4  offset of the original's footer; its size if the trailer was corrupt
//	40  4  0
//	44  4  checksum of bytes 0 to 44
//
// The original has three parts: the header, the records, and the footer with the trailer. Each part
// is cut into blocks of 64 KiB, of which the last may be shorter. No block spans two parts, so that
// a corrupt block cannot destroy both a record and the footer, which recovery uses in place of each
// other.
//
// A block is stored as one zstd frame (RFC 8878) if that is shorter, and otherwise unchanged. The
// header's blocks are always stored unchanged. The table has 8 bytes for each block, in order:
//
//	 0  4  stored length; the block is a zstd frame if this is less than its original length
//	 4  4  checksum of the stored bytes
//
// The table ends with a 4-byte checksum of these entries, seeded with the preamble's checksum.

import (
	"encoding/binary"
	"hash/crc32"
)

const (
	versionCompressed = 2
	preambleSize      = 48
	blockSize         = 64 << 10
	tableEntry        = 8
)

const (
	errPreamble = errNoRecord("compressed segment header does not match its checksum")
	errTable    = errNoRecord("block table does not match its checksum")
	errBlock    = errNoRecord("compressed block does not match its checksum")
)

// A preamble describes the original of a compressed segment.
type preamble struct {
	number, salt uint64
	start        int64 // end of the header
	footer       int64 // end of the records
	size         int64
}

func (p *preamble) encode() []byte {
	le := binary.LittleEndian
	b := append(make([]byte, 0, preambleSize), magic...)
	b = le.AppendUint32(b, versionCompressed)
	b = le.AppendUint32(b, uint32(p.start))
	b = le.AppendUint64(b, p.number)
	b = le.AppendUint64(b, p.salt)
	b = le.AppendUint32(b, uint32(p.size))
	b = le.AppendUint32(b, uint32(p.footer))
	b = le.AppendUint32(b, 0)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (p *preamble) checksum() uint32 { return binary.LittleEndian.Uint32(p.encode()[44:]) }

// claimsCompressed reports whether b starts with the magic string and version of a preamble.
func claimsCompressed(b []byte) bool {
	return len(b) >= 12 && string(b[:8]) == magic && binary.LittleEndian.Uint32(b[8:]) == versionCompressed
}

func parsePreamble(b []byte) (preamble, error) {
	le := binary.LittleEndian
	if len(b) < preambleSize || !claimsCompressed(b) || le.Uint32(b[44:]) != crc32.Checksum(b[:44], castagnoli) {
		return preamble{}, errPreamble
	}
	p := preamble{
		start: int64(le.Uint32(b[12:])), number: le.Uint64(b[16:]), salt: le.Uint64(b[24:]),
		size: int64(le.Uint32(b[32:])), footer: int64(le.Uint32(b[36:])),
	}
	if p.start < headerFixed || p.start > maxHeader || p.footer < p.start || p.size < p.footer || p.size > maxSegment || le.Uint32(b[40:]) != 0 {
		return preamble{}, errFields
	}
	return p, nil
}

// A block is the unit of compression.
type block struct {
	offset, length uint32 // in the original
	at, stored     uint32 // offset and length in the file
	checksum       uint32 // of the stored bytes
}

// blocks divides the original into blocks, and sets their offset and length.
func (p *preamble) blocks() []block {
	list := make([]block, 0, p.size/blockSize+3)
	var offset int64
	for _, end := range []int64{p.start, p.footer, p.size} {
		for offset < end {
			n := min(blockSize, end-offset)
			list = append(list, block{offset: uint32(offset), length: uint32(n)})
			offset += n
		}
	}
	return list
}

func tableSize(blocks []block) int64 { return int64(len(blocks))*tableEntry + 4 }

func (p *preamble) encodeTable(blocks []block) []byte {
	le := binary.LittleEndian
	b := make([]byte, 0, tableSize(blocks))
	for i := range blocks {
		b = le.AppendUint32(le.AppendUint32(b, blocks[i].stored), blocks[i].checksum)
	}
	return le.AppendUint32(b, crc32.Update(p.checksum(), castagnoli, b))
}

// parseTable completes the result of p.blocks from a table, which must have tableSize bytes.
func (p *preamble) parseTable(b []byte, blocks []block) error {
	le := binary.LittleEndian
	if n := len(b) - 4; le.Uint32(b[n:]) != crc32.Update(p.checksum(), castagnoli, b[:n]) {
		return errTable
	}
	at := uint32(preambleSize + len(b))
	for i := range blocks {
		k := &blocks[i]
		k.at, k.stored, k.checksum = at, le.Uint32(b[i*tableEntry:]), le.Uint32(b[i*tableEntry+4:])
		if k.stored == 0 || k.stored > k.length {
			return errFields
		}
		at += k.stored
	}
	return nil
}
