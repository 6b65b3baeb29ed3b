// Package spool collects a message for a scanner that needs all of it at once. Its memory use does not
// depend on the size of the message.
package spool

import (
	"bytes"
	"io"
	"os"
	"sync"
)

// Memory is the size of a Spool's buffer, in bytes.
const Memory = 32 << 10

// A Spool holds a message: its end in memory, and whatever precedes that in a file. The file has no
// name, so a crash leaves no mail behind.
type Spool struct {
	Dir string // for the file; empty means the system's temporary directory

	mu      sync.Mutex // guards the fields below, because the end of the transaction calls Close
	file    *os.File   // nil while the message fits into tail
	flushed int64      // size of file
	tail    []byte
	closed  bool
}

// Append adds p to the message.
func (s *Spool) Append(p []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return os.ErrClosed
	}
	if s.tail == nil {
		s.tail = make([]byte, 0, Memory)
	}
	for len(s.tail)+len(p) > Memory {
		n := Memory - len(s.tail)
		s.tail, p = append(s.tail, p[:n]...), p[n:]
		if err := s.flushLocked(); err != nil {
			return err
		}
	}
	s.tail = append(s.tail, p...)
	return nil
}

func (s *Spool) flushLocked() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.Dir, "spool-*.tmp"); err != nil {
			return err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return err
		}
	}
	n, err := s.file.Write(s.tail)
	s.flushed, s.tail = s.flushed+int64(n), s.tail[:0]
	return err
}

// Reader returns the message and its size. Nothing may be written afterwards.
func (s *Spool) Reader() (io.Reader, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return io.MultiReader(io.NewSectionReader(s.file, 0, s.flushed), bytes.NewReader(s.tail)), s.flushed + int64(len(s.tail))
}

// ReadAt implements io.ReaderAt.
func (s *Spool) ReadAt(p []byte, off int64) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if off < s.flushed {
		n, err = s.file.ReadAt(p[:min(int64(len(p)), s.flushed-off)], off)
		if err != nil || n == len(p) {
			return n, err
		}
	}
	more, err := bytes.NewReader(s.tail).ReadAt(p[n:], off+int64(n)-s.flushed)
	return n + more, err
}

// Close frees the disk space. It is idempotent.
func (s *Spool) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed = true; s.file != nil {
		_ = s.file.Close() // the contents are no longer needed
	}
}
