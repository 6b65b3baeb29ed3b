package mailbox

import (
	"context"
	"sort"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A View is the state of one mailbox as one session knows it. Its sequence numbers change
// only in Poll. Methods may be called concurrently; the session decides in which order.
type View struct {
	a     *Account
	at    place
	watch *Watch

	mu     sync.Mutex            // guards the following fields
	box    storage.Mailbox       // as of modseq
	uids   uidList               // as the session knows them
	unseen covey.UID             // first unseen message when opened
	modseq covey.ModSeq          // everything up to here is in uids, gone or came
	gone   []storage.UIDRange    // expunged, and not reported to the session yet
	came   uidList               // new, and not reported to the session yet
	told   covey.ModSeq          // everything up to here was reported
	own    map[covey.ModSeq]bool // flag changes whose effect the session knows
}

// An Update is one thing to tell a session, in the order of Poll's slice.
type Update struct {
	Expunge uint32           // sequence number of a message that is gone, if not 0
	UID     covey.UID        // of that message, or of the first that is new
	Exists  uint32           // the new number of messages, if not 0
	Message *storage.Message // whose flags are now these, if not nil
	Seq     uint32           // of Message
}

// PollOptions say what a Poll may and must do.
type PollOptions struct {
	Expunge bool // sequence numbers may change (RFC 9051 section 7.5.1)
	Sync    bool // see everything committed before the call (NOOP, IDLE)
	Later   bool // new messages are left for another Poll: the session is not told now
}

// Open opens a view of a mailbox; a default folder is made if this is its first
// use. NotFound if there is no such mailbox. The view must be closed.
func (a *Account) Open(ctx context.Context, name string) (*View, error) {
	r, m, err := a.find(ctx, name)
	if err != nil {
		return nil, err
	}
	// Watched before reading, so that no change falls between.
	v := &View{a: a, at: place{a.shard, m.ID}, watch: a.watch(m.ID), own: make(map[covey.ModSeq]bool)}
	box, runs, unseen, err := r.View(a.id, m.ID)
	if err != nil {
		v.Close()
		return nil, err
	}
	v.box, v.uids, v.unseen, v.modseq, v.told = box, newUIDList(runs), unseen, box.HighestModSeq, box.HighestModSeq
	return v, nil
}

// Close releases the view. It may be called twice.
func (v *View) Close() {
	v.watch.Close()
}

// Changed holds a token when the mailbox may have changed since the last Poll.
func (v *View) Changed() <-chan struct{} { return v.watch.changed }

// Mailbox returns the mailbox as of the last Poll.
func (v *View) Mailbox() storage.Mailbox {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.box
}

// Told returns the ModSeq up to which Poll has reported all changes. It stays behind that
// of the mailbox while there are expunged messages to report.
func (v *View) Told() covey.ModSeq {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.told
}

// Since returns what happened to the mailbox after since, which may be long before the
// view was opened; see storage.Reader.Changes. Expunged are no messages of the view.
func (v *View) Since(since covey.ModSeq) (storage.Changes, error) {
	r, err := v.a.s.cfg.Shards.Local(v.at.shard)
	if err != nil {
		return storage.Changes{}, err
	}
	ch, err := r.Changes(v.a.id, v.at.id, since)
	if err != nil {
		return storage.Changes{}, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	ch.Expunged = storage.Subtract(ch.Expunged, v.uids.within(ch.Expunged))
	return ch, nil
}

// FirstUnseen returns the sequence number of the first message that had no
// \Seen when the view was opened, 0 if there was none.
func (v *View) FirstUnseen() uint32 { return v.Seq(v.unseen) }

// Len returns how many messages the session believes there are.
func (v *View) Len() uint32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.n
}

// UID returns the UID with a sequence number, 0 if there is none.
func (v *View) UID(seq uint32) covey.UID {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.uid(seq)
}

// LastUID returns the highest UID of the view, 0 if it is empty.
func (v *View) LastUID() covey.UID {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.last()
}

// Seq returns the sequence number of a UID, 0 if it is not in the view.
func (v *View) Seq(uid covey.UID) uint32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.seq(uid)
}

// Below returns how many messages of the view have a lower UID than one, which need not be there.
func (v *View) Below(uid covey.UID) uint32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.below(uid)
}

// Span returns the UIDs with the sequence numbers from first to last, both
// included, cut to what there is.
func (v *View) Span(first, last uint32) []storage.UIDRange {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.span(first, last)
}

// Within returns the part of the view that lies in set, which is ascending and
// disjoint.
func (v *View) Within(set []storage.UIDRange) []storage.UIDRange {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.uids.within(set)
}

// Poll brings the view up to date and returns what to tell the session.
// NotFound: the mailbox was deleted.
func (v *View) Poll(ctx context.Context, o PollOptions) ([]Update, error) {
	r, err := v.reader(ctx, o.Sync)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.own[v.modseq+1] { // nothing to learn from it
		v.modseq++
	}
	ch, err := r.Changes(v.a.id, v.at.id, v.modseq)
	if err != nil {
		return nil, err
	}
	v.gone = append(v.gone, ch.Expunged...)
	v.came.remove(ch.Expunged)
	v.box, v.modseq = ch.Mailbox, ch.Mailbox.HighestModSeq
	var ups []Update
	if o.Expunge {
		ups = v.expungeLocked(ups)
	}
	old := v.arrivedLocked(ch.Changed)
	if !o.Later {
		ups = v.newLocked(ups)
	}
	if len(v.gone) == 0 && v.came.n == 0 {
		v.told = v.modseq
	}
	return v.flagsLocked(ups, old), nil
}

func (v *View) reader(ctx context.Context, sync bool) (storage.Reader, error) {
	if sync {
		return v.a.s.cfg.Shards.Read(ctx, v.at.shard)
	}
	return v.a.s.cfg.Shards.Local(v.at.shard)
}

func (v *View) expungeLocked(ups []Update) []Update {
	if len(v.gone) == 0 {
		return ups
	}
	gone := v.uids.within(uidset.Normalize(v.gone))
	for _, seq := range v.uids.remove(gone) { // as remove returns them: the last one first
		last := &gone[len(gone)-1]
		ups = append(ups, Update{Expunge: seq, UID: last.Last})
		if last.Last--; last.Last < last.First {
			gone = gone[:len(gone)-1]
		}
	}
	v.gone = nil
	return ups
}

// arrivedLocked notes which of the messages that have changed are new, and returns the others.
func (v *View) arrivedLocked(changed []storage.Message) (old []storage.Message) {
	last := v.uids.last()
	n := sort.Search(len(changed), func(i int) bool { return changed[i].UID > last })
	for i := range changed[n:] {
		if uid := changed[n+i].UID; uid > v.came.last() {
			v.came.add(uid)
		}
	}
	return changed[:n]
}

// newLocked takes in new messages.
func (v *View) newLocked(ups []Update) []Update {
	if v.came.n == 0 {
		return ups
	}
	first := v.came.uid(1)
	for _, r := range v.came.runs {
		for n := range length(r) {
			v.uids.add(r.First + covey.UID(n))
		}
	}
	v.came = uidList{}
	return append(ups, Update{Exists: v.uids.n, UID: first})
}

// flagsLocked reports new flags.
func (v *View) flagsLocked(ups []Update, changed []storage.Message) []Update {
	for i := range changed {
		m := &changed[i]
		if seq := v.uids.seq(m.UID); seq != 0 && !v.own[m.ModSeq] {
			ups = append(ups, Update{Message: m, Seq: seq})
		}
	}
	clear(v.own)
	return ups
}

// Messages calls fn for the messages of the mailbox whose UID is in uids, which
// is ascending and disjoint; one that is gone meanwhile is left out.
func (v *View) Messages(ctx context.Context, q storage.Query, fn func(*storage.Message) error) error {
	r, err := v.a.s.cfg.Shards.Local(v.at.shard)
	if err != nil {
		return err
	}
	q.Mailbox = v.at.id
	return r.Messages(ctx, q, fn)
}
