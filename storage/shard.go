package storage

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
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Config configures a shard. Only Path is required.
type Config struct {
	Shard covey.ShardID
	Path  string // the database file; each shard has its own

	// Folder lists the file system directory that contains Path. It is the result of an FS.ReadDir
	// call made while this database was closed, and lets a caller that opens many databases list
	// the directory only once. If Folder is nil, Open lists the directory itself.
	Folder []os.DirEntry

	// Changed, if not nil, is called once a command's changes to a mailbox are visible. It runs on
	// the goroutine that calls Apply, with no lock held, and must not block. Mailbox 0 indicates a
	// change to the account's list of mailboxes or subscriptions.
	Changed func(covey.AccountID, covey.MailboxID)

	// Arrived, if not nil, is called like Changed for each unread message that a Deliver has stored in an
	// Inbox. Messages that are appended, copied, moved or imported are not reported.
	Arrived func(covey.AccountID, covey.UID)

	// Replaced, if not nil, is called after Install has replaced the state, which may have changed
	// any mailbox. Like Changed, it is called with no lock held and must not block.
	Replaced func()

	// Damaged, if not nil, is called whenever a use of the database finds it damaged, even during
	// Open. Locks may be held, so it must not block or use the State.
	Damaged func(error)

	// Log holds the shard's bodies. Snapshot and Restore need it and fail if it is nil.
	Log *seglog.Log

	// Fits reports whether the disk has space for the given number of additional bytes. A snapshot
	// that does not fit is rejected up front. If nil, every snapshot is assumed to fit.
	Fits func(bytes int64) bool

	// FS is the file system that contains Path. It is used for file operations outside SQLite. The
	// default is the operating system's.
	FS durable.FS

	// VFS is the name of the SQLite VFS that corresponds to FS. Only tests set it.
	VFS string

	// Checksums gives a new database page checksums, which older versions would not keep up to date. An
	// existing database keeps its format.
	Checksums bool

	// Clock returns the node's time. It is used to schedule commits, and to check record expiry
	// when it is behind the shard's clock. The default is time.Now.
	Clock func() time.Time

	// Mailboxes is the number of mailboxes cached in memory, at 0.5 to 1.5 KiB each. The default is
	// 16384.
	Mailboxes int

	// CacheBytes limits the database's page cache. The default is 16 MiB.
	CacheBytes int64

	Logger *slog.Logger // optional

	// MailOnly makes Open skip the tables that reading folders and messages does not need, such as the
	// queues. It is for a disposable copy of a damaged database, to which no command may be applied.
	MailOnly bool
}

func (c Config) withDefaults() Config {
	if c.Changed == nil {
		c.Changed = func(covey.AccountID, covey.MailboxID) {}
	}
	if c.Replaced == nil {
		c.Replaced = func() {}
	}
	if c.Damaged == nil {
		c.Damaged = func(error) {}
	}
	c.FS = cmp.Or(c.FS, durable.OS())
	if c.Clock == nil {
		c.Clock = time.Now
	}
	if c.Mailboxes <= 0 {
		c.Mailboxes = 16384
	}
	if c.CacheBytes <= 0 {
		c.CacheBytes = 16 << 20
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Logger = c.Logger.With("component", "storage", "shard", uint32(c.Shard))
	return c
}

// Thresholds for committing the open SQLite transaction. Commits can be rare because the log
// already makes commands durable, and larger transactions write each page less often. Commits must
// not be too rare, because a checkpoint blocks the shard while it copies the committed pages.
const (
	commitCommands    = 3000
	minCommitCommands = 1000     // lower bound on the threshold; see nextCommitThreshold
	commitBytes       = 64 << 20 // total size of the commands
	commitInterval    = 30 * time.Second

	// commitRetryDelay is the time to wait after a commit failed on a full disk. Each failed commit
	// is rolled back, and all commands since the previous commit must be replayed.
	commitRetryDelay = 2 * time.Second
)

// A burst is many commands for few mailboxes in a short time, as when one mailbox is flooded. Its
// rows are appended to pages that will not change again, so large transactions save few writes, and
// writing one would stall the shard's other users. A burst is therefore committed and checkpointed
// in small steps.
const (
	burstCommands  = 1000
	burstMailboxes = burstCommands / 8
	burstWindow    = time.Second
)

// A shard implements State on top of tables.
type shard struct {
	cfg Config

	// writeMu is held to change rows, and by Vacuum to keep them unchanged without blocking readers.
	// Lock order: writeMu, then mu.
	writeMu sync.Mutex

	mu     sync.Mutex // guards the fields below and the tables
	m      *machine
	broken error // set after a database error, a panic in a command, or Close
	closed bool

	commitThreshold  int // number of commands that triggers a commit; 0 means commitCommands
	commands         int // commands since the last commit, each weighted by the messages it changed
	entries          int // the same, not weighted
	bytes            int64
	firstUncommitted time.Time
	noCommitBefore   time.Time // earliest time of the next commit; set only when the disk is full

	// The arguments of the latest Resize, or 0.
	cacheBytes int64
	mailboxes  int

	empty emptyPolls

	reopen func() (*machine, error) // loads the last committed state; nil for an in-memory shard

	filtered     atomic.Pointer[filteredSet] // m.filtered, readable without mu
	damagedReads atomic.Uint64               // see DamagedReads

	copies    snapshot.Copies // snapshots being read by other nodes
	restoring *restorer       // the restore in progress, or nil

	inspection inspect.Slot // the copy that is being checked or digested
}

func newShard(cfg Config, m *machine) *shard {
	s := &shard{cfg: cfg.withDefaults()}
	s.setMachine(m)
	return s
}

func (s *shard) Applied() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.meta.applied
}

func (s *shard) Hash() (index, hash uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.meta.applied, s.m.meta.hash
}

func (s *shard) HashAt(index uint64) (hash uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.hashes.At(index)
}

func (s *shard) Apply(cmds []seglog.Command) []any {
	results := make([]any, len(cmds))
	for i, c := range cmds {
		r, touched, arrivals := s.applyOne(c)
		for i, t := range touched {
			if i == 0 || t != touched[i-1] {
				s.cfg.Changed(t.account, t.mailbox)
			}
		}
		if s.cfg.Arrived != nil {
			for _, a := range arrivals {
				s.cfg.Arrived(a.account, a.uid)
			}
		}
		results[i] = r
	}
	return results
}

// unfinishedError is stored in shard.broken while a command is being applied. One is created for
// every command, so the error text is formatted only on demand.
type unfinishedError struct {
	shard covey.ShardID
	index uint64
}

func (u unfinishedError) Error() string {
	return fmt.Sprintf("shard %d: command %d did not complete", u.shard, u.index)
}

// applyOne applies one command and commits if a commit is due. The returned slices are valid until
// the next call.
func (s *shard) applyOne(c seglog.Command) (*Result, []touch, []newMail) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		panic(s.broken)
	}
	if c.Index <= s.m.meta.applied {
		panic(fmt.Errorf("shard %d: command %d applied after %d", s.cfg.Shard, c.Index, s.m.meta.applied))
	}
	// If the command panics, this error prevents its partial changes from being committed.
	s.broken = unfinishedError{s.cfg.Shard, c.Index}
	if s.commands == 0 {
		s.firstUncommitted = s.cfg.Clock()
	}
	r, err := damageGuard{s}.apply(c)
	s.commands++
	s.entries++
	if err == nil {
		s.commands += max(countUIDs(r.UIDs), len(r.Placed), countSelected(r.Outgoing), s.m.changed, 1) - 1
	}
	s.bytes += int64(len(c.Data))
	switch {
	case err != nil:
	case s.inBurst():
		s.commit()
		s.m.t.checkpoint()
	case s.commitDue():
		s.commit()
	}
	s.m.t.trim()
	if err == nil {
		err = s.m.t.firstError()
	}
	if err != nil {
		s.broken = fmt.Errorf("shard %d: %w", s.cfg.Shard, err)
		panic(s.broken)
	}
	s.broken = nil
	if marked := s.inspection.MarkedBy(c.Data); marked != nil {
		marked.Start(inspector{s}.original())
	}
	return r, s.m.touched, s.m.arrivals
}

// inBurst reports whether the open transaction holds a burst.
func (s *shard) inBurst() bool {
	if s.entries != burstCommands || s.m.t.changedMailboxes() > burstMailboxes {
		return false
	}
	now := s.cfg.Clock()
	return now.Sub(s.firstUncommitted) < burstWindow && !now.Before(s.noCommitBefore)
}

func (s *shard) commitDue() bool {
	now := s.cfg.Clock()
	due := s.commands >= cmp.Or(s.commitThreshold, commitCommands) || s.bytes >= commitBytes || now.Sub(s.firstUncommitted) >= commitInterval
	return due && !now.Before(s.noCommitBefore)
}

func (s *shard) commit() {
	pages := s.m.t.commit(s.m)
	s.commitThreshold = nextCommitThreshold(s.commands, pages, int(cmp.Or(s.cacheBytes, s.cfg.CacheBytes)/pageSize))
	s.commands, s.entries, s.bytes = 0, 0, 0
}

// nextCommitThreshold returns how many commands the next transaction should hold, based on the
// command and page counts of the last one. Changed pages should fill at most 3/4 of the cache, or
// SQLite writes some of them twice. In a large shard, nearly every command changes different pages.
func nextCommitThreshold(commands, pages, cache int) int {
	if pages == 0 {
		return commitCommands
	}
	return min(max(cache*3/4*commands/pages, minCommitCommands), commitCommands)
}

func (s *shard) Recover(replay func(after uint64, apply func([]seglog.Command) []any) error) error {
	touched := map[touch]bool{}
	if err := s.recover(replay, touched); err != nil {
		return fmt.Errorf("recover shard %d: %w", s.cfg.Shard, err)
	}
	for t := range touched {
		s.cfg.Changed(t.account, t.mailbox)
	}
	return nil
}

// recover replays the log into a temporary shard and then adopts its machine, so readers never see
// an intermediate state.
func (s *shard) recover(replay func(uint64, func([]seglog.Command) []any) error, touched map[touch]bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return s.broken
	case s.reopen == nil:
		return covey.Errorf(covey.Invalid, "the shard has no database file")
	}
	s.m.t.close() // ignore the error, which would be the one that made recovery necessary
	m, err := s.reopen()
	if err != nil {
		s.broken = err
		return err
	}
	if m.meta.applied == s.m.meta.applied {
		// The last command is not replayed, but Apply may have panicked before reporting its changes.
		for _, t := range s.m.touched {
			touched[t] = true
		}
	}
	m.t.keepInMemory()
	temp := &shard{cfg: s.cfg}
	temp.setMachine(m)
	temp.cfg.Changed = func(a covey.AccountID, mb covey.MailboxID) { touched[touch{a, mb}] = true }
	temp.cfg.Arrived = nil // these messages have been reported before
	now := s.cfg.Clock()
	temp.cfg.Clock = func() time.Time { return now } // prevent commits during the replay
	temp.noCommitBefore = now.Add(commitRetryDelay)
	err = replay(m.meta.applied, temp.Apply)
	s.setMachine(m)
	s.broken, s.entries = err, temp.entries
	s.commands, s.bytes, s.firstUncommitted, s.noCommitBefore = temp.commands, temp.bytes, temp.firstUncommitted, s.cfg.Clock().Add(commitRetryDelay)
	return err
}

func (s *shard) Checkpoint() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	index, err := s.checkpoint()
	if d, ok := s.m.t.(*database); ok && err == nil {
		if d.truncateWAL(); d.err != nil {
			s.broken = fmt.Errorf("checkpoint shard %d: %w", s.cfg.Shard, d.err)
			return 0, s.broken
		}
	}
	return index, err
}

func (s *shard) checkpoint() (uint64, error) {
	if s.broken != nil {
		return 0, s.broken
	}
	s.commit()
	s.m.t.checkpoint()
	if err := s.m.t.firstError(); err != nil {
		s.broken = fmt.Errorf("checkpoint shard %d: %w", s.cfg.Shard, err)
		return 0, s.broken
	}
	return s.m.meta.applied, nil
}

func (s *shard) Close() error {
	s.mu.Lock()
	r := s.restoring
	s.mu.Unlock()
	if r != nil {
		if err := r.Abort(); err != nil {
			s.cfg.Logger.Warn("cannot remove temporary snapshot files; they will be removed at the next start", "error", err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	if err := errors.Join(s.copies.Close(), s.inspection.Discard()); err != nil {
		s.cfg.Logger.Warn("cannot remove temporary snapshot files; they will be removed at the next start", "error", err)
	}
	_, err := s.checkpoint()
	if cerr := s.m.t.close(); err == nil {
		err = cerr
	}
	s.broken = covey.Errorf(covey.Unavailable, "shard %d is closed", s.cfg.Shard)
	return err
}

func (s *shard) Check(ctx context.Context) []error {
	var list []error
	err := s.read(func() error {
		list = s.m.t.check(ctx, s.m)
		return nil
	})
	if err != nil {
		list = append(list, err)
	}
	return list
}

// read runs fn with the shard locked. A database error takes precedence over the error from fn.
// The shard outlives damage, so fn must cache nothing once tables.firstError is set.
func (s *shard) read(fn func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return s.broken
	}
	guard := damageGuard{s}
	wrote, err := guard.read(fn)
	if f := s.m.t.firstError(); f != nil {
		err = fmt.Errorf("read shard %d: %w", s.cfg.Shard, f)
		if wrote || !guard.resume() {
			s.broken = err
		}
		return err
	}
	if f := takePackError(s.m.t); f != nil {
		return fmt.Errorf("read shard %d: %w", s.cfg.Shard, f)
	}
	return err
}

// now returns the time, in Unix seconds, against which readers check record expiry. This is the
// earlier of the shard's clock and this node's clock. The shard's clock never goes back, and a node
// with the wrong time may have advanced it by years.
func (s *shard) now() int64 { return min(s.m.meta.clock, s.cfg.Clock().Unix()) }

func (s *shard) Account(id covey.AccountID) (Account, error) {
	out := Account{ID: id}
	err := s.read(func() error {
		if a := s.m.t.account(id); a != nil {
			out.Bytes, out.Messages, out.Hidden = a.bytes, a.messages, slices.Clone(a.hidden)
		}
		return nil
	})
	return out, err
}

func (s *shard) Mailboxes(id covey.AccountID) ([]Mailbox, error) {
	var list []Mailbox
	err := s.readAccount(id, func() error {
		list = slices.DeleteFunc(s.m.listMailboxes(id), func(mb Mailbox) bool { return mb.Use == Collection })
		return nil
	})
	return list, err
}

// listMailboxes merges an account's mailboxes and subscriptions.
func (m *machine) listMailboxes(id covey.AccountID) (list []Mailbox) {
	rows := m.t.mailboxes(id, "")
	for _, name := range m.t.subscriptions(id) {
		for len(rows) > 0 && rows[0].Name < name {
			list = append(list, rows[0].public())
			rows = rows[1:]
		}
		mb := Mailbox{Account: id, Name: name}
		if len(rows) > 0 && rows[0].Name == name {
			mb = rows[0].public()
			rows = rows[1:]
		}
		mb.Subscribed = true
		list = append(list, mb)
	}
	for _, mb := range rows {
		list = append(list, mb.public())
	}
	return list
}

func (s *shard) Mailbox(id covey.AccountID, name string) (Mailbox, error) {
	var out Mailbox
	err := s.readAccount(id, func() error {
		clean, err := CleanName(name)
		if err != nil {
			return covey.Errorf(covey.NotFound, "mailbox of account %d: %w", id, err)
		}
		mb := s.m.t.mailboxNamed(id, clean)
		if mb == nil {
			return covey.Errorf(covey.NotFound, "mailbox %q of account %d", clean, id)
		}
		out = mb.public()
		return nil
	})
	return out, err
}

func (s *shard) View(a covey.AccountID, id covey.MailboxID) (out Mailbox, uids []UIDRange, unseen covey.UID, err error) {
	err = s.readAccount(a, func() error {
		mb, err := s.m.find(a, id)
		if err != nil {
			return err
		}
		out = mb.public()
		uids, unseen = s.m.view(mb)
		return nil
	})
	return out, uids, unseen, err
}

func (s *shard) Messages(ctx context.Context, q Query, fn func(*Message) error) error {
	in := span{mailbox: q.Mailbox, uids: []UIDRange{{1, 1<<32 - 1}}, since: q.Since, summary: q.Summary, extents: q.Extents, heading: q.Heading}
	in.fields = q.Fields || q.TraceFields
	in.traceFields = q.TraceFields
	in.onlyFields = q.OnlyFields
	in.omitPrefix = q.OmitPrefix
	if q.UIDs != nil {
		in.uids = normalize(q.UIDs, 1<<32-1)
	}
	if q.SystemFlags != nil && q.Since == 0 {
		for f := range allSystemFlags + 1 {
			if q.SystemFlags(f) {
				in.flags |= 1 << f
			}
		}
	}
	in.cache = q.Summary || countUIDs(in.uids) <= maxCachedQueryRows
	for first := true; first || len(in.uids) > 0; first = false {
		if err := ctx.Err(); err != nil {
			return err
		}
		var list []Message
		err := s.read(func() error {
			mb := s.m.t.mailbox(q.Mailbox)
			if mb == nil || mb.NoSelect {
				return covey.Errorf(covey.NotFound, "mailbox %d", q.Mailbox)
			}
			if err := s.m.checkServed(mb.Account); err != nil {
				return err
			}
			if d, ok := s.m.t.(*database); ok && first && q.TraceFields {
				traceAccounts{d}.request(mb.Account)
			}
			in.cacheFrom = firstCachedUID(mb)
			if first && in.flags != 0 { // the scan's cost depends on the width of the ranges
				in.uids = normalize(in.uids, mb.UIDNext-1)
			}
			if first && q.Since > 0 {
				in.uids = intersect(in.uids, s.m.changedSince(mb, q.Since))
			}
			if list = s.m.t.messages(&in, pagesize.Of(batchRows)); q.Identity {
				s.m.identify(mb, list)
			}
			return nil
		})
		if err != nil {
			return err
		}
		for i := range list {
			if err := fn(&list[i]); err != nil {
				return damageMonitor(s.cfg.Damaged).checkSummary(&list[i], err)
			}
		}
	}
	return nil
}

func (s *shard) Body(id covey.BodyID) ([]seglog.Extent, error) {
	var list []seglog.Extent
	err := s.read(func() error {
		var ok bool
		if list, ok = s.m.t.extents(id); !ok {
			return covey.Errorf(covey.NotFound, "body %d of shard %d", id, s.cfg.Shard)
		}
		return nil
	})
	return list, err
}
