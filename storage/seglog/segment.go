package seglog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// A segment is one file of the log.
type segment struct {
	number uint64
	salt   uint64
	start  int64 // where the records begin
	base   int64 // total length of the earlier segments, including those removed since Open

	// Guarded by Log.mu, and changed only under Log.write.
	end      int64 // where the records end; after recovery of a sealed segment, where the file ends
	size     int64 // of the file, before any compression
	disk     int64 // size of the compressed file; 0 if it is not compressed
	modified int64 // SegmentInfo.Modified in Unix nanoseconds; 0 if unknown
	sealed   bool

	marked int64 // end of the last sync marker; see writeSyncMarker

	file durable.File // nil if not open; guarded by files.mu
}

// length returns SegmentInfo.Size.
func (s *segment) length() int64 {
	if s.sealed {
		return s.size
	}
	return s.end
}

// position returns how far the log had grown at the end of the segment.
func (s *segment) position() int64 { return s.base + s.length() }

// files limits how many segment files are open. The zero value is ready to use.
type files struct {
	mu     sync.Mutex // guards the following, and segment.file
	opened []*segment // sealed segments, in the order they were opened
	closed bool
}

// maxOpen is how many sealed segments are kept open.
const maxOpen = 128

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, segmentSuffix) }

func parseSegmentName(name string) (uint64, bool) {
	hex, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(hex) != 16 {
		return 0, false
	}
	n, err := strconv.ParseUint(hex, 16, 64)
	return n, err == nil && n > 0 && segmentName(n) == name
}

// open returns the segment's file. The file may be closed at any time to stay within maxOpen; a
// read then returns fs.ErrClosed, and the caller must call open again.
func (l *Log) open(s *segment) (durable.File, error) {
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	if s.file != nil {
		return s.file, nil
	}
	if l.files.closed {
		return nil, covey.Errorf(covey.Unavailable, "log is closed")
	}
	f, err := l.cfg.FS.Open(filepath.Join(l.cfg.Dir, segmentName(s.number)), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open segment %d: %w", s.number, err)
	}
	s.file = f
	l.files.addLocked(s)
	return f, nil
}

// pin exempts the active segment's open file from the limit, so that it is not closed.
func (fs *files) pin(s *segment) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.opened = slices.DeleteFunc(fs.opened, func(t *segment) bool { return t == s })
}

// add makes a newly sealed segment subject to the limit.
func (fs *files) add(s *segment) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.addLocked(s)
}

func (fs *files) addLocked(s *segment) {
	fs.opened = append(fs.opened, s)
	if len(fs.opened) > maxOpen {
		fs.closeLocked(fs.opened[0])
		fs.opened = slices.Delete(fs.opened, 0, 1)
	}
}

func (fs *files) drop(s *segment) {
	fs.pin(s)
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.closeLocked(s)
}

func (fs *files) closeLocked(s *segment) {
	if s.file != nil {
		s.file.Close() // all acknowledged data is already synced
		s.file = nil
	}
}

// readHeader reads and checks the header of a segment file.
func readHeader(f durable.File, number uint64) (*header, int64, error) {
	size, err := f.Size()
	if err != nil {
		return nil, 0, err
	}
	p := make([]byte, min(size, 4<<10))
	if err := readFull(f, p, 0); err != nil {
		return nil, 0, err
	}
	n, err := headerLength(p)
	if err != nil {
		return nil, 0, err
	}
	if int64(n) > size {
		return nil, 0, covey.Errorf(covey.Corrupt, "segment header is truncated")
	}
	if n > len(p) {
		p = make([]byte, n)
		if err := readFull(f, p, 0); err != nil {
			return nil, 0, err
		}
	}
	h, err := parseHeader(p[:n])
	if err != nil {
		return nil, 0, err
	}
	if h.number != number {
		return nil, 0, covey.Errorf(covey.Corrupt, "file holds segment %d", h.number)
	}
	return h, int64(n), nil
}

// readFull fills p from offset. It returns io.ErrUnexpectedEOF if the file is too short.
func readFull(f io.ReaderAt, p []byte, offset int64) error {
	n, err := f.ReadAt(p, offset)
	if n == len(p) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readItems lists the entry records of a sealed segment. It reads the footer, or scans the records
// if the footer is corrupt.
func (l *Log) readItems(s *segment, next *header) ([]item, error) {
	f, err := l.open(s)
	if err != nil {
		return nil, err
	}
	end, items, err := readFooter(f, s)
	if err == nil {
		return items, nil
	}
	if isDiskError(err) {
		return nil, err
	}
	l.cfg.Logger.Warn("footer is corrupt; reading the whole segment", "segment", s.number, "reason", err)
	if end == 0 && next != nil && next.number == s.number+1 {
		end = next.prevEnd
	}
	return scanItems(f, s, end)
}

// readFooter reads a sealed segment's footer. It also returns the offset at which the records end,
// even if the footer is corrupt, or 0 if the trailer is corrupt.
func readFooter(f durable.File, s *segment) (end int64, items []item, err error) {
	sc, err := newScanner(f, s.salt, s.size-recordHeader)
	if err != nil {
		return 0, nil, err
	}
	if sc.off < s.start || sc.off%align != 0 {
		return 0, nil, errShort
	}
	t, err := sc.head()
	if err != nil {
		return 0, nil, err
	}
	if t.kind != kindTrailer || int64(t.index) < s.start || int64(t.index) > sc.off-recordHeader {
		return 0, nil, errFields
	}
	end = int64(t.index)
	sc.off = end
	r, err := sc.head()
	if err != nil {
		return end, nil, err
	}
	if r.kind != kindFooter || end+r.size() != s.size-recordHeader {
		return end, nil, errFields
	}
	p, err := sc.window(end+recordHeader, int(r.length))
	if err != nil {
		return end, nil, err
	}
	items, err = parseFooter(r, p, s.start, end)
	return end, items, err
}

// scanItems lists a segment's entry records by reading all record headers up to the given offset,
// or up to the footer if that offset is 0.
func scanItems(f durable.File, s *segment, end int64) ([]item, error) {
	sc, err := newScanner(f, s.salt, s.start)
	if err != nil {
		return nil, err
	}
	var items []item
	for end == 0 || sc.off < end {
		r, err := sc.head()
		switch {
		case isDiskError(err):
			return nil, err
		case err == nil && r.kind == kindFooter && end == 0:
			return items, nil
		case err != nil || r.kind >= kindFooter:
			return nil, covey.Errorf(covey.Corrupt, "corruption at offset %d: %w, and the footer is corrupt too. "+
				"Entries are lost: do not delete the file; replace this node, or restore from a backup if it has the only replica",
				sc.off, errors.Join(err, errNoRecord("no record")))
		case r.kind == kindEntry:
			items = append(items, itemOf(&r, sc.off))
		}
		sc.off += r.size()
	}
	return items, nil
}
