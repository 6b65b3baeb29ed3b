package storage

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
)

// MaxSubscriptions limits an account's explicit subscriptions. Creating a default folder subscribes
// to it regardless of this limit.
const MaxSubscriptions = 10000

// public returns a copy of the mailbox's exported fields, for readers.
func (mb *mailbox) public() Mailbox {
	p := mb.Mailbox
	p.Keywords = slices.Clone(p.Keywords)
	return p
}

// createWithParents creates a selectable mailbox and any missing ancestors, replacing a \Noselect
// placeholder of the same name. A default folder always gets its standard special use.
func (m *machine) createWithParents(a covey.AccountID, name string, use SpecialUse) *mailbox {
	for level := range parents(name) {
		if m.t.mailboxNamed(a, level) == nil {
			m.createOne(a, level, NoUse)
		}
	}
	return m.createOne(a, name, use)
}

func (m *machine) createOne(id covey.AccountID, name string, use SpecialUse) *mailbox {
	a := m.t.account(id)
	if a == nil {
		a = &account{id: id}
	}
	if old := m.t.mailboxNamed(id, name); old != nil {
		m.t.dropMailbox(old)
		a.mailboxes--
	}
	if folder, ok := defaultFolder(name); ok {
		use = folder
		m.unhideAndSubscribe(a, name)
	}
	a.lastValidity = max(a.lastValidity+1, uint32(max(m.meta.clock, 0)))
	a.mailboxes++
	m.t.putAccount(a)
	m.meta.lastMailbox++
	mb := &mailbox{Mailbox: Mailbox{
		ID: m.meta.lastMailbox, Account: id, Name: name, Use: use,
		UIDValidity: a.lastValidity, UIDNext: 1, HighestModSeq: 1,
	}}
	m.t.putMailbox(mb)
	m.touchList(id)
	m.touch(mb)
	return mb
}

// hide records that a default folder was deleted.
func (a *account) hide(name string) {
	if _, ok := defaultFolder(name); ok && !slices.Contains(a.hidden, name) {
		a.hidden = append(a.hidden, name)
		slices.Sort(a.hidden)
	}
}

// unhideAndSubscribe unhides a default folder that has just been created, and subscribes to it.
// Until now the folder was reported as subscribed because it was unused. Without a real
// subscription, it would disappear from clients that list only subscribed folders.
func (m *machine) unhideAndSubscribe(a *account, name string) {
	a.hidden = slices.DeleteFunc(a.hidden, func(h string) bool { return h == name })
	if len(a.hidden) == 0 {
		a.hidden = nil // match what the database returns
	}
	m.t.subscribe(a.id, name)
}

// countMissing returns the number of mailboxes that createWithParents would create.
func (m *machine) countMissing(a covey.AccountID, name string) int {
	n := 0
	for level := range parents(name) {
		if m.t.mailboxNamed(a, level) == nil {
			n++
		}
	}
	if m.t.mailboxNamed(a, name) == nil {
		n++
	}
	return n
}

func (m *machine) create(c *CreateMailbox, r *Result) error {
	name, err := CleanName(c.Name)
	if err != nil {
		return err
	}
	if c.Account == 0 || c.Use > Archive {
		return covey.Errorf(covey.Invalid, "invalid special use %d or account %d", c.Use, c.Account)
	}
	if mb := m.named(c.Account, name); mb != nil {
		if !c.IfMissing {
			return covey.Errorf(covey.Exists, "mailbox %q of account %d", name, c.Account)
		}
		r.Mailbox = mb.public()
		return nil
	}
	count := 0
	if a := m.t.account(c.Account); a != nil {
		count = a.mailboxes
	}
	if c.Most > 0 && count+m.countMissing(c.Account, name) > int(c.Most) {
		return covey.Errorf(covey.Limit, "account %d: %w", c.Account, covey.Boundf("too many mailboxes, at most %d", c.Most))
	}
	m.advanceClock(c.Time)
	mb := m.createWithParents(c.Account, name, c.Use)
	r.Mailbox, r.ModSeq = mb.public(), mb.HighestModSeq
	return nil
}

func (m *machine) delete(c *DeleteMailbox) error {
	name, err := CleanName(c.Name)
	if err != nil {
		return err
	}
	if name == Inbox {
		return covey.Errorf(covey.Denied, "INBOX cannot be deleted")
	}
	mb := m.t.mailboxNamed(c.Account, name)
	c.Retain.Copies = true
	k := m.retainerFor(c.Account, c.Retain)
	defer k.finish()
	if mb == nil {
		return m.hideUnused(c.Account, name, k)
	}
	children := m.t.mailboxes(c.Account, name)
	if mb.NoSelect && len(children) > 0 {
		return covey.Errorf(covey.Denied, "mailbox %q has children", name)
	}
	m.removeAllMessages(mb, k)
	k.keepMailbox(&mb.Mailbox)
	m.drop(mb)
	m.t.trimFormer(c.Account)
	if len(children) > 0 {
		m.createPlaceholder(c.Account, name)
	} else {
		m.prune(c.Account, parent(name))
	}
	return nil
}

// hideUnused deletes a default folder that clients can see but that has never been created.
func (m *machine) hideUnused(id covey.AccountID, name string, k *retainer) error {
	if !m.isUnusedDefault(id, name) {
		return covey.Errorf(covey.NotFound, "mailbox %q of account %d", name, id)
	}
	a := m.t.account(id)
	if a == nil {
		a = &account{id: id}
	}
	a.hide(name)
	k.keepUnused(name)
	m.t.putAccount(a)
	m.touchList(id)
	return nil
}

// isUnusedDefault reports whether name is a default folder that clients can see but that has not
// been created yet.
func (m *machine) isUnusedDefault(id covey.AccountID, name string) bool {
	_, ok := defaultFolder(name)
	a := m.t.account(id)
	return ok && id != 0 && m.t.mailboxNamed(id, name) == nil && (a == nil || !slices.Contains(a.hidden, name))
}

// drop removes an empty mailbox's row.
func (m *machine) drop(mb *mailbox) {
	if a := m.t.account(mb.Account); a != nil {
		a.mailboxes--
		a.hide(mb.Name)
		m.t.putAccount(a)
	}
	m.touchList(mb.Account)
	m.touch(mb)
	m.leaveName(mb)
	m.forgetObjectID(mailboxIDRow, mb.Account, uint64(mb.ID))
	m.uidIndexes.drop(mb.ID)
	m.t.dropMailbox(mb)
}

// createPlaceholder creates a \Noselect name. It gets a new ID, so no session refers to it.
func (m *machine) createPlaceholder(id covey.AccountID, name string) {
	if a := m.t.account(id); a != nil {
		a.mailboxes++
	}
	m.meta.lastMailbox++
	m.t.putMailbox(&mailbox{Mailbox: Mailbox{
		ID: m.meta.lastMailbox, Account: id, Name: name, NoSelect: true, UIDNext: 1,
	}})
}

// prune removes childless \Noselect placeholders, starting at name and moving up the hierarchy.
func (m *machine) prune(id covey.AccountID, name string) {
	for ; name != ""; name = parent(name) {
		mb := m.t.mailboxNamed(id, name)
		if mb == nil || !mb.NoSelect || len(m.t.mailboxes(id, name)) > 0 {
			return
		}
		m.drop(mb)
	}
}

func (m *machine) rename(c *RenameMailbox) error {
	from, err := CleanName(c.From)
	if err != nil {
		return err
	}
	to, err := CleanName(c.To)
	if err != nil {
		return err
	}
	if to == Inbox || m.t.mailboxNamed(c.Account, to) != nil {
		return covey.Errorf(covey.Exists, "mailbox %q of account %d", to, c.Account)
	}
	if from == Inbox {
		return m.renameInbox(c, to)
	}
	if strings.HasPrefix(to, from+"/") || to == from {
		return covey.Errorf(covey.Denied, "mailbox %q cannot be moved into itself", from)
	}
	if m.t.mailboxNamed(c.Account, from) == nil && !m.isUnusedDefault(c.Account, from) {
		return covey.Errorf(covey.NotFound, "mailbox %q of account %d", from, c.Account)
	}
	for _, mb := range m.t.mailboxes(c.Account, from) {
		if _, err := CleanName(to + mb.Name[len(from):]); err != nil {
			return covey.Errorf(covey.Limit, "rename %q: %w", from, covey.Boundf("a child mailbox name would be too long, at most %d bytes and %d levels", MaxNameLength, MaxNameDepth))
		}
	}
	m.advanceClock(c.Time)
	m.renameTree(c.Account, from, to)
	return nil
}

// renameTree renames a mailbox and its descendants.
func (m *machine) renameTree(id covey.AccountID, from, to string) {
	mb := m.t.mailboxNamed(id, from)
	if mb == nil {
		mb = m.createWithParents(id, from, NoUse)
	}
	if parentName := parent(to); parentName != "" && m.t.mailboxNamed(id, parentName) == nil {
		m.createWithParents(id, parentName, NoUse)
	}
	a := m.t.account(id)
	if a == nil {
		return // a database error, or a broken invariant that Check will report
	}
	a.hide(from)
	if use, ok := defaultFolder(to); ok && !mb.NoSelect {
		mb.Use = use
		m.unhideAndSubscribe(a, to)
	}
	m.t.putAccount(a)
	m.touchList(id)
	for _, renamed := range append(m.t.mailboxes(id, from), mb) {
		m.leaveName(renamed)
		renamed.Name = to + renamed.Name[len(from):]
		m.t.putMailbox(renamed)
		m.touch(renamed)
		m.enterName(a, renamed)
	}
	m.renameSnoozeFolder(id, from, to)
	m.t.trimFormer(id)
	m.prune(id, parent(from))
}

// renameInbox moves the messages in INBOX to a new mailbox (RFC 9051 section 6.3.6).
func (m *machine) renameInbox(c *RenameMailbox, to string) error {
	if c.Account == 0 {
		return covey.Errorf(covey.Invalid, "missing account ID")
	}
	m.advanceClock(c.Time)
	from := m.named(c.Account, Inbox)
	if from == nil {
		from = m.createWithParents(c.Account, Inbox, NoUse)
	}
	dest := m.createWithParents(c.Account, to, NoUse)
	if from.Messages == 0 {
		return nil
	}
	m.nextModSeq(dest)
	var r Result
	moved := m.copyAll(transfer{m.span(from, []UIDRange{{1, from.UIDNext}}), from, dest, true}, &r)
	m.nextModSeq(from)
	m.recordExpunged(from, moved)
	return nil
}

func (m *machine) subscribe(c *Subscribe) error {
	name, err := CleanName(c.Name)
	if err != nil {
		return err
	}
	if c.Account == 0 {
		return covey.Errorf(covey.Invalid, "missing account ID")
	}
	if !c.On {
		m.touchList(c.Account)
		m.t.unsubscribe(c.Account, name)
		return nil
	}
	if n := len(m.t.subscriptions(c.Account)); n >= MaxSubscriptions {
		return covey.Errorf(covey.Limit, "account %d: %w", c.Account, covey.Boundf("too many subscriptions, at most %d", MaxSubscriptions))
	}
	m.touchList(c.Account)
	m.t.subscribe(c.Account, name)
	return nil
}

func (m *machine) dropAccount(id covey.AccountID) {
	for _, mb := range m.t.mailboxes(id, "") {
		m.removeAllMessages(mb, nil)
		m.drop(mb)
	}
	for _, name := range m.t.subscriptions(id) {
		m.t.unsubscribe(id, name)
	}
	m.purgeAccount(id)
	m.t.dropRecords(id, 0)
	m.filtered.set(id, false)
	m.t.dropFormer(id)
	m.t.dropAccount(id)
}
