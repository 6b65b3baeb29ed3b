package storage

import "github.com/covey-mail/covey"

// adoptedModSeqLead is added to the old server's HIGHESTMODSEQ when a mailbox adopts its
// UIDVALIDITY. That value may be unknown, and it keeps growing until the old server is shut down.
// Every imported message must look changed to a client that last synchronized with that server.
const adoptedModSeqLead = 1 << 32

func (m *machine) importMailbox(c *ImportMailbox, r *Result) error {
	if c.ModSeq > MaxImportModSeq {
		return covey.Errorf(covey.Invalid, "MODSEQ %d is too high, at most %d", c.ModSeq, uint64(MaxImportModSeq))
	}
	var err error
	if c.Use == Collection {
		err = importCollection(m, c, r)
	} else {
		err = m.create(&CreateMailbox{Account: c.Account, Name: c.Name, Use: c.Use, Time: c.Time, IfMissing: true, Most: c.Most}, r)
	}
	if err != nil {
		return err
	}
	mb := m.t.mailbox(r.Mailbox.ID)
	if mb == nil {
		return nil // a database error
	}
	m.advanceClock(c.Time)
	m.t.startTracking()
	adoptable := c.UIDValidity != 0 && m.t.formerOwner(formerKeyOf(c.Account, mb.Name, c.UIDValidity)) == 0
	if adoptable && c.Replace && mb.Messages == 0 && mb.UIDNext > 1 && mb.UIDValidity != c.UIDValidity {
		m.drop(mb) // the new ID invalidates everything cached under the old UIDs
		m.t.trimFormer(c.Account)
		mb = m.createOne(c.Account, mb.Name, mb.Use)
	}
	if mb.Use == NoUse && c.Use != NoUse && mb.Name != Inbox {
		mb.Use = c.Use
		m.t.putMailbox(mb)
		m.touchList(c.Account)
		r.ModSeq = m.nextModSeq(mb)
	}
	modSeq := c.ModSeq
	if adoptable && mb.UIDNext == 1 {
		m.adopt(mb, c.UIDValidity, r)
		modSeq += adoptedModSeqLead
	}
	if c.UIDValidity == 0 || c.UIDValidity == mb.UIDValidity {
		m.raise(mb, c.UIDNext, modSeq, r)
	}
	r.Mailbox = mb.public()
	return nil
}

// adopt sets the UIDVALIDITY of a mailbox that has never assigned a UID.
func (m *machine) adopt(mb *mailbox, validity uint32, r *Result) {
	a := m.t.account(mb.Account)
	if a == nil || mb.UIDValidity == validity {
		return
	}
	// Later mailboxes get higher values, unless that would leave too few of them.
	if validity > a.lastValidity && validity <= maxClock {
		a.lastValidity = validity
		m.t.putAccount(a)
	}
	mb.UIDValidity = validity
	m.t.putMailbox(mb)
	r.ModSeq = m.nextModSeq(mb)
}

// raise raises a mailbox's UIDNext and HighestModSeq to at least the given values.
func (m *machine) raise(mb *mailbox, next covey.UID, modSeq covey.ModSeq, r *Result) {
	if modSeq > mb.HighestModSeq {
		// The old server's expunges are unknown. Below the horizon, every missing UID counts as one.
		mb.HighestModSeq = modSeq
		r.ModSeq = m.nextModSeq(mb)
		mb.horizon = r.ModSeq
	}
	if next > mb.UIDNext {
		if max(mb.Recent, 1) == mb.UIDNext {
			mb.Recent = next
		}
		mb.UIDNext = next
		r.ModSeq = m.nextModSeq(mb)
	}
}

func (m *machine) importMessage(c *Import, r *Result) error {
	mb, err := m.find(c.Account, c.Mailbox)
	if err != nil {
		return err
	}
	if mb.UIDValidity != c.UIDValidity || mb.UIDNext != c.UIDNext {
		return covey.Errorf(covey.Conflict, "mailbox %d has UIDVALIDITY %d and UIDNEXT %d, not %d and %d",
			mb.ID, mb.UIDValidity, mb.UIDNext, c.UIDValidity, c.UIDNext)
	}
	if err := c.check(); err != nil {
		return err
	}
	flags, keywords, err := canonicalFlags(mb, c.Flags)
	if err != nil {
		return err
	}
	body, refs, err := m.importedBody(c)
	if err != nil {
		return err
	}
	if r.Body = c.SameAs; c.SameAs != 0 {
		m.t.ref(c.SameAs, 1)
	} else {
		r.Body = covey.BodyID(m.entry.Index)
		m.addBody(body)
	}
	if c.Body.Chunks > 0 {
		m.dropUpload(c.Body.Upload)
	}
	m.advanceClock(c.Time)
	mb.UIDNext, mb.Recent = c.UID, c.UID+1
	m.storeMessage(target{existing: mb}, keywords, &Message{
		Flags: flags, Date: c.Date, Size: body.size + int64(len(c.Prefix)), Prefix: c.Prefix, Body: r.Body,
		Conversation: m.assignConversation(c.Account, refs),
	}, r)
	id := identity{c.UID, c.UIDL, c.Origin}
	if id.uidl != "" && id.uidl == defaultUIDL(mb.UIDValidity, c.UID) {
		id.uidl = ""
	}
	if id.uidl != "" || id.origin != "" {
		m.t.addIdentity(mb.ID, id)
	}
	return nil
}

// check performs the validation that does not depend on the shard's state.
func (c *Import) check() error {
	switch {
	case c.UID < c.UIDNext:
		return covey.Errorf(covey.Invalid, "UID %d is below UIDNEXT %d", c.UID, c.UIDNext)
	case c.UID > MaxUID:
		return covey.Errorf(covey.Limit, "mailbox %d has run out of UIDs", c.Mailbox)
	case c.UIDL != "" && !ValidUIDL(c.UIDL):
		return covey.Errorf(covey.Invalid, "invalid POP3 UIDL: want 1 to %d printable ASCII characters without spaces", MaxUIDL)
	case len(c.Origin) > MaxOrigin:
		return covey.Errorf(covey.Invalid, "message origin too long: %d bytes, limit %d", len(c.Origin), MaxOrigin)
	case len(c.Prefix) > maxPrefix:
		return covey.Errorf(covey.Invalid, "message prefix too long: %d bytes, limit %d", len(c.Prefix), maxPrefix)
	}
	return nil
}

// importedBody validates an Import's body and returns it with its threading references. For a
// shared body, only the size is set.
func (m *machine) importedBody(c *Import) (newBody, references, error) {
	if c.SameAs != 0 {
		extents, ok := m.t.extents(c.SameAs)
		if !ok {
			return newBody{}, nil, covey.Errorf(covey.NotFound, "body %d", c.SameAs)
		}
		refs, err := m.referencesOf(c.SameAs)
		return newBody{size: sizeOf(extents)}, refs, err
	}
	extents, err := m.body(&c.Body)
	if err != nil {
		return newBody{}, nil, err
	}
	refs, err := readReferences(c.Heading)
	return newBody{1, c.Body.Size, extents, c.Summary, c.Heading}, refs, err
}
