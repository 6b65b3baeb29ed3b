package snapshot

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

const (
	copyStep = 1 << 20 // bytes read and written at a time

	// copySync is the number of bytes written between fsyncs. The file is not needed after a crash,
	// but without fsyncs all of it would pile up in dirty pages and stall the Raft log's next
	// fsync.
	copySync = 16 << 20
)

// A FileCopy copies a file in the background and lets callers read the copy as it grows. The source
// file must not change until Copying returns false. It is safe for concurrent use.
type FileCopy struct {
	fs   durable.FS
	name string
	file durable.File
	size int64
	run  sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond // signaled when the fields below change
	copied  int64      // bytes copied so far
	sum     uint32     // their CRC32C
	ended   bool       // copying has ended
	err     error      // why it ended early, if it did
	closed  bool
}

// StartCopy starts copying the first size bytes of src to the named file. Copying continues until
// it is complete or Stop is called.
func StartCopy(fsys durable.FS, src io.ReaderAt, size int64, name string) (*FileCopy, error) {
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("copy to %s: %w", name, err)
	}
	c := &FileCopy{fs: fsys, name: name, file: f, size: size}
	c.changed = sync.NewCond(&c.mu)
	c.run.Go(func() { c.end(c.copy(src)) })
	return c, nil
}

func (c *FileCopy) copy(src io.ReaderAt) error {
	if free, err := durable.Free(filepath.Dir(c.name)); err == nil && free < c.size+stageSlack {
		return covey.Errorf(covey.DiskFull, "a snapshot needs %d bytes of free disk space, but only %d are available", c.size+stageSlack, free)
	}
	// Detect a full disk now rather than halfway through.
	if err := c.file.Allocate(c.size); err != nil {
		return err
	}
	buf := make([]byte, min(copyStep, c.size))
	for off, synced := int64(0), int64(0); off < c.size; {
		if c.stopped() {
			return nil
		}
		p := buf[:min(int64(len(buf)), c.size-off)]
		if n, err := src.ReadAt(p, off); n < len(p) {
			return fmt.Errorf("read at %d: %w", off, err)
		}
		if _, err := c.file.WriteAt(p, off); err != nil {
			return err
		}
		off += int64(len(p))
		if off-synced >= copySync {
			if err := c.file.Sync(); err != nil {
				return err
			}
			synced = off
		}
		c.add(p)
	}
	return nil
}

// add records that p was copied.
func (c *FileCopy) add(p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copied += int64(len(p))
	c.sum = crc32.Update(c.sum, castagnoli, p)
	c.changed.Broadcast()
}

func (c *FileCopy) stopped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// end records that copying has ended.
func (c *FileCopy) end(err error) {
	if durable.IsFull(err) {
		err = covey.Errorf(covey.DiskFull, "%w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	if c.err == nil && err != nil {
		c.err = fmt.Errorf("copy to %s: %w", c.name, err)
	}
	c.changed.Broadcast()
}

// Copying reports whether the source file is still being read.
func (c *FileCopy) Copying() bool { return !c.stopped() }

// Stop cancels the copying and waits until the source is no longer being read. Reads of the missing
// part then return covey.Unavailable.
func (c *FileCopy) Stop() {
	c.mu.Lock()
	if !c.ended {
		c.ended, c.err = true, covey.Errorf(covey.Unavailable, "the copy was canceled")
		c.changed.Broadcast()
	}
	c.mu.Unlock()
	c.run.Wait()
}

// wait blocks until the first n bytes have been copied. It returns an error if they never will be.
func (c *FileCopy) wait(n int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.copied < n && !c.ended {
		c.changed.Wait()
	}
	switch {
	case c.closed:
		return covey.Errorf(covey.Unavailable, "the copy is closed")
	case c.copied < n && c.err == nil:
		return io.ErrUnexpectedEOF
	case c.copied < n:
		return c.err
	}
	return nil
}

// ReadAt implements io.ReaderAt for the copy. It waits for bytes that have not been copied yet.
func (c *FileCopy) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 || off >= c.size {
		return 0, io.EOF
	}
	n := min(int64(len(p)), c.size-off)
	if err := c.wait(off + n); err != nil {
		return 0, err
	}
	k, err := c.file.ReadAt(p[:n], off)
	if err == nil && n < int64(len(p)) {
		err = io.EOF
	}
	return k, err
}

// Checksum waits for the copying to finish and returns the CRC32C of the whole file.
func (c *FileCopy) Checksum() (uint32, error) {
	if err := c.wait(c.size); err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sum, nil
}

// Name returns the name of the copy's file.
func (c *FileCopy) Name() string { return c.name }

// Close stops the copying and removes the copy. It is idempotent.
func (c *FileCopy) Close() error {
	c.Stop()
	c.mu.Lock()
	done := c.closed
	c.closed = true
	c.mu.Unlock()
	if done {
		return nil
	}
	return errors.Join(c.file.Close(), c.fs.Remove(c.name))
}
