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
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/pagesize"
)

const (
	deferredSuffix = ".deferred"
	badSuffix      = ".bad"

	namesPerRead = 1000
	workers      = 4 // so that one slow message does not stop the others
)

var validID = regexp.MustCompile(`^[\w-]{1,64}$`)

// A file is an open message file.
type file struct {
	*os.File
	drop.Envelope
	id           string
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
		err = fmt.Errorf("%w: %w", drop.ErrInvalid, err)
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

func openMessage(path string) (*file, error) {
	id := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	if !validID.MatchString(id) {
		return nil, fmt.Errorf("%w: malformed file name", drop.ErrInvalid)
	}
	opened, info, err := openRegular(path)
	if err != nil {
		return nil, err
	}
	f := &file{File: opened, id: id, uid: info.Sys().(*syscall.Stat_t).Uid, written: info.ModTime().UTC()}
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
		defer dir.Close()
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
			if err := s.sendFile(ctx, path); err != nil && ctx.Err() == nil {
				s.setAside(path, err)
			}
		})
	}
}

// sendFile delivers or bounces a message, and deletes its file.
func (s *Service) sendFile(ctx context.Context, path string) error {
	f, err := openMessage(path)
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
func (s *Service) setAside(path string, cause error) {
	bad := errors.Is(cause, drop.ErrInvalid)
	next := strings.TrimSuffix(path, filepath.Ext(path)) + deferredSuffix
	if !bad {
		s.mu.Lock()
		s.lastErr = cause
		s.mu.Unlock()
		if next == path {
			return
		}
	}
	if _, err := os.Lstat(next); bad || err == nil { // never replace another user's message
		next = filepath.Join(s.cfg.Dir, rand.Text()+badSuffix)
	}
	err := errors.Join(cause, os.Rename(path, next))
	s.cfg.Logger.Warn("host mail not sent", "file", next, "err", err)
}

// removeAbandoned deletes a temporary file unless its writer is still running.
func removeAbandoned(path string) {
	f, _, err := openRegular(path)
	if err == nil {
		defer f.Close()
		err = tryLock(f)
	}
	if err == nil || errors.Is(err, drop.ErrInvalid) {
		_ = os.Remove(path) // the next survey tries again
	}
}
