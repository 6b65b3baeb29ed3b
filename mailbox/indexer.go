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
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// An IndexConfig says where indexes of text lie and how much they may take. All of it is
// required.
type IndexConfig struct {
	FS     durable.FS
	Dir    func(covey.ShardID) string // the folder of a shard's indexes, for them alone
	Shards covey.ShardID              // the last mailbox shard

	// Free returns how many octets of the disk are free beside its reserve. Indexes take
	// at most as much as they leave free, and go when mail needs the room.
	Free func() int64
}

const (
	// minIndexed is how many messages an account has that gets an index: fewer are read
	// as quickly, and most accounts never write one.
	minIndexed = 1000
	// minNews is how many messages an index may lack before a search has it brought up to
	// date. Up to there each search reads them.
	minNews = 256
	// passSize is how many messages are taken in before it is another account's turn.
	passSize = 20_000
	// batchSize is how many are read from the shard at once.
	batchSize = 64
	// maxWaiting bounds the accounts that wait for their turn. A later search asks again.
	maxWaiting = 4096
	// unusedTime is how long an index stays that nobody searches.
	unusedTime = 30 * 24 * time.Hour
	// indexTurn is how long an update works before it rests for as long.
	indexTurn = 5 * time.Millisecond

	roomEvery  = 10 * time.Second // looks at the free disk
	sweepEvery = 10 * time.Minute // looks at all indexes
)

// An owner is an account and where it is.
type owner struct {
	shard   covey.ShardID
	account covey.AccountID
}

// An indexer keeps the indexes of the accounts that are searched on this node. One
// goroutine makes them all, behind everything else.
type indexer struct {
	IndexConfig
	s    *Service
	wake chan struct{} // holds a token when somebody waits

	mu      sync.Mutex     // guards the following fields
	waiting []owner        // for an update, the first is next
	invalid map[owner]bool // of which to remove the index before that

	taken int64 // octets of all indexes; for the goroutine alone
}

func newIndexer(s *Service, cfg IndexConfig) *indexer {
	return &indexer{IndexConfig: cfg, s: s, wake: make(chan struct{}, 1), invalid: make(map[owner]bool)}
}

// FindText asks the index of the account which messages have a text in them, of those in
// uids, which is ascending and disjoint. Who searches says yes to those in Sure, reads
// those in Check and Rest, and says no to all others; see textindex.Found. It takes some
// milliseconds and reads no message. The first search of an account begins its index: until
// that is there, and in small accounts, and for what an index cannot say, all is in Rest.
// An error is that of ctx.
//
// With textindex.Header, Sure means that some field of the header has the text. Who looks
// for it in one field reads those messages too, or their summaries; and asks no index for a
// field that is message.Sealed.
func (v *View) FindText(ctx context.Context, uids []storage.UIDRange, n *message.Needle, scope textindex.Scope) (textindex.Found, error) {
	x := v.a.s.indexer
	if x == nil || !textindex.Indexed(n.Folded()) || len(uids) == 0 {
		return textindex.Found{Rest: uids}, nil
	}
	box := v.Mailbox()
	who := owner{v.at.shard, v.a.id}
	found, err := x.index(who).Find(ctx, textindex.Query{
		Mailbox: textindex.Mailbox{ID: box.ID, Validity: box.UIDValidity}, UIDs: uids, Needle: n.Folded(), Bare: n.Bare(), Scope: scope,
	})
	switch {
	case ctx.Err() != nil:
		return found, ctx.Err()
	case err != nil:
		x.s.cfg.Logger.Warn("text index cannot be used and is made anew", "component", "index", "shard", who.shard, "account", who.account, "err", err)
		x.ask(who, errors.Is(err, covey.Corrupt))
	case uidset.Count(found.Rest) >= minNews || x.s.cfg.Now().Sub(found.Used) >= 24*time.Hour:
		x.ask(who, false)
	}
	return found, nil
}

func (x *indexer) index(who owner) textindex.Index {
	return textindex.Index{FS: x.FS, Dir: x.Dir(who.shard), Account: who.account}
}

// ask has an account's index brought up to date, or made anew.
func (x *indexer) ask(who owner, anew bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !slices.Contains(x.waiting, who) {
		if len(x.waiting) >= maxWaiting {
			return
		}
		x.waiting = append(x.waiting, who)
	}
	if anew {
		x.invalid[who] = true
	}
	select {
	case x.wake <- struct{}{}:
	default:
	}
}

// next returns who has waited longest, and whether the index is to be removed before.
func (x *indexer) next() (who owner, anew, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.waiting) == 0 {
		return owner{}, false, false
	}
	who = x.waiting[0]
	x.waiting = slices.Delete(x.waiting, 0, 1)
	anew = x.invalid[who]
	delete(x.invalid, who)
	return who, anew, true
}

// RunIndexer makes the indexes that searches ask for, and removes those that nobody needs,
// until ctx ends. Without Config.Index it returns at once.
func (s *Service) RunIndexer(ctx context.Context) {
	x := s.indexer
	if x == nil {
		return
	}
	x.sweep()
	room, sweep := time.NewTicker(roomEvery), time.NewTicker(sweepEvery)
	defer room.Stop()
	defer sweep.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweep.C:
			x.sweep()
		case <-room.C:
			if x.taken > 0 && x.taken > x.Free() {
				x.sweep()
			}
		case <-x.wake:
			for who, anew, ok := x.next(); ok && ctx.Err() == nil; who, anew, ok = x.next() {
				if err := x.update(ctx, who, anew); err != nil && ctx.Err() == nil {
					s.cfg.Logger.Warn("text index is not up to date", "component", "index", "shard", who.shard, "account", who.account, "err", err)
				}
			}
		}
	}
}

// update brings an account's index up to date, or a part of the way.
func (x *indexer) update(ctx context.Context, who owner, anew bool) error {
	index := x.index(who)
	if anew {
		if err := index.Remove(); err != nil {
			return err
		}
	}
	if x.Free() <= x.taken {
		return nil
	}
	r, err := x.s.cfg.Shards.Local(who.shard)
	if err != nil {
		return err
	}
	if a, err := r.Account(who.account); err != nil || a.Messages < minIndexed {
		return err
	}
	p := &pass{ctx: ctx, x: x, who: who, r: r, since: time.Now()}
	p.u, err = index.Begin(p.rest)
	if errors.Is(err, covey.Corrupt) {
		if err = index.Remove(); err == nil {
			p.u, err = index.Begin(p.rest)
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
	x.taken += p.u.Size() - before // nearly: the next sweep knows
	if errors.Is(err, covey.Corrupt) {
		err = errors.Join(err, index.Remove())
	}
	if err == nil && more {
		x.ask(who, false)
	}
	return err
}

// A pass is one update under way.
type pass struct {
	ctx   context.Context
	x     *indexer
	who   owner
	r     storage.Reader
	u     *textindex.Update
	since time.Time // when it last rested
}

// rest makes a pass rest for as long as it worked, so that it never takes more than half a
// processor, and ends it when mail needs the disk.
func (p *pass) rest() error {
	worked := time.Since(p.since)
	if worked < indexTurn {
		return p.ctx.Err()
	}
	if p.x.Free() <= p.x.taken {
		return covey.Errorf(covey.DiskFull, "no room for an index of text")
	}
	select {
	case <-p.ctx.Done():
		return p.ctx.Err()
	case <-time.After(worked):
	}
	p.since = time.Now()
	return nil
}

// fill takes in the account's messages, up to passSize. more: there are others.
func (p *pass) fill() (more bool, err error) {
	boxes, err := p.r.Mailboxes(p.who.account)
	if err != nil {
		return false, err
	}
	var ids []textindex.Mailbox
	missing := make(map[textindex.Mailbox][]storage.UIDRange)
	for _, b := range boxes {
		if b.ID == 0 || b.NoSelect {
			continue
		}
		box, uids, _, err := p.r.View(p.who.account, b.ID)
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
	left := uint32(passSize)
	for _, id := range ids {
		for uids := missing[id]; len(uids) > 0; {
			if left == 0 {
				return true, nil
			}
			var some []storage.UIDRange
			some, uids = storage.Take(uids, min(left, batchSize))
			left -= uidset.Count(some)
			if err := p.add(id, some); err != nil {
				return false, err
			}
			if err := p.rest(); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

// add takes in some messages of a mailbox.
func (p *pass) add(box textindex.Mailbox, uids []storage.UIDRange) error {
	var msgs []*storage.Message
	q := storage.Query{Mailbox: box.ID, UIDs: uids, Summary: true, Extents: true}
	if err := p.r.Messages(p.ctx, q, func(m *storage.Message) error { msgs = append(msgs, m); return nil }); err != nil {
		return err
	}
	for _, m := range msgs {
		if err := p.u.Add(textindex.Message{
			Mailbox: box, UID: m.UID, Body: m.Body, Prefix: m.Prefix,
			Texts: func(fn func(message.Place, []byte) bool) error { return p.texts(m, fn) },
		}); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) texts(m *storage.Message, fn func(message.Place, []byte) bool) error {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return err
	}
	open := func() (io.ReaderAt, error) { return p.x.s.content(p.ctx, p.who.shard, m) }
	return sum.Texts(message.Source{Prefix: len(m.Prefix), Open: open}, fn)
}

// A storedIndex is one on the disk.
type storedIndex struct {
	owner
	textindex.Stored
}

// measure notes what all indexes take, and returns them.
func (x *indexer) measure() (all []storedIndex) {
	x.taken = 0
	for shard := covey.ShardID(1); shard <= x.Shards; shard++ {
		list, err := textindex.List(x.FS, x.Dir(shard))
		if err != nil {
			x.s.cfg.Logger.Warn("text indexes cannot be listed", "component", "index", "shard", shard, "err", err)
		}
		for _, st := range list {
			all = append(all, storedIndex{owner{shard, st.Account}, st})
			x.taken += st.Size
		}
	}
	return all
}

// sweep removes the indexes of accounts that are gone, moved, small, or not searched any
// more; and while the disk has too little room, that which was not searched for longest.
func (x *indexer) sweep() {
	all := x.measure()
	slices.SortFunc(all, func(a, b storedIndex) int {
		return cmp.Or(a.Used.Compare(b.Used), cmp.Compare(b.Size, a.Size))
	})
	freed := int64(0) // and perhaps not yet in Free
	for _, st := range all {
		if x.needed(st) && x.taken <= x.Free()+freed {
			continue
		}
		if err := x.index(st.owner).Remove(); err != nil {
			x.s.cfg.Logger.Warn("text index cannot be removed", "component", "index", "shard", st.shard, "account", st.account, "err", err)
			continue
		}
		x.taken -= st.Size
		freed += st.Size
	}
}

func (x *indexer) needed(st storedIndex) bool {
	r, err := x.s.cfg.Shards.Local(st.shard)
	if err != nil {
		return false
	}
	a, err := r.Account(st.account)
	return err == nil && a.Messages >= minIndexed/2 && x.s.cfg.Now().Sub(st.Used) < unusedTime
}
