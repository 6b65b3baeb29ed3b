package textindex

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"slices"
	"sort"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// The layout of a segment file is:
//
//	blocks      each with terms, groups and posting lists
//	messages    16 bytes each: body ID, checksum of the prefix, zero padding
//	directory   message count, checksum of the messages, block count; then for each block its
//	            regions, the lengths of its three parts, and the checksum of the first two
//	trailer     magic, version, length and checksum of the directory, checksum of the trailer
//
// Blocks are sorted by their regions. A block's terms are sorted, with a zero byte before each and after the last, so they can be
// scanned as one string. A group entry covers 64 terms. It holds their offset in the terms, the
// offset of their posting lists, and the checksum of those lists (see postings.go).
const (
	segmentMagic   = "CoveyTxt"
	segmentVersion = 2
	trailerSize    = 8 + 4*4
	messageSize    = 16
	groupSize      = 12 // bytes per group entry
	groupTerms     = 64

	continuationMark = 1 // prefix of the later windows of a long word
	bareMark         = 2 // suffix of terms that only a search without accents uses; see bareSplitter

	// Sizes at which a block ends. The last posting list may exceed them.
	blockTerms = 64 << 10
	blockLists = 256 << 10

	// Limits enforced when reading.
	maxDirectory = 16 << 20
	maxIndexRows = 1 << 30
	maxLists     = blockLists + maxIndexRows/8 + 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// A messageKey identifies a message regardless of its mailbox. Copied and moved messages share the
// body.
type messageKey struct {
	body   covey.BodyID
	prefix uint32 // checksum of the recipient's header lines
}

// A block describes one block of the file, as listed in the segment's directory.
type block struct {
	regions              regionSet // where the messages in its lists have its terms
	at                   int64
	terms, groups, lists uint32 // sizes in bytes
	sum                  uint32 // covers terms and groups
}

// A segment is a segment file open for reading. It is safe for concurrent use.
type segment struct {
	file   durable.File
	rows   uint32
	blocks []block
	at     int64  // offset of the messages
	sum    uint32 // checksum of the messages
}

// openSegment opens a segment file. It returns covey.Corrupt if the file is incomplete.
func openSegment(fs durable.FS, name string) (*segment, error) {
	f, err := fs.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	s := &segment{file: f}
	if err := s.readDirectory(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

func (s *segment) close() { _ = s.file.Close() } // the file is read-only

func (s *segment) readDirectory() error {
	size, err := s.file.Size()
	if err != nil {
		return err
	}
	if size < trailerSize {
		return covey.Errorf(covey.Corrupt, "text index: segment is too short (%d bytes)", size)
	}
	trailer := make([]byte, trailerSize)
	if err := s.read(trailer, size-trailerSize); err != nil {
		return err
	}
	r := wire.NewReader(trailer[len(segmentMagic):])
	version, length, dirSum := r.Uint32(), int64(r.Uint32()), r.Uint32()
	if string(trailer[:len(segmentMagic)]) != segmentMagic || version != segmentVersion ||
		r.Uint32() != checksum(trailer[:trailerSize-4]) || length > min(maxDirectory, size-trailerSize) {
		return covey.Errorf(covey.Corrupt, "text index: segment is corrupt or not version %d", segmentVersion)
	}
	dir := make([]byte, length)
	if err := s.read(dir, size-trailerSize-length); err != nil {
		return err
	}
	if checksum(dir) != dirSum {
		return covey.Errorf(covey.Corrupt, "text index: checksum mismatch in directory")
	}
	return s.decodeDirectory(dir, size-trailerSize-length)
}

// decodeDirectory decodes a segment's directory, given its offset in the file.
func (s *segment) decodeDirectory(b []byte, size int64) error {
	r := wire.NewReader(b)
	rows := r.Uint()
	if rows > maxIndexRows {
		r.Fail("too many messages")
	}
	s.rows, s.sum = uint32(rows), r.Uint32()
	s.blocks = make([]block, r.Count(8))
	for i := range s.blocks {
		k := &s.blocks[i]
		k.regions = regionSet(r.Byte())
		k.at = s.at
		terms, groups, lists := r.Uint(), r.Uint(), r.Uint()
		if k.sum = r.Uint32(); terms > 2*blockTerms || groups > 2*blockTerms || groups%groupSize != 0 || lists > maxLists {
			r.Fail("block too long")
			break
		}
		k.terms, k.groups, k.lists = uint32(terms), uint32(groups), uint32(lists)
		s.at += int64(terms + groups + lists)
	}
	if err := r.End(); err != nil {
		return err
	}
	if s.at+int64(s.rows)*messageSize != size {
		return covey.Errorf(covey.Corrupt, "text index: segment has the wrong length")
	}
	return nil
}

// read fills b from the given offset. A short read is covey.Corrupt.
func (s *segment) read(b []byte, at int64) error {
	if n, err := s.file.ReadAt(b, at); n < len(b) {
		return covey.Errorf(covey.Corrupt, "text index: read segment: %w", err)
	}
	return nil
}

// messages returns the key of the message in each row.
func (s *segment) messages() ([]messageKey, error) {
	b := make([]byte, int(s.rows)*messageSize)
	if err := s.read(b, s.at); err != nil {
		return nil, err
	}
	if checksum(b) != s.sum {
		return nil, covey.Errorf(covey.Corrupt, "text index: checksum mismatch in messages")
	}
	keys := make([]messageKey, s.rows)
	for i := range keys {
		e := b[i*messageSize:]
		keys[i] = messageKey{covey.BodyID(binary.LittleEndian.Uint64(e)), binary.LittleEndian.Uint32(e[8:])}
	}
	return keys, nil
}

// A page is a reusable buffer that holds one block's terms and groups.
type page struct {
	block  *block
	buf    []byte
	terms  []byte
	groups []byte
	lists  []byte // of the most recently read group
	group  int    // index of that group, or -1
}

// load reads a block's terms into p.
func (s *segment) load(p *page, k *block) error {
	n := int(k.terms + k.groups)
	p.buf = slices.Grow(p.buf[:0], n)[:n]
	if err := s.read(p.buf, k.at); err != nil {
		return err
	}
	p.block, p.terms, p.groups, p.group = k, p.buf[:k.terms], p.buf[k.terms:], -1
	if checksum(p.buf) != k.sum || len(p.terms) < 2 || p.terms[0] != 0 || p.terms[len(p.terms)-1] != 0 || len(p.groups) == 0 {
		return covey.Errorf(covey.Corrupt, "text index: checksum mismatch in terms")
	}
	return nil
}

// groupAt returns the offsets of group n in the terms and lists, and the checksum of its lists.
// Past the last group it returns the end offsets.
func (p *page) groupAt(n int) (term, list, sum uint32) {
	if n*groupSize >= len(p.groups) {
		return uint32(len(p.terms)), p.block.lists, 0
	}
	e := p.groups[n*groupSize:]
	return binary.LittleEndian.Uint32(e), binary.LittleEndian.Uint32(e[4:]), binary.LittleEndian.Uint32(e[8:])
}

// stripAccents prepares the terms for a search without accents, in place. It applies
// message.StripAccents, and removes each bareMark so that the search uses those terms too.
func (p *page) stripAccents() error {
	end := 0 // length of the stripped terms so far
	for n := range len(p.groups) / groupSize {
		from, _, _ := p.groupAt(n)
		to, _, _ := p.groupAt(n + 1)
		if int(from) < end || from >= to || int(to) > len(p.terms) {
			return errMalformedList
		}
		binary.LittleEndian.PutUint32(p.groups[n*groupSize:], uint32(end))
		for text := range bytes.SplitSeq(message.StripAccents(p.terms[from:to]), []byte{bareMark}) {
			end += copy(p.terms[end:], text)
		}
	}
	p.terms = p.terms[:end]
	return nil
}

func (s *segment) readLists(p *page, group int) error {
	if p.group == group {
		return nil
	}
	_, from, want := p.groupAt(group)
	_, to, _ := p.groupAt(group + 1)
	if from > to || to > p.block.lists {
		return errMalformedList
	}
	n := int(to - from)
	p.group, p.lists = -1, slices.Grow(p.lists[:0], n)[:n]
	if err := s.read(p.lists, p.block.at+int64(p.block.terms+p.block.groups)+int64(from)); err != nil {
		return err
	}
	if checksum(p.lists) != want {
		return covey.Errorf(covey.Corrupt, "text index: checksum mismatch in posting lists")
	}
	p.group = group
	return nil
}

// find looks up every term in the page that contains q, and adds its posting list to rows. A zero
// byte at either end of q matches a term boundary.
func (s *segment) find(p *page, q []byte, rows rowSet) error {
	type place struct {
		group, term int
		rest        []byte // the lists from that term onward
	}
	at := place{group: -1}
	for i := 0; i < len(p.terms); {
		j := bytes.Index(p.terms[i:], q)
		if j < 0 {
			return nil
		}
		j += i
		if q[0] == 0 {
			j++
		}
		i = j + bytes.IndexByte(p.terms[j:], 0) // the terms end with a zero byte
		if p.terms[i-1] == bareMark {
			continue
		}
		group := sort.Search(len(p.groups)/groupSize, func(n int) bool {
			at, _, _ := p.groupAt(n)
			return int(at) >= j
		}) - 1
		if group < 0 {
			return errMalformedList
		}
		if err := s.readLists(p, group); err != nil {
			return err
		}
		first, _, _ := p.groupAt(group)
		if int(first) >= j {
			return errMalformedList
		}
		if group != at.group {
			at = place{group: group, rest: p.lists}
		}
		var err error
		for n := bytes.Count(p.terms[first:j], zero) - 1; at.term < n; at.term++ {
			if at.rest, err = skipList(at.rest); err != nil {
				return err
			}
		}
		if at.rest, err = eachRow(at.rest, s.rows, rows.add); err != nil {
			return err
		}
		at.term++
	}
	return nil
}

var zero = []byte{0}
