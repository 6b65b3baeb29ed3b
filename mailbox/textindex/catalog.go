package textindex

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// The catalog is the root file of an index. Its layout is:
//
//	magic, version, day of the last search (days since 1970), checksum of the rest
//	tokenizer version, number of the last segment
//	for each segment: number, message count, size in bytes
//	for each mailbox: ID, UIDVALIDITY, and a length-prefixed list of messages, each with
//	    its UID (delta-encoded) and its row (delta- and zigzag-encoded)
//
// Rows are numbered from 1 across all segments. Row 0 marks a message that could not be indexed.
const (
	catalogMagic   = "CoveyIdx"
	catalogVersion = 1
	catalogHeader  = 8 + 3*4
	maxCatalog     = 256 << 20
)

// tokenizerVersion identifies how text is folded and split into terms. An index built with another
// version is unusable.
const tokenizerVersion = message.FoldVersion + " " + splitVersion

// A Mailbox identifies a mailbox of the account, independently of its name.
type Mailbox struct {
	ID       covey.MailboxID
	Validity uint32 // UIDVALIDITY
}

type segmentInfo struct {
	number uint64
	rows   uint32
	size   int64
}

// A uidRow maps a message in a mailbox to its row in the segments.
type uidRow struct {
	uid covey.UID
	row uint32 // 0 if not indexed
}

type catalog struct {
	used     uint32 // day of the last search
	next     uint64
	segments []segmentInfo
	boxes    map[Mailbox][]byte // encoded uidRow lists
}

func day(t time.Time) uint32 { return uint32(max(0, min(t.Unix()/86400, math.MaxUint32))) }

func (c *catalog) encode() []byte {
	b := make([]byte, catalogHeader)
	b = wire.AppendUint(wire.AppendBytes(b, tokenizerVersion), c.next)
	b = wire.AppendUint(b, uint64(len(c.segments)))
	for _, s := range c.segments {
		b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, s.number), uint64(s.rows)), uint64(s.size))
	}
	ids := slices.SortedFunc(maps.Keys(c.boxes), func(x, y Mailbox) int { return cmp.Compare(x.ID, y.ID) })
	b = wire.AppendUint(b, uint64(len(ids)))
	for _, id := range ids {
		b = wire.AppendUint(wire.AppendUint(b, uint64(id.ID)), uint64(id.Validity))
		b = wire.AppendBytes(b, c.boxes[id])
	}
	copy(b, catalogMagic)
	binary.LittleEndian.PutUint32(b[8:], catalogVersion)
	binary.LittleEndian.PutUint32(b[12:], c.used)
	binary.LittleEndian.PutUint32(b[16:], checksum(b[catalogHeader:]))
	return b
}

// decodeCatalog decodes a catalog. The result shares memory with b. A catalog with a different
// format or tokenizer version is reported as covey.Corrupt, so that the index is rebuilt.
func decodeCatalog(b []byte) (*catalog, error) {
	r := wire.NewReader(b)
	magic, version := string(r.Raw(len(catalogMagic))), r.Uint32()
	c := &catalog{used: r.Uint32(), boxes: make(map[Mailbox][]byte)}
	if want := r.Uint32(); r.Err() != nil || magic != catalogMagic || version != catalogVersion || want != checksum(b[catalogHeader:]) {
		return nil, covey.Errorf(covey.Corrupt, "text index: catalog is corrupt or not version %d", catalogVersion)
	}
	if tokenizer := r.String(); tokenizer != tokenizerVersion {
		return nil, covey.Errorf(covey.Corrupt, "text index: built with tokenizer %.40q, expected %q", tokenizer, tokenizerVersion)
	}
	c.next = r.Uint()
	c.segments = make([]segmentInfo, r.Count(3))
	total := uint64(0)
	for i := range c.segments {
		number, rows, size := r.Uint(), r.Uint(), r.Uint()
		if total += rows; rows > maxIndexRows || total > maxIndexRows {
			r.Fail("too many messages")
			break
		}
		c.segments[i] = segmentInfo{number, uint32(rows), int64(size)}
	}
	for range r.Count(3) {
		id := Mailbox{covey.MailboxID(r.Uint()), uint32(r.Uint())}
		c.boxes[id] = r.Bytes()
	}
	return c, r.End()
}

// rows returns the total number of messages in the segments.
func (c *catalog) rows() (n uint32) {
	for _, s := range c.segments {
		n += s.rows
	}
	return n
}

// size returns the total size of the segments in bytes.
func (c *catalog) size() (n int64) {
	for _, s := range c.segments {
		n += s.size
	}
	return n
}

func appendUIDRows(b []byte, list []uidRow) []byte {
	var last uidRow
	for _, p := range list {
		b = wire.AppendUint(b, uint64(p.uid-last.uid))
		b = wire.AppendInt(b, int64(p.row)-int64(last.row))
		last = p
	}
	return b
}

// eachUIDRow calls fn for each message of a mailbox in UID order, given the index's row count.
func eachUIDRow(b []byte, total uint32, fn func(uidRow)) error {
	uid, row := uint64(0), int64(0)
	for len(b) > 0 {
		d, n := binary.Uvarint(b)
		m := 0
		if n > 0 {
			var step int64
			step, m = binary.Varint(b[n:])
			row += step
		}
		if uid += d; m <= 0 || d == 0 || d > math.MaxUint32 || uid > math.MaxUint32 || row < 0 || row > int64(total) {
			return covey.Errorf(covey.Corrupt, "text index: malformed message list")
		}
		fn(uidRow{covey.UID(uid), uint32(row)})
		b = b[n+m:]
	}
	return nil
}

// Stored describes an index on disk.
type Stored struct {
	Account covey.AccountID
	Size    int64     // in bytes
	Used    time.Time // day of the last search; zero if the catalog is missing or unreadable
}

// List returns the indexes in dir, which need not exist.
func List(fsys durable.FS, dir string) ([]Stored, error) {
	var list []Stored
	at := make(map[covey.AccountID]int)
	err := eachFile(fsys, dir, func(account covey.AccountID, number uint64, f os.DirEntry) error {
		info, err := f.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		i, ok := at[account]
		if !ok {
			i = len(list)
			at[account] = i
			list = append(list, Stored{Account: account})
		}
		if list[i].Size += info.Size(); number == 0 {
			list[i].Used = lastUsed(fsys, filepath.Join(dir, f.Name()))
		}
		return nil
	})
	return list, err
}

// lastUsed reads the day of the last search from a catalog, without verifying the rest.
func lastUsed(fsys durable.FS, name string) time.Time {
	f, err := fsys.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return time.Time{}
	}
	defer f.Close()
	var b [catalogHeader]byte
	if n, _ := f.ReadAt(b[:], 0); n < len(b) || string(b[:8]) != catalogMagic {
		return time.Time{}
	}
	return time.Unix(int64(binary.LittleEndian.Uint32(b[12:]))*86400, 0).UTC()
}

// eachFile calls fn for each index file in dir, which need not exist. It passes the segment number,
// or 0 for a catalog.
func eachFile(fsys durable.FS, dir string, fn func(account covey.AccountID, number uint64, f os.DirEntry) error) error {
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, f := range files {
		var account, number uint64
		if name, ok := strings.CutSuffix(f.Name(), segmentSuffix); ok {
			_, err = fmt.Sscanf(name, "%016x-%d", &account, &number)
		} else if name, ok = strings.CutSuffix(f.Name(), catalogSuffix); ok {
			_, err = fmt.Sscanf(name, "%016x", &account)
		} else {
			continue
		}
		if err == nil {
			errs = append(errs, fn(covey.AccountID(account), number, f))
		}
	}
	return errors.Join(errs...)
}
