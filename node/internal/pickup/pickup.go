// Package pickup sends the messages that the sendmail command leaves in the drop directory.
//
// A file is deleted after its message has been committed, and the delivery is confirmed after the
// deletion is durable. After a crash in between, the shards recognize the second attempt as a resend
// (see delivery/DESIGN.md). The file's ID is part of the message, so two files never match each other.
//
// The state of a file is in its name, so memory use does not grow with the backlog. Besides the
// suffixes of package drop, there are ".deferred" for a message that is retried, and ".bad" for
// anything that is not a message. The name of a deferred file also records which recipients are done,
// so that one who has to wait neither delays the others nor makes them get the message again.
package pickup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/job"
)

const (
	pollInterval  = 200 * time.Millisecond
	retryInterval = 5 * time.Second
)

var errLocked = errors.New("another node on this host uses it")

// A Config holds the dependencies of a Service. All fields except Dir and the booleans are required.
type Config struct {
	Dir       string // the drop directory; "" turns pickup off on this node
	Hostname  string
	MaxBytes  int64 // of a message
	Directory *directory.Service
	Delivery  *delivery.Service
	Ready     func() error // nil if the node can accept mail
	Logger    *slog.Logger

	MayRehearse bool // Dir is only the default, and another node may be live on this host
	Restored    bool // the data directory was created from a backup
}

// A Service drains the drop directory of one node.
type Service struct {
	cfg      Config
	draining atomic.Bool // Run has begun to use the directory

	mu      sync.Mutex // guards the fields below
	lock    *os.File   // the locked directory, or nil
	stopped bool
	backlog backlog
	lastErr error // why a message was last deferred
	dirErr  error // why the directory cannot be used
}

// New returns a Service. It does no I/O.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Dir returns the drop directory, or "" if this node has none or must leave it alone.
func (s *Service) Dir() string {
	if s.isRehearsal() {
		return ""
	}
	return s.cfg.Dir
}

// isRehearsal reports whether the directory may belong to the cluster whose backup this one was restored
// from. The lock does not protect it, because the live node releases that whenever it stops.
//
// A node that has joined a restored cluster may be a replacement, so it waits only while outbound mail is
// held. A restore stores the hold and the ancestor before the setting for host mail.
func (s *Service) isRehearsal() bool {
	if !s.cfg.MayRehearse || s.draining.Load() {
		return false
	}
	if s.cfg.Restored {
		return true
	}
	backedUp := func(a directory.Ancestor) bool { return a.Recovered != nil && !*a.Recovered }
	return s.cfg.Directory.OutboundHold().Held && slices.ContainsFunc(s.cfg.Directory.Ancestors(), backedUp)
}

// Run drains the directory until ctx is done. It leaves the directory alone until the cluster has
// enabled host mail, because that directory may belong to another installation.
func (s *Service) Run(ctx context.Context) {
	if s.cfg.Dir == "" {
		return
	}
	changed := make(chan struct{}, 1)
	s.cfg.Directory.Watch(func(directory.Event) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for !s.Configured() || s.isRehearsal() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	s.draining.Store(true)
	var running sync.WaitGroup
	running.Go(func() { s.sendNew(ctx) })
	running.Go(func() { s.retryDeferred(ctx) })
	for range ctxtime.NowAndEvery(ctx, retryInterval) {
		s.Publish()
		s.survey()
	}
	running.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	s.lock.Close()
}

// sendNew lists the directory whenever it has changed.
func (s *Service) sendNew(ctx context.Context) {
	var listed time.Time
	for range ctxtime.Every(ctx, pollInterval) {
		info, err := os.Stat(s.cfg.Dir)
		unchanged := err == nil && listed.Sub(info.ModTime()) > time.Second // file times are coarse
		if unchanged && time.Since(listed) < retryInterval || !s.maySend() {
			continue
		}
		listed = time.Now()
		job.Do(ctx, func() { s.sendAll(ctx, drop.MessageSuffix) })
	}
}

// retryDeferred runs beside sendNew, so that a backlog does not delay new mail.
func (s *Service) retryDeferred(ctx context.Context) {
	for pause := time.Second; ctxtime.Sleep(ctx, pause); {
		start := time.Now()
		if s.maySend() {
			job.Do(ctx, func() { s.sendAll(ctx, deferredSuffix) })
		}
		pause = retryInterval + min(10*time.Since(start), time.Minute) // a large backlog must not keep the node busy
	}
}

func (s *Service) maySend() bool {
	return s.locked() && s.cfg.Ready() == nil && s.checkWritable() == nil
}

// checkWritable detects a read-only mount, whose files would be sent again and again.
func (s *Service) checkWritable() error {
	if err := unix.Access(s.cfg.Dir, unix.W_OK); err != nil {
		return fmt.Errorf("write to %s: %w", s.cfg.Dir, err)
	}
	return nil
}

func (s *Service) locked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lock != nil
}

// Publish tells the sendmail command the current settings. Warnings reports a failure.
func (s *Service) Publish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Dir() == "" || s.stopped {
		return
	}
	h := readSetting(s.cfg.Directory)
	settings := drop.Settings{MaxBytes: s.cfg.MaxBytes}
	if h.Enabled { // even if the account cannot send now, because the callers never retry
		settings.Address = h.Address
	}
	s.dirErr = cmp.Or(s.lockDir(), s.checkWritable())
	if s.dirErr == nil {
		s.dirErr = drop.Publish(s.cfg.Dir, settings)
	}
}

// lockDir creates and locks the directory, again if it has been replaced. Users cannot take the lock,
// because they cannot open the directory. s.mu must be held.
func (s *Service) lockDir() error {
	if err := drop.Prepare(s.cfg.Dir); err != nil {
		return err
	}
	held, _ := s.lock.Stat()
	current, _ := os.Stat(s.cfg.Dir)
	if os.SameFile(held, current) { // false after an error
		return nil
	}
	s.lock.Close()
	s.lock = nil
	dir, err := os.Open(s.cfg.Dir)
	if err != nil {
		return err
	}
	err = tryLock(dir)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = errLocked
	}
	if err != nil {
		dir.Close()
		return fmt.Errorf("lock %s: %w", s.cfg.Dir, err)
	}
	s.lock = dir
	return nil
}

func tryLock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
