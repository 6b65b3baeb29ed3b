package textindex

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/durable"
)

// memory is a file that is only read.
type memory struct {
	durable.File
	b []byte
}

func (m memory) ReadAt(p []byte, off int64) (int, error) { return bytes.NewReader(m.b).ReadAt(p, off) }

func (m memory) Size() (int64, error) { return int64(len(m.b)), nil }

func (m memory) Close() error { return nil }

var _ io.ReaderAt = memory{}

// FuzzBlock reads terms, groups and lists whose checksums are right and the rest anything.
func FuzzBlock(f *testing.F) {
	group := func(terms, lists uint32) []byte {
		return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, terms), lists)
	}
	f.Add([]byte("\x00ab\x00bc\x00"), group(0, 0), []byte{3, 2<<2 | 2, 7, 1}, uint16(12), []byte("b"))
	f.Add([]byte("\x00ab\x00bc\x00"), append(group(0, 0), group(3, 1)...), []byte{3, 2 << 2, 7, 1}, uint16(12), []byte("\x00b"))
	f.Add([]byte("\x00e\xcc\x81\x00o\xcc\x88\x00"), append(group(0, 0), group(4, 1)...), []byte{3, 2 << 2, 7, 1}, uint16(12), []byte("o"))
	f.Add([]byte("\x00\x01ab\x00"), group(0, 0), []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1}, uint16(1), []byte("b\x00"))
	f.Fuzz(func(t *testing.T, terms, places, lists []byte, rows uint16, q []byte) {
		if len(bytes.Trim(q, "\x00")) == 0 {
			return
		}
		s := &segment{rows: uint32(rows)}
		k := block{terms: uint32(len(terms)), lists: uint32(len(lists))}
		n := len(places) / 8
		var groups []byte
		for i := range n {
			from, to := int(binary.LittleEndian.Uint32(places[i*8+4:])), len(lists)
			if i+1 < n {
				to = int(binary.LittleEndian.Uint32(places[i*8+12:]))
			}
			groups = append(groups, places[i*8:i*8+8]...)
			if from > to || to > len(lists) {
				from, to = 0, 0
			}
			groups = binary.LittleEndian.AppendUint32(groups, checksum(lists[from:to]))
		}
		k.groups = uint32(len(groups))
		b := slices.Concat(terms, groups)
		k.sum = checksum(b)
		s.file, s.blocks = memory{b: append(b, lists...)}, []block{k}

		var p page
		if err := s.load(&p, &s.blocks[0]); err != nil {
			return
		}
		_ = s.find(&p, q, newRowSet(s.rows))
		if p.stripAccents() == nil {
			_ = s.find(&p, q, newRowSet(s.rows))
		}
		c := &cursor{s: s, moved: make([]uint32, rows)}
		for i := range c.moved {
			c.moved[i] = uint32(i + 1)
		}
		for range len(terms) + 1 {
			if err := c.step(); err != nil || c.term == nil {
				return
			}
		}
		t.Fatalf("more terms than octets")
	})
}

// FuzzDirectory reads what a segment ends with.
func FuzzDirectory(f *testing.F) {
	f.Add([]byte{1, 0, 0, 0, 0, 1, 0, 4, 12, 1, 0, 0, 0, 0}, int64(33))
	f.Add([]byte{0, 0, 0, 0, 0, 0}, int64(0))
	f.Fuzz(func(t *testing.T, b []byte, size int64) {
		s := &segment{}
		if s.decodeDirectory(b, size) == nil && (len(s.blocks) > len(b) || s.at > size) {
			t.Fatalf("%d blocks up to %d from %d octets before which there are %d", len(s.blocks), s.at, len(b), size)
		}
	})
}

// FuzzCatalog reads a catalog whose checksum is right.
func FuzzCatalog(f *testing.F) {
	c := catalog{used: 5, next: 3, segments: []segmentInfo{{1, 10, 100}}, boxes: map[Mailbox][]byte{{1, 2}: appendUIDRows(nil, []uidRow{{3, 1}, {9, 0}})}}
	f.Add(c.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < catalogHeader {
			return
		}
		binary.LittleEndian.PutUint32(b[16:], checksum(b[catalogHeader:]))
		c, err := decodeCatalog(b)
		if err != nil {
			return
		}
		for _, list := range c.boxes {
			last := uint64(0)
			_ = eachUIDRow(list, c.rows(), func(p uidRow) {
				if uint64(p.uid) <= last || p.row > c.rows() {
					t.Fatalf("%+v after UID %d, of %d rows", p, last, c.rows())
				}
				last = uint64(p.uid)
			})
		}
		if _, err := decodeCatalog(c.encode()); err != nil {
			t.Fatalf("written again: %v", err)
		}
	})
}
