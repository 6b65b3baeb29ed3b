package mailbox

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// IndexConfig specifies where text indexes are stored and how much space they may use. All fields
// except Grown are required.
type IndexConfig struct {
	FS     durable.FS
	Dir    func(covey.ShardID) string // a directory used only for the shard's indexes
	Shards covey.ShardID              // the highest mailbox shard ID

	// Grown returns the highest mailbox shard ID, if shards can be added.
	Grown func() covey.ShardID

	// Free returns the free disk space in bytes, excluding the reserve. The total size of the
	// indexes is kept below this value, so they are deleted when mail needs the space.
	Free func() int64
}

const (
	// minIndexed is the number of messages at which an account gets an index. Below that, a full
	// scan is just as fast. Most accounts never need an index.
	minIndexed = 1000
	// minUnindexed is the number of unindexed messages at which a search triggers an index update.
	// Below that number, every search scans the unindexed messages.
	minUnindexed = 256
	// passSize is the number of messages indexed before moving on to another account.
	passSize = 20_000
	// indexBatch is the number of messages read from the shard at a time.
	indexBatch = 64
	// maxWaiting bounds the queue of accounts to index. A dropped request is repeated by the next
	// search.
	maxWaiting = 4096
	// unusedTTL is how long an index is kept after its last search.
	unusedTTL = 30 * 24 * time.Hour
	// indexTimeSlice is how long an update works before it pauses for an equal time.
	indexTimeSlice = 5 * time.Millisecond

	diskCheckInterval = 10 * time.Second // between checks of free disk space
	sweepInterval     = 10 * time.Minute // between sweeps of all indexes
)

type accountKey struct {
	shard   covey.ShardID
	account covey.AccountID
}

// An indexer maintains the text indexes of accounts that are searched on this node. A single
// throttled goroutine builds all of them.
type indexer struct {
	IndexConfig
	s    *Service
	wake chan struct{} // signaled when an account is queued
	busy chan struct{} // a lock, held during an update and by RemoveIndexes; acquired before mu

	mu      sync.Mutex          // guards the following fields
	waiting []accountKey        // FIFO of accounts to update
	invalid map[accountKey]bool // accounts whose index must be rebuilt

	diskUsage int64 // total bytes of all indexes; used only by RunIndexer
}

func newIndexer(s *Service, cfg IndexConfig) *indexer {
	return &indexer{IndexConfig: cfg, s: s, wake: make(chan struct{}, 1), busy: make(chan struct{}, 1), invalid: make(map[accountKey]bool)}
}

// FindText looks up a text in the account's index, for the messages in uids, which must be
// ascending and disjoint. Messages in Found.Sure contain the text, those in Found.Check and
// Found.Rest must be read, and all others do not contain it. It takes a few milliseconds and reads
// no messages. The first search of an account starts building its index. All messages are in Rest
// if the index is not ready, the account is small, or the text cannot be indexed. The only possible
// error is ctx.Err().
//
// With textindex.Header, Sure means that some header field contains the text, so a search for a
// specific field must still check those messages. The index cannot be used for a field for which
// message.IsOpaqueField returns true.
func (v *View) FindText(ctx context.Context, uids []storage.UIDRange, n *message.Needle, scope textindex.Scope) (textindex.Found, error) {
	x := v.a.s.indexer
	if x == nil || !textindex.Indexed(n.Folded()) || len(uids) == 0 {
		return textindex.Found{Rest: uids}, nil
	}
	box := v.Mailbox()
	key := accountKey{v.key.shard, v.a.id}
	found, err := x.index(key).Find(ctx, textindex.Query{
		Mailbox: textindex.Mailbox{ID: box.ID, Validity: box.UIDValidity}, UIDs: uids, Needle: n.Folded(), Bare: n.Bare(), Scope: scope,
		WordStart: n.Bounds()&message.WordStart != 0, WordEnd: n.Bounds()&message.WordEnd != 0,
	})
	switch {
	case ctx.Err() != nil:
		return found, ctx.Err()
	case err != nil:
		x.s.cfg.Logger.Warn("text index is unusable; rebuilding it", "component", "index", "shard", key.shard, "account", key.account, "err", err)
		x.enqueue(key, errors.Is(err, covey.Corrupt))
	case uidset.Count(found.Rest) >= minUnindexed || x.s.cfg.Now().Sub(found.Used) >= 24*time.Hour:
		x.enqueue(key, false)
	}
	return found, nil
}

func (x *indexer) index(key accountKey) textindex.Index {
	return textindex.Index{FS: x.FS, Dir: x.Dir(key.shard), Account: key.account}
}

// enqueue schedules an update or a rebuild of an account's index.
func (x *indexer) enqueue(key accountKey, rebuild bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !slices.Contains(x.waiting, key) {
		if len(x.waiting) >= maxWaiting {
			return
		}
		x.waiting = append(x.waiting, key)
	}
	if rebuild {
		x.invalid[key] = true
	}
	select {
	case x.wake <- struct{}{}:
	default:
	}
}

func (x *indexer) next() (key accountKey, rebuild, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.waiting) == 0 {
		return accountKey{}, false, false
	}
	key = x.waiting[0]
	x.waiting = slices.Delete(x.waiting, 0, 1)
	rebuild = x.invalid[key]
	delete(x.invalid, key)
	return key, rebuild, true
}

// RunIndexer builds the indexes that searches request, and removes unused ones, until ctx ends. It
// returns immediately if Config.Index is nil.
func (s *Service) RunIndexer(ctx context.Context) {
	x := s.indexer
	if x == nil {
		return
	}
	x.sweep()
	diskCheck, sweep := time.NewTicker(diskCheckInterval), time.NewTicker(sweepInterval)
	defer diskCheck.Stop()
	defer sweep.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweep.C:
			job.Do(ctx, x.sweep)
		case <-diskCheck.C:
			if x.diskUsage > 0 && x.diskUsage > x.Free() {
				x.sweep()
			}
		case <-x.wake:
			for key, rebuild, ok := x.next(); ok && ctx.Err() == nil; key, rebuild, ok = x.next() {
				job.Do(ctx, func() {
					if err := x.update(ctx, key, rebuild); err != nil && ctx.Err() == nil && !errors.Is(err, storage.ErrMoved) {
						job.Fail(ctx, err)
						s.cfg.Logger.Warn("text index update failed", "component", "index", "shard", key.shard, "account", key.account, "err", err)
					}
				})
			}
		}
	}
}

// RemoveIndexes deletes all text indexes on this node, because they keep the words of deleted
// messages. It waits for an update in progress. Searches scan the messages until they have caused
// the indexes to be built again.
func (s *Service) RemoveIndexes(ctx context.Context) error {
	x := s.indexer
	if x == nil {
		return nil
	}
	select {
	case x.busy <- struct{}{}:
		defer func() { <-x.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var errs []error
	for shard, last := covey.ShardID(1), x.lastShard(); shard <= last; shard++ {
		errs = append(errs, textindex.RemoveAll(x.FS, x.Dir(shard)))
	}
	return errors.Join(errs...)
}

func (x *indexer) lastShard() covey.ShardID {
	if x.Grown == nil {
		return x.Shards
	}
	return max(x.Shards, x.Grown())
}

// update adds up to passSize messages to an account's index.
func (x *indexer) update(ctx context.Context, key accountKey, rebuild bool) error {
	x.busy <- struct{}{}
	defer func() { <-x.busy }()
	index := x.index(key)
	if rebuild {
		if err := index.Remove(); err != nil {
			return err
		}
	}
	if x.Free() <= x.diskUsage {
		return nil
	}
	r, err := x.s.cfg.Shards.Local(key.shard)
	if err != nil {
		return err
	}
	if a, err := r.Account(key.account); err != nil || a.Messages < minIndexed {
		return err
	}
	p := &pass{ctx: ctx, x: x, key: key, r: r, since: time.Now()}
	p.u, err = index.Begin(p.throttle)
	if errors.Is(err, covey.Corrupt) {
		if err = index.Remove(); err == nil {
			p.u, err = index.Begin(p.throttle)
		}
	}
	if err != nil {
		return err
	}
	before := p.u.Size()
	more, err := p.fill()
	if err == nil {
		err = p.u.Commit(x.s.cfg.Now())
	}
	x.diskUsage += p.u.Size() - before // approximate; corrected by the next sweep
	if damage.IsBadItem(err) {
		err = errors.Join(err, index.Remove())
	}
	if err == nil && more {
		x.enqueue(key, false)
	}
	return err
}

// A pass is an index update in progress.
type pass struct {
	ctx   context.Context
	x     *indexer
	key   accountKey
	r     storage.Reader
	u     *textindex.Update
	since time.Time // end of the last pause
}

// throttle pauses for as long as the pass has worked, which limits it to half a CPU. It returns an
// error if mail needs the disk space.
func (p *pass) throttle() error {
	worked := time.Since(p.since)
	if worked < indexTimeSlice {
		return p.ctx.Err()
	}
	if p.x.Free() <= p.x.diskUsage {
		return covey.Errorf(covey.DiskFull, "not enough disk space for a text index")
	}
	if !ctxtime.Sleep(p.ctx, worked) {
		return p.ctx.Err()
	}
	p.since = time.Now()
	return nil
}

// fill indexes up to passSize messages and reports whether more remain.
func (p *pass) fill() (more bool, err error) {
	boxes, err := p.r.Mailboxes(p.key.account)
	if err != nil {
		return false, err
	}
	var ids []textindex.Mailbox
	missing := make(map[textindex.Mailbox][]storage.UIDRange)
	for _, b := range boxes {
		if b.ID == 0 || b.NoSelect {
			continue
		}
		box, uids, _, err := p.r.View(p.key.account, b.ID)
		if errors.Is(err, covey.NotFound) {
			continue
		}
		if err != nil {
			return false, err
		}
		id := textindex.Mailbox{ID: box.ID, Validity: box.UIDValidity}
		ids = append(ids, id)
		missing[id] = p.u.Messages(id, uids)
	}
	p.u.Keep(ids)
	remaining := uint32(passSize)
	for _, id := range ids {
		for uids := missing[id]; len(uids) > 0; {
			if remaining == 0 {
				return true, nil
			}
			var batch []storage.UIDRange
			batch, uids = storage.Take(uids, min(remaining, indexBatch))
			remaining -= uidset.Count(batch)
			if err := p.add(id, batch); err != nil {
				return false, err
			}
			if err := p.throttle(); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

func (p *pass) add(box textindex.Mailbox, uids []storage.UIDRange) error {
	var msgs []*storage.Message
	q := storage.Query{Mailbox: box.ID, UIDs: uids, Summary: true, Extents: true}
	if err := p.r.Messages(p.ctx, q, func(m *storage.Message) error { msgs = append(msgs, m); return nil }); err != nil {
		return err
	}
	for _, m := range msgs {
		if err := p.u.Add(textindex.Message{
			Mailbox: box, UID: m.UID, Body: m.Body, Prefix: m.Prefix,
			Texts: func(fn func(message.Region, []byte) bool) error { return p.texts(m, fn) },
		}); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) texts(m *storage.Message, fn func(message.Region, []byte) bool) error {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return err
	}
	open := sync.OnceValues(func() (io.ReaderAt, error) { return p.x.s.content(p.ctx, p.key.shard, m) })
	src := message.Source{Prefix: len(m.Prefix), Open: open}
	more := true
	err = sum.Texts(src, func(at message.Region, text []byte) bool {
		more = fn(at, text)
		return more
	})
	if err != nil || !more {
		return err
	}
	return visible.Texts(sum, src, fn)
}

type storedIndex struct {
	accountKey
	textindex.Stored
}

// measure lists all indexes and recomputes their total size.
func (x *indexer) measure() (all []storedIndex) {
	x.diskUsage = 0
	for shard, last := covey.ShardID(1), x.lastShard(); shard <= last; shard++ {
		list, err := textindex.List(x.FS, x.Dir(shard))
		if err != nil {
			x.s.cfg.Logger.Warn("cannot list text indexes", "component", "index", "shard", shard, "err", err)
		}
		for _, st := range list {
			all = append(all, storedIndex{accountKey{shard, st.Account}, st})
			x.diskUsage += st.Size
		}
	}
	return all
}

// sweep removes the indexes of accounts that were deleted or moved, have become small, or are no
// longer searched. If disk space is low, it also removes the least recently used indexes.
func (x *indexer) sweep() {
	all := x.measure()
	slices.SortFunc(all, func(a, b storedIndex) int {
		return cmp.Or(a.Used.Compare(b.Used), cmp.Compare(b.Size, a.Size))
	})
	freed := int64(0) // x.Free may not reflect these removals yet
	for _, st := range all {
		if x.needed(st) && x.diskUsage <= x.Free()+freed {
			continue
		}
		if err := x.index(st.accountKey).Remove(); err != nil {
			x.s.cfg.Logger.Warn("cannot remove text index", "component", "index", "shard", st.shard, "account", st.account, "err", err)
			continue
		}
		x.diskUsage -= st.Size
		freed += st.Size
	}
}

func (x *indexer) needed(st storedIndex) bool {
	r, err := x.s.cfg.Shards.Local(st.shard)
	if err != nil {
		return false
	}
	a, err := r.Account(st.account)
	return err == nil && a.Messages >= minIndexed/2 && x.s.cfg.Now().Sub(st.Used) < unusedTTL
}
