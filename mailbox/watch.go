package mailbox

import (
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// maxTouched is the number of changed mailboxes that a Watch tracks individually. Beyond that,
// rereading the whole list is cheaper.
const maxTouched = 64

// A hub notifies the watchers of accounts. A notification carries no data; the watcher reads the
// changes itself, so nothing can queue up.
type hub struct {
	mu   *sync.Mutex // guards subs, its sets, and the pending changes of each Watch
	subs map[accountKey]map[*Watch]struct{}
}

func newHub() hub {
	return hub{mu: new(sync.Mutex), subs: make(map[accountKey]map[*Watch]struct{})}
}

// watch starts watching the given mailbox, or the whole account if the ID is 0.
func (a *Account) watch(only covey.MailboxID) *Watch {
	w := &Watch{a: a, only: only, changed: make(chan struct{}, 1)}
	h, key := a.s.hub, accountKey{a.shard, a.id}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.subs[key] == nil {
		h.subs[key] = make(map[*Watch]struct{})
	}
	h.subs[key][w] = struct{}{}
	return w
}

// wake notifies watchers that a mailbox has changed. An id of 0 means the mailbox list.
func (h hub) wake(key accountKey, id covey.MailboxID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for w := range h.subs[key] {
		if w.only == 0 {
			w.recordLocked(id)
		} else if w.only != id {
			continue
		}
		select {
		case w.changed <- struct{}{}:
		default:
		}
	}
}

// A Watch notifies one reader, such as a session, of changes to an account: new, expunged or
// reflagged messages; created, renamed or deleted mailboxes; and subscription changes.
//
//   - Notifications are coalesced: the Changed channel holds at most one. Nothing queues up for a
//     slow reader, and an empty channel means that nothing has changed.
//   - A notification is sent once the change is readable. A reader that receives it and then calls
//     Changes misses nothing, but may see a change twice.
//   - Only changes applied on this node are reported. The reader should therefore run on the leader
//     node of the account's shard, and restart when leadership moves, as sessions do.
//
// Except for Close, a Watch is not safe for concurrent use.
type Watch struct {
	a       *Account
	only    covey.MailboxID // 0 for all mailboxes
	changed chan struct{}

	// Guarded by the hub's lock:
	touched     []covey.MailboxID
	listChanged bool // the list changed, or more than maxTouched mailboxes did
}

// Watch starts watching the account. The caller must close the Watch.
func (a *Account) Watch() *Watch { return a.watch(0) }

// Changed returns a channel that is ready if the account may have changed since the last call to
// Changes.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

func (w *Watch) recordLocked(id covey.MailboxID) {
	switch {
	case w.listChanged || slices.Contains(w.touched, id):
	case id == 0 || len(w.touched) == maxTouched:
		w.listChanged, w.touched = true, nil
	default:
		w.touched = append(w.touched, id)
	}
}

// Changes returns the current state of the mailboxes whose messages have changed since the last
// call. Their Subscribed field is not set. If listChanged is true, no mailboxes are returned:
// either the list itself may have changed or too many mailboxes have. In that case, and after an
// error, the caller should use Account.List. The cost depends only on the number of changed
// mailboxes.
func (w *Watch) Changes() (boxes []storage.Mailbox, listChanged bool, err error) {
	w.a.s.hub.mu.Lock()
	touched, listChanged := w.touched, w.listChanged
	w.touched, w.listChanged = nil, false
	w.a.s.hub.mu.Unlock()
	if listChanged || len(touched) == 0 {
		return nil, listChanged, nil
	}
	r, err := w.a.s.cfg.Shards.Local(w.a.shard)
	if err != nil {
		return nil, false, err
	}
	for _, id := range touched {
		ch, err := r.Changes(w.a.id, id, math.MaxUint64) // fetches only the mailbox row
		if errors.Is(err, covey.NotFound) {
			continue // just deleted; a list change will be reported next
		} else if err != nil {
			return nil, false, err
		}
		boxes = append(boxes, ch.Mailbox)
	}
	return boxes, false, nil
}

// Close stops the watch. It may be called more than once.
func (w *Watch) Close() {
	h, key := w.a.s.hub, accountKey{w.a.shard, w.a.id}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.subs[key], w)
	if len(h.subs[key]) == 0 {
		delete(h.subs, key)
	}
}
