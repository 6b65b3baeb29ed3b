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
	runs     []storage.UIDRange // the oldest first; each has all messages of the folder between its ends; not changed
	lastUID  covey.UID          // the last message in them
	lastBody covey.BodyID       // the newest body of those
}

// extend returns the order with the messages that have come since. If one of those is older than what was there, all are
// looked at again.
func (o order) extend(ctx context.Context, view *mailbox.View) (order, error) {
	type one struct {
		body covey.BodyID
		uid  covey.UID
		at   int // its place among these by UID
	}
	var list []one
	oldest := o.lastBody
	uids := view.Within([]storage.UIDRange{{First: o.lastUID + 1, Last: 1<<32 - 1}})
	err := view.Messages(ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
		list, oldest = append(list, one{m.Body, m.UID, len(list)}), min(oldest, m.Body)
		return nil
	})
	if err != nil || len(list) == 0 {
		return o, err
	}
	if oldest < o.lastBody {
		return order{}.extend(ctx, view)
	}
	next := order{runs: slices.Clone(o.runs), lastUID: list[len(list)-1].uid}
	slices.SortStableFunc(list, func(a, b one) int { return cmp.Compare(a.body, b.body) })
	next.lastBody = list[len(list)-1].body
	before := -1 // the place of the one that is listed before
	if n := len(o.runs); n == 0 || o.runs[n-1].Last != o.lastUID {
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
	maxCachedOrders = 8192
	maxCachedRuns   = 4 << 20 // of all together; each takes eight octets, and each message that was archived out of turn begins one
)

// orderCache are those of folders that were listed here lately. The zero value is ready.
type orderCache struct {
	mu    sync.Mutex // guards what follows
	cache *recent.Map[orderKey, order]
	runs  int // that they have at most
}

// An orderKey names a folder for as long as its UIDs mean the same.
type orderKey struct {
	shard    covey.ShardID
	box      covey.MailboxID
	validity uint32
}

// get returns the order of a folder as it is now.
func (o *orderCache) get(ctx context.Context, key orderKey, view *mailbox.View) (order, error) {
	o.mu.Lock()
	if o.cache == nil {
		o.cache = recent.New[orderKey, order](maxCachedOrders)
	}
	known, _ := o.cache.Load(key)
	o.mu.Unlock()
	if view.LastUID() <= known.lastUID {
		return known, nil
	}
	next, err := known.extend(ctx, view)
	if err == nil && len(next.runs) <= maxCachedRuns {
		o.put(key, next)
	}
	return next, err
}

// put remembers an order. Where all would have too many runs, those of other folders are found out anew.
func (o *orderCache) put(key orderKey, next order) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before, _ := o.cache.Load(key)
	if o.runs += len(next.runs) - len(before.runs); o.runs > maxCachedRuns {
		o.cache.Clear()
		o.runs = len(next.runs)
	}
	o.cache.Store(key, next)
}

// A listing is the messages of a view in their order. Their places count from 1, which is the oldest.
type listing struct {
	view *mailbox.View
	runs []storage.UIDRange // as an order has them
	ends []uint32           // the place of the last message of each, behind a 0
}

// listing returns a folder as it is listed. The Trash has on top what was deleted last: that is looked for there.
func (v *request) listing(view *mailbox.View) (*listing, error) {
	box := view.Mailbox()
	l := &listing{view: view, runs: []storage.UIDRange{{First: 1, Last: 1<<32 - 1}}, ends: []uint32{0}}
	if useOf(&box) != storage.Trash {
		o, err := v.s.orderCache.get(v.r.Context(), orderKey{v.account.Shard, box.ID, box.UIDValidity}, view)
		if err != nil {
			return nil, err
		}
		l.runs = o.runs
	}
	for _, r := range l.runs {
		l.ends = append(l.ends, l.len()+l.countThrough(r.Last)-view.Below(r.First))
	}
	return l, nil
}

// len returns how many messages are listed.
func (l *listing) len() uint32 { return l.ends[len(l.ends)-1] }

// countThrough returns how many messages have a UID up to one, which need not be there.
func (l *listing) countThrough(uid covey.UID) uint32 {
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
	return l.view.UID(l.countThrough(l.runs[i-1].Last) - (l.ends[i] - place))
}

// position returns that of a message; if it is gone, that of the one before it, 0 if there is none.
func (l *listing) position(uid covey.UID) uint32 {
	at := -1
	for i, r := range l.runs {
		if r.First <= uid && (at < 0 || r.First > l.runs[at].First) {
			at = i
		}
	}
	if at < 0 {
		return 0
	}
	return l.ends[at+1] - (l.countThrough(l.runs[at].Last) - l.countThrough(min(uid, l.runs[at].Last)))
}

// cachedRows is the size up to which package storage caches the result of a query without summaries.
const cachedRows = 32

// A positioned is a message with its place.
type positioned struct {
	storage.Message
	position uint32
}

// messages returns those from one place to another, without their summaries. One that is gone meanwhile is left out.
func (l *listing) messages(ctx context.Context, first, last uint32) ([]positioned, error) {
	places := make(map[covey.UID]uint32)
	var uids []storage.UIDRange
	for n := first; n <= min(last, l.len()); n++ {
		uid := l.uid(n)
		places[uid], uids = n, append(uids, storage.UIDRange{First: uid, Last: uid})
	}
	list := make([]positioned, 0, len(uids))
	for batch := range slices.Chunk(uids, cachedRows) {
		err := l.view.Messages(ctx, storage.Query{UIDs: mergeRanges(batch)}, func(m *storage.Message) error {
			list = append(list, positioned{*m, places[m.UID]})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b positioned) int { return cmp.Compare(a.position, b.position) })
	return list, nil
}
