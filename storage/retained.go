package storage

import (
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/wire"
)

// A Retention makes an Expunge or a DeleteMailbox keep what it deletes, so that Undelete can bring
// it back. The zero value keeps nothing.
//
// A message is not retained if the account still has it: that is, if there is a copy in some
// mailbox, or if it is a draft and a later message has the same Message-ID. Many clients move
// messages and save drafts that way.
type Retention struct {
	Time time.Time // when the deletion happened

	// Limit is the number of bytes that the account may retain, or 0 for no limit. Its oldest
	// entries are purged to stay within the limit. To bound the work, one command purges at most
	// MaxRetainedIDs more entries than it adds.
	Limit int64

	// Copies also retains messages that the account still has, so that a deleted mailbox comes back
	// complete. DeleteMailbox implies it.
	Copies bool
}

func (r Retention) enabled() bool { return !r.Time.IsZero() }

// A Retained is a deleted message or mailbox that can still be recovered.
type Retained struct {
	ID      uint64 // ascending within the shard, and never reused
	Account covey.AccountID
	Deleted time.Time       // in UTC and whole seconds
	Index   uint64          // for a message, the log index of the command that deleted it
	Mailbox covey.MailboxID // the mailbox that held the message, or the deleted mailbox itself

	// Folder and Use describe the mailbox that Undelete would restore to. They follow renames.
	Folder string
	Use    SpecialUse

	Message Message // without UID and ModSeq; zero for a mailbox

	// Successor is the mailbox that took the place of a deleted mailbox when it was recovered. The
	// entry then remains only to direct the rest of its messages there.
	Successor covey.MailboxID

	// Removal is zero unless an administrator removed the message. UserDeleted is set if the user had
	// deleted it before that.
	Removal     Removal
	UserDeleted bool
}

// IsFolder reports whether the entry is a mailbox rather than a message.
func (e *Retained) IsFolder() bool { return e.Message.Body == 0 }

// A RetainedTotal sums up the retained entries of an account or a shard.
type RetainedTotal struct{ Messages, Folders, Bytes int64 }

// Add adds an entry to the total.
func (t *RetainedTotal) Add(e *Retained) { t.count(e, 1) }

func (t *RetainedTotal) count(e *Retained, sign int64) {
	switch {
	case !e.IsFolder():
		t.Messages += sign
		t.Bytes += sign * e.Message.Size
	case e.Successor == 0:
		t.Folders += sign
	}
}

// Plus returns the sum of two totals.
func (t RetainedTotal) Plus(u RetainedTotal) RetainedTotal {
	return RetainedTotal{t.Messages + u.Messages, t.Folders + u.Folders, t.Bytes + u.Bytes}
}

// MaxRetainedIDs limits the entries in one Undelete or Purge.
const MaxRetainedIDs = 1000

// Undelete recovers retained entries of an account, in the given order. A message returns to its
// mailbox with a new UID and without the \Deleted flag. In INBOX it keeps its UIDL, so that POP3
// clients recognize it. A deleted mailbox is created again and subscribed to.
//
// Result.Placed has one element for each ID that was processed. It is zero if there is no such
// entry, has no UID for a mailbox, and has Repeat set if the mailbox already had the message. The
// command stops at the first entry that cannot be recovered, and fails if that is the first ID.
type Undelete struct {
	Account      covey.AccountID
	IDs          []uint64
	Time         time.Time
	Quota        int64  // as in Append
	MaxMailboxes uint32 // as CreateMailbox.Most

	// KeepIdentical also recovers a message that only resembles one in its mailbox, so that two
	// identical messages stay two. It requires directory.LevelOwners.
	KeepIdentical bool

	// ToInbox puts the messages in INBOX instead of their own mailboxes, and skips the entries of
	// mailboxes. It implies KeepIdentical, and requires directory.LevelPeople.
	ToInbox bool
}

func (c Undelete) account() covey.AccountID          { return c.Account }
func (c Undelete) appendTo(b []byte) []byte          { return c.encode(b) }
func (c Undelete) apply(m *machine, r *Result) error { return m.undelete(&c, c.recovers, r) }

// recovers reports whether the command applies to an entry of its account.
func (c Undelete) recovers(e *Retained) bool {
	return e.Successor == 0 && !e.IsObject() && !e.IsRemoved() && !(c.ToInbox && e.IsFolder())
}

func (c Undelete) version() byte {
	switch {
	case c.ToInbox:
		return version14
	case c.KeepIdentical:
		return version13
	}
	return version9
}

// Purge permanently deletes retained entries of any accounts. Unknown IDs are ignored.
type Purge struct{ IDs []uint64 }

func (Purge) account() covey.AccountID            { return 0 }
func (Purge) version() byte                       { return version9 }
func (c Purge) appendTo(b []byte) []byte          { return wire.AppendUints(append(b, typePurge), c.IDs) }
func (c Purge) apply(m *machine, _ *Result) error { return m.purge(&c) }

// retainedTables is the part of tables that stores retained entries. The caller maintains the
// reference counts of bodies and the totals. Folder and Use are stored only for a mailbox.
type retainedTables interface {
	// putRetained stores a new or changed entry. retained and retainedMailbox return an entry, or
	// nil.
	putRetained(*Retained)
	dropRetained(id uint64)
	retained(id uint64) *Retained
	retainedMailbox(covey.MailboxID) *Retained

	// retainedOf returns a page of an account's entries, as selected by q. oldestRetained returns
	// the shard's first entries in order of time and ID.
	retainedOf(q RetainedQuery) []Retained
	oldestRetained(limit int) []Retained

	// retainedTotal returns the totals of an account or of its removedKey, or of the shard for account 0.
	// retainingAccounts returns a page of the accounts whose totals are not zero.
	retainedTotal(covey.AccountID) retainedCounts
	putRetainedTotal(covey.AccountID, retainedCounts)
	retainingAccounts(after covey.AccountID, limit int) []covey.AccountID

	// hasCopy reports whether an account has a message with the same body and conversation as the
	// given one. If the mailbox is not 0, only that mailbox counts.
	hasCopy(covey.AccountID, covey.MailboxID, *Message) bool

	// lookalike returns the lowest body ID above the given one that belongs to a message in the
	// mailbox with the same conversation, size and date as the given message, or 0.
	lookalike(in covey.MailboxID, m *Message, after covey.BodyID) covey.BodyID
}

// retainedCounts is a row of totals.
type retainedCounts struct {
	RetainedTotal
	lastID uint64 // the most recently assigned Retained.ID; only in the shard's row
}

// A retainer adds and removes the retained entries of one account during a command. It buffers the
// totals until finish is called.
type retainer struct {
	m       *machine
	account covey.AccountID
	policy  Retention
	removal Removal // marks the messages that are kept
	own     retainedCounts
	shard   retainedCounts
	added   int
	changed bool
}

func (m *machine) newRetainer(a covey.AccountID, policy Retention) *retainer {
	return &retainer{m: m, account: a, policy: policy, own: m.t.retainedTotal(a), shard: m.t.retainedTotal(0)}
}

// retainerFor returns the retainer for a deletion, or nil if it retains nothing.
func (m *machine) retainerFor(a covey.AccountID, policy Retention) *retainer {
	if !policy.enabled() {
		return nil
	}
	return m.newRetainer(a, policy)
}

func (k *retainer) count(e *Retained, sign int64) {
	if e.IsRemoved() { // not buffered, so that other commands need not read this row
		removed := k.m.t.retainedTotal(e.key())
		removed.count(e, sign)
		k.m.t.putRetainedTotal(e.key(), removed)
	} else {
		k.own.count(e, sign)
	}
	k.shard.count(e, sign)
	k.changed = true
}

func (k *retainer) add(e *Retained) {
	k.shard.lastID++
	k.added++
	e.ID, e.Account, e.Deleted = k.shard.lastID, k.account, k.policy.Time
	k.count(e, 1)
	k.m.t.putRetained(e)
}

// keepMessage retains a message that has just been removed from mb. If it returns true, the entry
// has taken over the message's body reference. A nil retainer keeps nothing.
func (k *retainer) keepMessage(mb *mailbox, msg *Message) bool {
	switch {
	case k == nil, k.policy.Limit > 0 && msg.Size > k.policy.Limit:
		return false
	case !k.policy.Copies && (k.m.t.hasCopy(k.account, 0, msg) || k.m.isReplacedDraft(mb, msg)):
		return false
	}
	e := Retained{Index: k.m.entry.Index, Mailbox: mb.ID, Removal: k.removal, Message: Message{
		Flags: msg.Flags, Date: msg.Date, Size: msg.Size, Prefix: msg.Prefix, Body: msg.Body, Conversation: msg.Conversation, Origin: msg.Origin,
	}}
	if mb.Name == Inbox { // the only mailbox that POP3 shows
		e.Message.UIDL = msg.UIDL
	}
	if !e.IsRemoved() {
		e.Message.Flags.System &^= covey.Deleted
	}
	k.add(&e)
	return true
}

// keepMailbox retains a mailbox that is being deleted. A nil retainer keeps nothing.
func (k *retainer) keepMailbox(mb *Mailbox) {
	if k != nil && !mb.NoSelect {
		k.add(&Retained{Mailbox: mb.ID, Folder: mb.Name, Use: mb.Use})
	}
}

// keepUnused retains a default folder that is being deleted before it was ever created.
func (k *retainer) keepUnused(name string) {
	if k != nil {
		use, _ := defaultFolder(name)
		k.m.meta.lastMailbox++
		k.keepMailbox(&Mailbox{ID: k.m.meta.lastMailbox, Name: name, Use: use})
	}
}

// remove deletes an entry. The caller must release or reuse its body reference.
func (k *retainer) remove(e *Retained) {
	k.count(e, -1)
	k.m.t.dropRetained(e.ID)
	k.m.retainedChanged(e)
	k.m.changed++
}

func (k *retainer) purge(e *Retained) {
	if k.remove(e); !e.IsFolder() {
		k.m.releaseBody(e.Account, e.Message.Body)
	}
}

// finish enforces the limit and stores the totals. It does nothing for a nil retainer.
func (k *retainer) finish() {
	if k == nil || !k.changed {
		return
	}
	for n := k.added + MaxRetainedIDs; n > 0 && k.policy.Limit > 0 && k.own.Bytes > k.policy.Limit; n-- {
		oldest := k.m.t.retainedOf(RetainedQuery{Account: k.account, Limit: 1})
		if len(oldest) == 0 {
			break // a database error, or a broken invariant that Check will report
		}
		k.purge(&oldest[0])
	}
	k.m.t.putRetainedTotal(k.account, k.own)
	k.m.t.putRetainedTotal(0, k.shard)
}

// maxDraftSearch limits how many of a conversation's newest messages are searched for a later
// version of a draft.
const maxDraftSearch = 16

// isReplacedDraft reports whether msg is a draft that has been saved again or sent. The mailbox is
// the one it was in.
func (m *machine) isReplacedDraft(mb *mailbox, msg *Message) bool {
	if msg.Conversation == 0 || msg.Flags.System&covey.Draft == 0 && mb.Use != Drafts {
		return false
	}
	id := m.messageID(msg.Body)
	return id != 0 && slices.ContainsFunc(m.t.members(msg.Conversation, maxDraftSearch), func(member Member) bool {
		in := m.t.mailbox(member.Mailbox)
		if in == nil {
			return false
		}
		other := m.span(in, []UIDRange{{member.UID, member.UID}}).withoutPrefixes().first(m.t)
		return other != nil && other.Body > msg.Body && m.messageID(other.Body) == id
	})
}

func checkRetainedIDs(ids []uint64) error {
	if len(ids) > MaxRetainedIDs {
		return covey.Errorf(covey.Invalid, "too many retained entries: %d, limit %d", len(ids), MaxRetainedIDs)
	}
	return nil
}

func (m *machine) purge(c *Purge) error {
	if err := checkRetainedIDs(c.IDs); err != nil {
		return err
	}
	var k *retainer
	for _, id := range c.IDs {
		e := m.t.retained(id)
		if e == nil {
			continue
		}
		if k == nil || k.account != e.Account {
			k.finish()
			k = m.newRetainer(e.Account, Retention{})
		}
		k.purge(e)
	}
	k.finish()
	return nil
}

// purgeAccount deletes all retained entries of an account.
func (m *machine) purgeAccount(a covey.AccountID) {
	k := m.newRetainer(a, Retention{})
	defer k.finish()
	for {
		list := retainedAndRemoved(m.t, a, 0, pagesize.Of(batchRows))
		if len(list) == 0 {
			return
		}
		for i := range list {
			k.purge(&list[i])
		}
	}
}
