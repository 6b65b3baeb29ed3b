package textindex

import (
	"encoding/binary"
	"math/bits"

	"github.com/covey-mail/covey"
)

// A posting list holds the rows of a segment that contain a term. It starts with a varint:
//
//	row<<1 | 1       a single row; nothing follows
//	length<<2        followed by the rows as varint deltas, starting from 0
//	length<<2 | 2    followed by a bitmap
var errMalformedList = covey.Errorf(covey.Corrupt, "text index: malformed list")

// appendList appends the posting list for the given ascending rows. The last argument is the number
// of rows in the segment.
func appendList(b []byte, rows []uint32, total uint32) []byte {
	if len(rows) == 1 {
		return binary.AppendUvarint(b, uint64(rows[0])<<1|1)
	}
	if len(rows) > int(total/8) {
		n := int(total+7) / 8
		b = binary.AppendUvarint(b, uint64(n)<<2|2)
		at := len(b)
		b = append(b, make([]byte, n)...)
		for _, r := range rows {
			b[at+int(r/8)] |= 1 << (r % 8)
		}
		return b
	}
	size, last := 0, uint32(0)
	for _, r := range rows {
		size += (bits.Len32(r-last|1) + 6) / 7
		last = r
	}
	b = binary.AppendUvarint(b, uint64(size)<<2)
	last = 0
	for _, r := range rows {
		b = binary.AppendUvarint(b, uint64(r-last))
		last = r
	}
	return b
}

// skipList returns the data after the first posting list in b.
func skipList(b []byte) ([]byte, error) {
	head, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, errMalformedList
	}
	if b = b[n:]; head&1 == 1 {
		return b, nil
	}
	if head>>2 > uint64(len(b)) {
		return nil, errMalformedList
	}
	return b[head>>2:], nil
}

// eachRow calls fn for each row of the first posting list in b, and returns the data after it. Rows
// must be below limit.
func eachRow(b []byte, limit uint32, fn func(uint32)) ([]byte, error) {
	head, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, errMalformedList
	}
	b = b[n:]
	if head&1 == 1 {
		if head>>1 >= uint64(limit) {
			return nil, errMalformedList
		}
		fn(uint32(head >> 1))
		return b, nil
	}
	if head>>2 > uint64(len(b)) {
		return nil, errMalformedList
	}
	list, rest := b[:head>>2], b[head>>2:]
	if head&2 != 0 {
		for i, c := range list {
			for ; c != 0; c &= c - 1 {
				r := uint64(i)*8 + uint64(bits.TrailingZeros8(c))
				if r >= uint64(limit) {
					return nil, errMalformedList
				}
				fn(uint32(r))
			}
		}
		return rest, nil
	}
	row := uint64(0)
	for len(list) > 0 {
		d, n := uint64(list[0]), 1
		if d >= 0x80 {
			d, n = binary.Uvarint(list)
		}
		if n <= 0 || d >= uint64(limit) || row+d >= uint64(limit) {
			return nil, errMalformedList
		}
		row += d
		fn(uint32(row))
		list = list[n:]
	}
	return rest, nil
}

// A rowSet is a bitmap of rows.
type rowSet []uint64

func newRowSet(rows uint32) rowSet { return make(rowSet, (uint64(rows)+63)/64) }

func (s rowSet) add(row uint32) { s[row/64] |= 1 << (row % 64) }

func (s rowSet) has(row uint32) bool { return s[row/64]&(1<<(row%64)) != 0 }

// each calls fn for the rows in ascending order.
func (s rowSet) each(fn func(uint32)) {
	for i, x := range s {
		for ; x != 0; x &= x - 1 {
			fn(uint32(i*64 + bits.TrailingZeros64(x)))
		}
	}
}
