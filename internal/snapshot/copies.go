package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/covey-mail/covey"
)

// maxCopies limits the snapshots of one state that are open at the same time.
const maxCopies = 4

// A Copy holds the components of a snapshot: its header, database file and pieces.
type Copy struct {
	Header  Header
	File    *FileCopy
	Pieces  Pieces // nil if there are none
	Release func() // optional; called on close to release the data that the snapshot pins

	// Verify checks the complete File, in the background. If it or the copying returns a marked error
	// (see package damage), that is passed to Damaged, and no further chunks are served. Neither
	// function may use the state machine's locks.
	Verify  func(context.Context) error
	Damaged func(error)
}

// Pieces holds the data that the database refers to but does not contain, such as message bodies.
type Pieces interface {
	io.ReaderAt
	io.Closer
}

// Copies tracks the open snapshots of one state machine. The zero value is ready for concurrent
// use. Its methods acquire none of the state machine's locks, so the caller may hold those.
type Copies struct {
	mu   sync.Mutex // guards the fields below
	list []*sharedCopy
	seq  uint64
}

// A sharedCopy is a reference-counted snapshot.
type sharedCopy struct {
	owner *Copies
	copy  Copy
	check *verification
	users int // guarded by owner.mu

	mu     sync.Mutex // guards the fields below; owner.mu is not acquired while it is held
	stream *Stream
	closed bool
}

// Open returns a snapshot of the state, given its last applied index. It reuses a snapshot that is
// still being copied or is at that index. Otherwise it creates one by passing a new sequence number
// to the given function. It returns covey.Limit if too many snapshots are open.
func (c *Copies) Open(applied uint64, begin func(n uint64) (Copy, error)) (Snapshot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.list, func(s *sharedCopy) bool { return s.copy.current(applied) })
	if i < 0 {
		if len(c.list) >= maxCopies {
			return nil, covey.Errorf(covey.Limit, "too many open snapshots (%d)", len(c.list))
		}
		c.seq++
		created, err := begin(c.seq)
		if err != nil {
			return nil, err
		}
		i = len(c.list)
		stream := NewStream(created.Header, created.File, created.Pieces)
		c.list = append(c.list, &sharedCopy{owner: c, copy: created, check: startVerification(created), stream: stream})
	}
	c.list[i].users++
	return &handle{shared: c.list[i]}, nil
}

// current reports whether the snapshot can be reused instead of taking a new one.
func (c *Copy) current(applied uint64) bool {
	if c.File.Copying() {
		return true
	}
	_, err := c.File.Checksum() // does not block, because the copying has ended
	return err == nil && c.Header.Index == applied
}

// Close closes all snapshots, even those in use.
func (c *Copies) Close() error {
	c.mu.Lock()
	list := c.list
	c.list = nil
	c.mu.Unlock()
	var errs []error
	for _, s := range list {
		errs = append(errs, s.close())
	}
	return errors.Join(errs...)
}

// release drops a reference, and closes the snapshot after the last one.
func (s *sharedCopy) release() error {
	c := s.owner
	c.mu.Lock()
	s.users--
	last := s.users == 0
	if last {
		c.list = slices.DeleteFunc(c.list, func(o *sharedCopy) bool { return o == s })
	}
	c.mu.Unlock()
	if !last {
		return nil
	}
	return s.close()
}

// close frees the snapshot's resources. It is idempotent.
func (s *sharedCopy) close() error {
	s.copy.File.Stop() // wakes a reader that is waiting for the copy while holding s.mu
	s.check.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	if s.copy.Release != nil {
		s.copy.Release()
	}
	err := s.copy.File.Close()
	if s.copy.Pieces != nil {
		err = errors.Join(err, s.copy.Pieces.Close())
	}
	return err
}

// A handle is one reference to a sharedCopy.
type handle struct {
	shared *sharedCopy
	closed atomic.Bool
}

func (u *handle) Index() uint64 { return u.shared.copy.Header.Index }

func (u *handle) Size() int64 {
	size := u.shared.copy.Header.Size()
	return size + (size+payloadSize-1)/payloadSize*chunkHeader
}

func (u *handle) ReadChunk(n uint64) ([]byte, error) {
	s := u.shared
	if last := uint64(s.copy.Header.Size()-1) / payloadSize; n == last {
		s.check.wait()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || u.closed.Load() {
		return nil, covey.Errorf(covey.Unavailable, "snapshot of shard %d is closed", s.copy.Header.Group)
	}
	if err := s.check.finding(); err != nil {
		return nil, fmt.Errorf("snapshot of shard %d: %w", s.copy.Header.Group, err)
	}
	b, err := s.stream.ReadChunk(n)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("snapshot of shard %d: %w", s.copy.Header.Group, err)
	}
	return b, err
}

func (u *handle) Close() error {
	if u.closed.Swap(true) {
		return nil
	}
	return u.shared.release()
}
