package storage

import (
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
)

// Limits of one WriteObjects.
const (
	maxEdits = 4

	// MaxRemovedObjects limits CollectionEdit.Remove.
	MaxRemovedObjects = 1000
)

// WriteObjects changes collections of one account atomically. It requires directory.LevelCollections.
//
// It fails with Conflict unless every collection is in the expected state, so the proposer can check
// conditions that the state machine knows nothing about, and a repeated command changes nothing.
// Result.Placed has the added objects. After an error, the chunks of Body remain.
type WriteObjects struct {
	Account covey.AccountID
	Time    time.Time
	Quota   int64            // as in Append, but only growth is charged
	Edits   []CollectionEdit // all expect the state before the command
	Retain  Retention        // for the edits that ask for it; implies Copies
	Purge   uint64           // a retained object of the account to purge, if it exists
	Heading []byte           // as in Deliver
	Summary []byte
	Body    Body // shared by the added objects that have no SameAs
}

// A CollectionEdit is the part of a WriteObjects that concerns one collection.
type CollectionEdit struct {
	Name string

	// The expected state. If both are 0, the collection must not exist, and is created.
	UIDValidity uint32
	UIDNext     covey.UID

	Add    *NewObject  // nil deletes the collection with all that it holds
	Remove []covey.UID // ascending; must exist
	Retain bool        // retain what is removed, other than tombstones
}

// A NewObject is a message to add to a collection.
type NewObject struct {
	Prefix []byte            // starts with CollectionMark
	Flags  covey.SystemFlags // \Deleted marks a tombstone
	SameAs covey.BodyID      // an existing body to share, or 0
}

func (c WriteObjects) account() covey.AccountID { return c.Account }
func (WriteObjects) version() byte              { return version16 }

// A checkedEdit is a CollectionEdit that is certain to succeed.
type checkedEdit struct {
	*CollectionEdit
	added   Message
	removed []Message
}

// collides reports whether two edits would remove the same object.
func (e checkedEdit) collides(other checkedEdit) bool {
	if e.Name != other.Name {
		return false
	}
	return e.Add == nil || other.Add == nil || slices.ContainsFunc(e.Remove, func(uid covey.UID) bool { return slices.Contains(other.Remove, uid) })
}

func (c WriteObjects) apply(m *machine, r *Result) error {
	extents, err := m.body(&c.Body)
	if err != nil {
		return err
	}
	edits, err := c.check(m)
	if err != nil {
		return err
	}
	m.advanceClock(c.Time)
	// References come first, because a removed object may hold the last one.
	refs := 0
	for _, e := range edits {
		if e.Add != nil && e.Add.SameAs != 0 {
			m.t.ref(e.Add.SameAs, 1)
		} else if e.Add != nil {
			refs++
		}
	}
	if refs > 0 {
		m.addBody(newBody{refs, c.Body.Size, extents, c.Summary, c.Heading})
	}
	if c.Body.Chunks > 0 {
		m.dropUpload(c.Body.Upload)
	}
	for _, e := range edits {
		c.edit(m, e, r)
	}
	if slices.ContainsFunc(c.Edits, CollectionEdit.inOutbox) {
		markOutbox(m, c.Account, c.Time)
	}
	if c.Purge == 0 {
		return nil
	}
	if e := m.t.retained(c.Purge); e != nil && e.Account == c.Account && e.IsObject() {
		return m.purge(&Purge{IDs: []uint64{e.ID}})
	}
	return nil
}

func (c *WriteObjects) check(m *machine) ([]checkedEdit, error) {
	if len(c.Edits) == 0 || len(c.Edits) > maxEdits {
		return nil, covey.Errorf(covey.Invalid, "%d collections in one command", len(c.Edits))
	}
	if refs, err := readReferences(c.Heading); err != nil || refs == nil || len(refs) > 0 {
		return nil, covey.Errorf(covey.Invalid, "an object needs a heading without message IDs")
	}
	var edits []checkedEdit
	var growth int64
	for i := range c.Edits {
		e, err := c.checkEdit(m, &c.Edits[i])
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(edits, e.collides) {
			return nil, covey.Errorf(covey.Invalid, "contradictory edits of collection %q", e.Name)
		}
		edits = append(edits, e)
		if e.inOutbox() {
			continue
		}
		growth += e.added.Size
		for _, msg := range e.removed {
			growth -= msg.Size
		}
	}
	if growth <= 0 {
		return edits, nil
	}
	return edits, m.checkQuota(c.Account, growth, c.Quota)
}

func (c *WriteObjects) checkEdit(m *machine, edit *CollectionEdit) (checkedEdit, error) {
	e := checkedEdit{CollectionEdit: edit}
	if err := checkCollectionName(c.Account, e.Name); err != nil {
		return e, err
	}
	var state Mailbox
	mb := m.named(c.Account, e.Name)
	if mb != nil {
		state = mb.Mailbox
	}
	switch {
	case state.UIDValidity != e.UIDValidity || state.UIDNext != e.UIDNext:
		return e, covey.Errorf(covey.Conflict, "collection %q has changed", e.Name)
	case mb == nil && (e.Add == nil || len(e.Remove) > 0):
		return e, covey.Errorf(covey.NotFound, "collection %q", e.Name)
	case e.Add == nil:
		return e, nil
	case len(e.Remove) > MaxRemovedObjects || len(e.Add.Prefix) > maxPrefix || !isObjectPrefix(e.Add.Prefix) || e.Add.Flags&^allSystemFlags != 0:
		return e, covey.Errorf(covey.Invalid, "invalid edit of collection %q", e.Name)
	}
	for i, uid := range e.Remove {
		msg := m.message(mb, uid)
		if msg == nil || i > 0 && uid <= e.Remove[i-1] {
			return e, covey.Errorf(covey.Invalid, "object %d of collection %q is missing or out of order", uid, e.Name)
		}
		e.removed = append(e.removed, *msg)
	}
	e.added = Message{Flags: covey.Flags{System: e.Add.Flags}, Date: c.Time, Size: c.Body.Size, Prefix: e.Add.Prefix, Body: covey.BodyID(m.entry.Index)}
	if e.Add.SameAs != 0 {
		extents, ok := m.t.extents(e.Add.SameAs)
		if !ok {
			return e, covey.Errorf(covey.NotFound, "body %d", e.Add.SameAs)
		}
		e.added.Body, e.added.Size = e.Add.SameAs, sizeOf(extents)
	}
	e.added.Size += int64(len(e.Add.Prefix))
	return e, target{existing: mb}.checkUIDSpace(maxEdits)
}

func (c *WriteObjects) edit(m *machine, e checkedEdit, r *Result) {
	mb := ensureCollection(m, c.Account, e.Name)
	var k *retainer
	if e.Retain {
		c.Retain.Copies = true
		k = m.retainerFor(c.Account, c.Retain)
		defer k.finish()
	}
	if e.Add == nil {
		for in := m.span(mb, []UIDRange{{1, mb.UIDNext}}); len(in.uids) > 0; {
			discardObjects(m, mb, m.t.messages(&in, pagesize.Of(batchRows)), k)
		}
		m.drop(mb)
		m.t.trimFormer(c.Account)
		return
	}
	e.added.ModSeq = m.nextModSeq(mb)
	if uids := discardObjects(m, mb, e.removed, k); len(uids) > 0 {
		m.recordExpunged(mb, uids)
	}
	e.added.Conversation = m.assignConversation(c.Account, references{})
	uid := m.put(mb, &e.added)
	r.Placed = append(r.Placed, Placed{Mailbox: mb.ID, UIDValidity: mb.UIDValidity, UID: uid})
}

func discardObjects(m *machine, mb *mailbox, list []Message, k *retainer) (uids []UIDRange) {
	for _, msg := range list {
		uids = appendUID(uids, msg.UID)
		if msg.Flags.System&covey.Deleted != 0 {
			m.discard(mb, &msg, nil)
		} else {
			m.discard(mb, &msg, k)
		}
	}
	m.changed += len(list)
	return uids
}
