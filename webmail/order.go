package webmail

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// An order is that in which a folder is listed: as its messages came to the account, in whatever folders they were
// since. So what was moved away and comes back stands where it stood, although it has another UID. Bodies are numbered as they
// come, and a move keeps them.
type order struct {
	runs []storage.UIDRange // the oldest first; each has all messages of the folder between its ends; not changed
	upto covey.UID          // the last message in them
	last covey.BodyID       // the newest body of those
}

// grown returns the order with the messages that have come since. If one of those is older than what was there, all are
// looked at again.
func (o order) grown(ctx context.Context, view *mailbox.View) (order, error) {
	type one struct {
		body covey.BodyID
		uid  covey.UID
		at   int // its place among these by UID
	}
	var list []one
	oldest := o.last
	uids := view.Within([]storage.UIDRange{{First: o.upto + 1, Last: 1<<32 - 1}})
	err := view.Messages(ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
		list, oldest = append(list, one{m.Body, m.UID, len(list)}), min(oldest, m.Body)
		return nil
	})
	if err != nil || len(list) == 0 {
		return o, err
	}
	if oldest < o.last {
		return order{}.grown(ctx, view)
	}
	next := order{runs: slices.Clone(o.runs), upto: list[len(list)-1].uid}
	slices.SortStableFunc(list, func(a, b one) int { return cmp.Compare(a.body, b.body) })
	next.last = list[len(list)-1].body
	before := -1 // the place of the one that is listed before
	if n := len(o.runs); n == 0 || o.runs[n-1].Last != o.upto {
		before--
	}
	for _, m := range list {
		if m.at == before+1 {
			next.runs[len(next.runs)-1].Last = m.uid
		} else {
			next.runs = append(next.runs, storage.UIDRange{First: m.uid, Last: m.uid})
		}
		before = m.at
	}
	return next, nil
}

// Bounds of the orders that are remembered.
const (
	mostOrders = 8192
	mostRuns   = 4 << 20 // of all together; each takes eight octets, and each message that was archived out of turn begins one
)

// orders are those of folders that were listed here lately. The zero value is ready.
type orders struct {
	mu    sync.Mutex // guards what follows
	known *recent.Map[orderKey, order]
	runs  int // that they have at most
}

// An orderKey names a folder for as long as its UIDs mean the same.
type orderKey struct {
	shard    covey.ShardID
	box      covey.MailboxID
	validity uint32
}

// of returns the order of a folder as it is now.
func (o *orders) of(ctx context.Context, key orderKey, view *mailbox.View) (order, error) {
	o.mu.Lock()
	if o.known == nil {
		o.known = recent.New[orderKey, order](mostOrders)
	}
	known, _ := o.known.Load(key)
	o.mu.Unlock()
	if view.LastUID() <= known.upto {
		return known, nil
	}
	next, err := known.grown(ctx, view)
	if err == nil && len(next.runs) <= mostRuns {
		o.keep(key, next)
	}
	return next, err
}

// keep remembers an order. Where all would have too many runs, those of other folders are found out anew.
func (o *orders) keep(key orderKey, next order) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before, _ := o.known.Load(key)
	if o.runs += len(next.runs) - len(before.runs); o.runs > mostRuns {
		o.known.Clear()
		o.runs = len(next.runs)
	}
	o.known.Store(key, next)
}

// A listing is the messages of a view in their order. Their places count from 1, which is the oldest.
type listing struct {
	view *mailbox.View
	runs []storage.UIDRange // as an order has them
	ends []uint32           // the place of the last message of each, behind a 0
}

// listing returns a folder as it is listed. The Trash has on top what was deleted last: that is looked for there.
func (v *visit) listing(view *mailbox.View) (*listing, error) {
	box := view.Mailbox()
	l := &listing{view: view, runs: []storage.UIDRange{{First: 1, Last: 1<<32 - 1}}, ends: []uint32{0}}
	if useOf(&box) != storage.Trash {
		o, err := v.s.orders.of(v.r.Context(), orderKey{v.account.Shard, box.ID, box.UIDValidity}, view)
		if err != nil {
			return nil, err
		}
		l.runs = o.runs
	}
	for _, r := range l.runs {
		l.ends = append(l.ends, l.len()+l.through(r.Last)-view.Below(r.First))
	}
	return l, nil
}

// len returns how many messages are listed.
func (l *listing) len() uint32 { return l.ends[len(l.ends)-1] }

// through returns how many messages have a UID up to one, which need not be there.
func (l *listing) through(uid covey.UID) uint32 {
	n := l.view.Below(uid)
	if l.view.Seq(uid) > 0 {
		n++
	}
	return n
}

// uid returns the message at a place, 0 if there is none.
func (l *listing) uid(place uint32) covey.UID {
	i, _ := slices.BinarySearch(l.ends, place)
	if place == 0 || i == len(l.ends) {
		return 0
	}
	return l.view.UID(l.through(l.runs[i-1].Last) - (l.ends[i] - place))
}

// place returns that of a message; if it is gone, that of the one before it, 0 if there is none.
func (l *listing) place(uid covey.UID) uint32 {
	at := -1
	for i, r := range l.runs {
		if r.First <= uid && (at < 0 || r.First > l.runs[at].First) {
			at = i
		}
	}
	if at < 0 {
		return 0
	}
	return l.ends[at+1] - (l.through(l.runs[at].Last) - l.through(min(uid, l.runs[at].Last)))
}

// cachedRows is the size up to which package storage caches the result of a query without summaries.
const cachedRows = 32

// A placed is a message with its place.
type placed struct {
	storage.Message
	place uint32
}

// messages returns those from one place to another, without their summaries. One that is gone meanwhile is left out.
func (l *listing) messages(ctx context.Context, first, last uint32) ([]placed, error) {
	places := make(map[covey.UID]uint32)
	var uids []storage.UIDRange
	for n := first; n <= min(last, l.len()); n++ {
		uid := l.uid(n)
		places[uid], uids = n, append(uids, storage.UIDRange{First: uid, Last: uid})
	}
	list := make([]placed, 0, len(uids))
	for batch := range slices.Chunk(uids, cachedRows) {
		err := l.view.Messages(ctx, storage.Query{UIDs: sorted(batch)}, func(m *storage.Message) error {
			list = append(list, placed{*m, places[m.UID]})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b placed) int { return cmp.Compare(a.place, b.place) })
	return list, nil
}
