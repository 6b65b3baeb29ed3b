package storage

import (
	"github.com/covey-mail/covey"
)

// A home is the mailbox that a retained entry returns to.
type home struct {
	target
	use     SpecialUse
	deleted *Retained // the entry of the deleted mailbox, if that has not been recovered yet
}

// maxSuccessors limits how many deletions and recoveries of a mailbox homeOf follows.
const maxSuccessors = 64

// homeOf returns the home of the entries that refer to a mailbox. If the mailbox was deleted, that
// is whichever mailbox has its last name. If it was deleted and not retained, it is INBOX.
func (m *machine) homeOf(a covey.AccountID, id covey.MailboxID) home {
	h := home{target: target{account: a, name: Inbox}}
	for range maxSuccessors {
		if mb, err := m.find(a, id); err == nil {
			return home{target: target{a, mb.Name, mb}, use: mb.Use}
		}
		e := m.t.retainedMailbox(id)
		if e == nil {
			break
		}
		if h.name, h.use = e.Folder, e.Use; e.Successor == 0 {
			h.deleted = e
			break
		}
		id = e.Successor
	}
	h.existing = m.named(a, h.name)
	return h
}

// undelete recovers those of the command's entries that are selected.
func (m *machine) undelete(c *Undelete, selected func(*Retained) bool, r *Result) error {
	if err := checkRetainedIDs(c.IDs); err != nil {
		return err
	}
	u := undeletion{retainer: m.newRetainer(c.Account, Retention{}), c: c, modSeqs: map[covey.MailboxID]covey.ModSeq{}}
	defer u.finish()
	for _, id := range c.IDs {
		var p Placed
		if e := m.t.retained(id); e != nil && e.Account == c.Account && selected(e) {
			var err error
			if p, err = u.recover(e); err != nil && len(r.Placed) == 0 {
				return err
			} else if err != nil {
				break
			}
		}
		r.Placed = append(r.Placed, p)
	}
	return nil
}

// An undeletion is an Undelete in progress.
type undeletion struct {
	*retainer
	c       *Undelete
	modSeqs map[covey.MailboxID]covey.ModSeq // the command's ModSeq in each mailbox that it has changed
}

// recover recovers one entry. If it fails, it has changed nothing.
func (u *undeletion) recover(e *Retained) (Placed, error) {
	if e.UserDeleted {
		u.mark(e, Removal{}, false)
		return Placed{Mailbox: e.Mailbox}, nil
	}
	m := u.m
	h := m.homeOf(e.Account, e.Mailbox)
	own := h.existing
	diverted := u.c.ToInbox && h.name != Inbox
	if diverted {
		h = home{target: target{e.Account, Inbox, m.named(e.Account, Inbox)}}
	}
	if err := u.check(e, h); err != nil {
		return Placed{}, err
	}
	m.advanceClock(u.c.Time)
	mb := u.recreate(h)
	p := Placed{Mailbox: mb.ID, UIDValidity: mb.UIDValidity}
	if e.IsFolder() {
		return p, nil
	}
	msg := e.Message
	if msg.Conversation == 0 || !m.t.hasMessages(msg.Conversation) {
		refs, _ := m.referencesOf(msg.Body) // validated when the message was stored
		msg.Conversation = m.assignConversation(e.Account, refs)
	}
	if p.Repeat = u.isObsolete(e, mb, &msg) || diverted && own != nil && u.isObsolete(e, own, &msg); p.Repeat {
		u.purge(e)
		return p, nil
	}
	u.remove(e)
	msg.ModSeq = u.modSeq(mb)
	msg.Flags, mb.Keywords, _ = canonicalFlags(mb, msg.Flags) // validated by check
	msg.UIDL, msg.Origin = "", ""                             // these are stored separately
	if p.UID = m.put(mb, &msg); !diverted && (e.Message.UIDL != "" || e.Message.Origin != "") {
		m.t.addIdentity(mb.ID, identity{p.UID, e.Message.UIDL, e.Message.Origin})
	}
	return p, nil
}

// isObsolete reports whether an entry, which would return to mb as msg, is dropped instead.
//
// Restores and imports purge the entry of a message that they put back (see internal/inventory), so a
// similar message is normally a second one.
func (u *undeletion) isObsolete(e *Retained, mb *mailbox, msg *Message) bool {
	m := u.m
	switch {
	case e.IsRemoved():
		return false
	case m.isReplacedDraft(mb, msg):
		return true
	case !u.c.KeepIdentical:
		return m.t.hasCopy(e.Account, mb.ID, msg) || m.storedAgain(mb, msg, e.Index)
	}
	// An earlier release's restore left the entry behind. That is certain only for delivered mail, whose
	// date no delivery after the deletion can have.
	return len(msg.Prefix) > 0 && e.Deleted.After(msg.Date) && m.storedAgain(mb, msg, e.Index)
}

// storedAgain reports whether mb has a message with the same Message-ID, size and date that was stored
// after the command that deleted msg.
func (m *machine) storedAgain(mb *mailbox, msg *Message, deletion uint64) bool {
	if msg.Conversation == 0 {
		return false
	}
	other := m.t.lookalike(mb.ID, msg, covey.BodyID(deletion))
	return other != 0 && m.messageID(other) == m.messageID(msg.Body)
}

// modSeq returns the command's ModSeq in a mailbox that it changes.
func (u *undeletion) modSeq(mb *mailbox) covey.ModSeq {
	if u.modSeqs[mb.ID] == 0 {
		u.modSeqs[mb.ID] = u.m.nextModSeq(mb)
	}
	return u.modSeqs[mb.ID]
}

// check returns an error if an entry cannot be recovered.
func (u *undeletion) check(e *Retained, h home) error {
	if limit := int(u.c.MaxMailboxes); limit > 0 && h.existing == nil {
		if a := u.m.t.account(e.Account); a != nil && a.mailboxes+u.m.countMissing(e.Account, h.name) > limit {
			return covey.Errorf(covey.Limit, "account %d: %w", e.Account, covey.Boundf("too many mailboxes, at most %d", limit))
		}
	}
	if e.IsFolder() {
		return nil
	}
	if _, _, err := canonicalFlags(h.existing, e.Message.Flags); err != nil {
		return err
	}
	if err := h.checkUIDSpace(1); err != nil {
		return err
	}
	return u.m.checkQuota(e.Account, e.Message.Size, u.c.Quota)
}

// recreate returns the mailbox of a home, creating it if necessary.
func (u *undeletion) recreate(h home) *mailbox {
	m, mb := u.m, h.existing
	if mb == nil {
		mb = m.createWithParents(h.account, h.name, h.use)
	}
	if h.deleted == nil {
		return mb
	}
	if mb.Use == NoUse && h.use != NoUse { // it was created as the parent of another recovered mailbox
		mb.Use = h.use
		m.t.putMailbox(mb)
		u.modSeq(mb)
	}
	// Clients unsubscribe from a mailbox that they delete, and many show only subscribed ones.
	_ = m.subscribe(&Subscribe{Account: h.account, Name: h.name, On: true}) // fails only at the limit
	u.count(h.deleted, -1)
	h.deleted.Successor = mb.ID
	m.t.putRetained(h.deleted)
	m.retainedChanged(h.deleted)
	return mb
}
