package seglog

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// surveyWorkers is how many segments Open examines concurrently. With a cold cache, each takes a
// small random read, and disks serve those fastest from a deep queue.
const surveyWorkers = 32

// survey initializes all segments from the first bytes of their files. It returns the error of the
// oldest segment that has one.
func (l *Log) survey() error {
	var (
		wg     sync.WaitGroup
		next   atomic.Int64
		mu     sync.Mutex // guards oldest and first
		oldest uint64
		first  error
	)
	n := int64(len(l.segments))
	for range min(surveyWorkers, n) {
		wg.Go(func() {
			buf := make([]byte, headerRead)
			for i := next.Add(1) - 1; i < n; i = next.Add(1) - 1 {
				s := l.segments[i]
				if err := l.examine(s, buf); err != nil {
					next.Store(n)
					mu.Lock()
					if first == nil || s.number < oldest {
						oldest, first = s.number, fmt.Errorf("segment %d: %w", s.number, err)
					}
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	return first
}

// examine initializes one segment. All but the newest are sealed.
func (l *Log) examine(s *segment, buf []byte) error {
	info, err := l.cfg.FS.Stat(l.path(s.number))
	if err != nil {
		return err
	}
	f, err := l.cfg.FS.Open(l.path(s.number), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	durable.NoReadAhead(f) // or the kernel reads four times as much
	if err := s.identify(f, info.Size(), buf); err != nil {
		return err
	}
	if t := info.ModTime(); !t.IsZero() {
		s.modified = t.UnixNano()
	}
	if s != l.newest {
		s.sealed, s.end = true, s.size
	} else if s.disk > 0 {
		return errCompressedNewest()
	}
	return nil
}

// errCompressedNewest reports a log that ends with a compressed segment, which Compress never
// leaves.
func errCompressedNewest() error {
	return covey.Errorf(covey.Corrupt, "the newest segment is compressed, so a later segment is gone. "+
		"Entries are lost: put the file back, replace this node, or restore from a backup if it has the only replica")
}

// identify verifies the header or the preamble of a file with the given size, and sets the
// segment's salt, start, size and layout. It does not decode the groups in a header, which would
// take most of the time.
func (s *segment) identify(f durable.File, size int64, buf []byte) error {
	head, err := readHeaderBytes(f, size, s.number, buf)
	if err == nil {
		s.salt, s.start, s.size = binary.LittleEndian.Uint64(head[24:]), int64(len(head)), size
		return nil
	}
	if size < preambleSize {
		return err
	}
	p, compressedErr := parsePreamble(head)
	if compressedErr != nil || p.number != s.number {
		// The version may be the corrupt part, so the second copy is tried whatever it says.
		p, compressedErr = readPreamble(f, size, s.number)
	}
	switch {
	case compressedErr == nil:
		s.salt, s.start, s.size, s.footer, s.disk = p.salt, p.start, p.size, uint32(p.footer), size
		return nil
	case claimsCompressed(head):
		return compressedErr
	}
	return err
}
