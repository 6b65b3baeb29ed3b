package pickup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/pagesize"
)

const (
	deferredSuffix = ".deferred"
	badSuffix      = ".bad"

	namesPerRead = 1000
	workers      = 4 // so that one slow message does not stop the others

	// maxWriteTime is how long an unreadable temporary file is kept, whose lock cannot be tested.
	maxWriteTime = 5 * 24 * time.Hour
)

// A file is an open message file.
type file struct {
	*os.File
	drop.Envelope
	name
	uid          uint32
	written      time.Time
	offset, size int64 // of the message when the file was opened; its owner may still be writing
}

func (f *file) message() io.Reader { return io.NewSectionReader(f, f.offset, f.size) }

// openRegular opens a file without following a link or waiting for a FIFO. The error is a
// drop.ErrInvalid if the sendmail command cannot have written the file.
func openRegular(path string) (*os.File, fs.FileInfo, error) {
	before, err := os.Lstat(path)
	if err != nil {
		return nil, nil, err
	}
	if !before.Mode().IsRegular() || before.Sys().(*syscall.Stat_t).Nlink != 1 {
		return nil, nil, fmt.Errorf("%w: a link or a special file", drop.ErrInvalid)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; as root, give the file group %d and mode 0640, and check that the file system supports setgid directories", err, os.Getegid())
	}
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && (!os.SameFile(before, info) || !info.Mode().IsRegular()) {
		err = fmt.Errorf("%w: the file was replaced", drop.ErrInvalid)
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return f, info, nil
}

func openMessage(path string, n name) (*file, error) {
	opened, info, err := openRegular(path)
	if err != nil {
		return nil, err
	}
	f := &file{File: opened, name: n, uid: info.Sys().(*syscall.Stat_t).Uid, written: info.ModTime().UTC()}
	f.Envelope, f.offset, err = drop.Parse(io.LimitReader(f, info.Size()))
	if err != nil {
		f.Close()
		return nil, err
	}
	f.size = info.Size() - f.offset
	return f, nil
}

// paths yields the directory's entries, oldest first within each batch.
func (s *Service) paths() iter.Seq[string] {
	return func(yield func(string) bool) {
		dir, err := os.Open(s.cfg.Dir)
		if err == nil {
			defer dir.Close()
		}
		for err == nil {
			var names []string
			names, err = dir.Readdirnames(pagesize.Of(namesPerRead))
			slices.Sort(names)
			for _, name := range names {
				if !yield(filepath.Join(s.cfg.Dir, name)) {
					return
				}
			}
		}
		if err != io.EOF {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.dirErr = err
		}
	}
}

// sendAll makes one attempt for each file with the given suffix.
func (s *Service) sendAll(ctx context.Context, suffix string) {
	var sending sync.WaitGroup
	defer sending.Wait()
	slots := make(chan struct{}, workers)
	for path := range s.paths() {
		if ctx.Err() != nil {
			return
		}
		if filepath.Ext(path) != suffix {
			continue
		}
		slots <- struct{}{}
		sending.Go(func() {
			defer func() { <-slots }()
			s.process(ctx, path)
		})
	}
}

// process makes one attempt for a file, and sets the file aside if it has to stay.
func (s *Service) process(ctx context.Context, path string) {
	n, err := parseName(filepath.Base(path))
	if err == nil {
		err = s.sendFile(ctx, path, n)
	}
	switch {
	case errors.Is(err, drop.ErrInvalid):
		s.setAside(path, rand.Text()+badSuffix, err)
	case err != nil:
		job.Fail(ctx, err)
		s.setLastErr(err)
		s.setAside(path, n.deferred(), err)
	}
}

// sendFile delivers or bounces a message, and deletes its file. It records its progress in n.
func (s *Service) sendFile(ctx context.Context, path string, n name) error {
	f, err := openMessage(path, n)
	if errors.Is(err, fs.ErrNotExist) { // its owner has taken it back
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	account, err := s.account(ctx)
	if err != nil {
		return err
	}
	a := newAttempt(&s.cfg, f, account)
	err = a.run(ctx)
	if err == nil {
		err = os.Remove(path)
	}
	if err == nil {
		err = durable.OS().SyncDir(s.cfg.Dir)
	}
	for _, r := range a.receipts {
		if err == nil {
			s.cfg.Delivery.Confirm(r)
		} else {
			s.cfg.Delivery.ReplyLost(r)
		}
	}
	return err
}

// setAside renames a file that could not be sent, so that it does not delay new mail.
func (s *Service) setAside(path, newName string, cause error) {
	next := filepath.Join(s.cfg.Dir, newName)
	if next == path {
		return
	}
	if _, err := os.Lstat(next); err == nil { // never replace another user's message
		next = filepath.Join(s.cfg.Dir, rand.Text()+badSuffix)
	}
	err := os.Rename(path, next)
	if err == nil {
		s.cfg.Logger.Warn("host mail not sent", "file", next, "err", cause)
		err = durable.OS().SyncDir(s.cfg.Dir)
	}
	if err != nil {
		s.setLastErr(err) // not logged, because it would repeat with every attempt
	}
}

func (s *Service) setLastErr(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastErr = err
}

// removeAbandoned deletes a temporary file unless its writer is still running.
func removeAbandoned(path string) {
	f, _, err := openRegular(path)
	if err == nil {
		defer f.Close()
		err = tryLock(f)
	}
	expired := errors.Is(err, fs.ErrPermission) && isOlder(path, maxWriteTime)
	if err == nil || expired || errors.Is(err, drop.ErrInvalid) {
		_ = os.Remove(path) // the next survey tries again
	}
}
