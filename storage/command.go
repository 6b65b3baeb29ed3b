package storage

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// A Command changes one shard. Its effect depends only on the shard's state and the command, so all
// replicas that apply the same commands reach the same state. Any other input, such as the time or
// a quota, is passed in the command's fields.
//
// Mailbox names are UTF-8, with '/' as the hierarchy separator and INBOX in upper case. Encode
// produces the form that is replicated and logged, and Decode parses it.
type Command interface {
	// account returns the one account that the command changes, or 0. The command is rejected if
	// that account has moved. A Deliver checks each of its recipients itself.
	account() covey.AccountID
	// version returns the lowest format version that can represent the command, without the fields
	// that AppendEncoded puts in prefixes.
	version() byte
	// appendTo appends the command's type and fields.
	appendTo(b []byte) []byte
	// apply carries out the command. Its error becomes r.Err.
	apply(m *machine, r *Result) error
}

// ChunkSize is the maximum number of body bytes in one command. A larger body is sent as Chunk
// commands before the command that refers to it.
const ChunkSize = 256 << 10

// A Body holds the content of one message, either inline or as a reference to previously sent
// Chunks.
type Body struct {
	Inline []byte // used if Chunks is 0; the last field of the encoded command
	Upload covey.DeliveryID
	Chunks uint32 // refers to Chunk commands 0 to Chunks-1 of Upload
	Size   int64  // total length in bytes
	Sum    uint32 // CRC32C of Inline; computed by Encode, set by Decode
}

// Chunk uploads part N of a body that a later Deliver or Append refers to. A duplicate chunk is
// ignored. An upload is discarded when it has received no chunk for an hour, as measured by the
// shard's clock.
type Chunk struct {
	Upload covey.DeliveryID
	N      uint32
	Time   time.Time
	Sum    uint32 // CRC32C of Data; computed by Encode, set by Decode
	Data   []byte // at most ChunkSize bytes; the last field of the encoded command
}

func (Chunk) account() covey.AccountID            { return 0 }
func (Chunk) version() byte                       { return version1 }
func (c Chunk) apply(m *machine, _ *Result) error { return m.chunk(&c) }

func (c Chunk) appendTo(b []byte) []byte {
	b = appendDelivery(append(b, typeChunk), c.Upload)
	b = appendTime(wire.AppendUint(b, uint64(c.N)), c.Time)
	return appendChecksummed(b, c.Data)
}

// Abort discards the chunks of an upload.
type Abort struct {
	Upload covey.DeliveryID
}

func (Abort) account() covey.AccountID   { return 0 }
func (Abort) version() byte              { return version1 }
func (c Abort) appendTo(b []byte) []byte { return appendDelivery(append(b, typeAbort), c.Upload) }

func (c Abort) apply(m *machine, _ *Result) error {
	m.dropUpload(c.Upload)
	return nil
}

// Deliver stores one message in the mailboxes of one or more accounts in the shard. It does not
// enforce quotas.
//
// A delivery is unconfirmed until the shard learns that the sender received the 250 reply. A sender
// that gets no reply sends the message again, and such a resend must not be stored twice:
//
//   - A Deliver with the ID of an unconfirmed delivery returns the original result.
//   - A Deliver with the same Hash and mailbox as an unconfirmed delivery from the last five days
//     (by the shard's clock) is a resend. The recipient gets no second copy, and Result.Placed
//     identifies the existing copy.
//
// However, the sender of an unconfirmed delivery may still be connected and may send an identical
// message on purpose. Only the node that accepted the message can tell the two cases apart. If
// AskAboutResends is set and a matching unconfirmed delivery is in neither NotResendOf nor
// ResendOf, the shard stores nothing and lists that delivery in Result.Undecided. The node then
// adds the delivery to one of the two lists and submits the command again.
//
// A message that was queued in another shard may arrive here after the sender's resend has been
// stored, confirmed and forgotten. MatchConfirmed still detects the duplicate, provided that the
// resend is among the most recently confirmed deliveries and did not arrive before Deliver.Time.
//
// Likewise, a node may stall for so long that the sender gives up and resends through another node.
// With Abandoned, recipients who have received the message in that period get no second copy.
//
// A message may also have recipients outside this shard. The Outgoing field lists those on remote
// servers. The Rest field lists those in other shards, which are queued as if by an Enqueue. For
// duplicate detection, all remote recipients together count as one additional mailbox.
type Deliver struct {
	ID                covey.DeliveryID
	Time              time.Time          // when the node accepted the message; becomes the IMAP internal date
	Hash              [16]byte           // hash of the reverse-path and raw DATA; zero disables resend detection
	Recipients        []Recipient        // at least one, unless Outgoing or Rest is set
	Confirmed         []covey.DeliveryID // other deliveries whose 250 reply reached the sender; the shard forgets them
	RememberConfirmed bool               // keep a record of the Confirmed deliveries, for a later MatchConfirmed
	MatchConfirmed    bool               // also look for a duplicate among confirmed deliveries
	AskAboutResends   bool               // store nothing if it is unclear whether this is a resend
	NotResendOf       []covey.DeliveryID // with AskAboutResends: deliveries that this is not a resend of
	ResendOf          []covey.DeliveryID // with AskAboutResends: deliveries that this may be a resend of
	Outgoing          *Outgoing          // remote recipients; nil if there are none
	Journal           []Addressee        // journal entries; stored unless the message is a resend to all recipients
	Rest              []Rest             // recipients in other shards
	Sender            string             // reverse-path, for Outgoing and Rest; empty for <>
	Reports           []Report           // if the message is a DSN, the recipients it reports on
	Filed             []Filed            // results of the recipients' filters, in recipient order; may be nil
	LimitPerKind      bool               // as in ChangeRecords; applies to records created by Filed and a Draft
	AnyMailbox        bool               // a resend also matches a copy in another mailbox of the account
	Abandoned         Period             // if not zero, the sender has disconnected and may have resent in this period
	Fields            []byte             // as in Enqueue, for Rest
	Heading           []byte             // threading data from message.Heading.Encode; nil if unknown
	Summary           []byte             // summary of the message, excluding Recipient.Prefix; opaque to this package
	Body              Body
}

func (Deliver) account() covey.AccountID { return 0 }

func (c Deliver) version() byte {
	switch f := c.flags(); {
	case len(c.Filed) > 0:
		return version7
	case c.Outgoing != nil && c.Outgoing.Draft != nil:
		return version6
	case f&flagHeading != 0:
		return version4
	case f&flagsV3 != 0:
		return version3
	case f != 0:
		return version2
	}
	return version1
}

func (c Deliver) appendTo(b []byte) []byte {
	if len(c.Filed) > 0 {
		return c.encodeFiled(append(b, typeFiled))
	}
	if b = append(b, typeDeliver); c.Outgoing != nil && c.Outgoing.Draft != nil {
		b = appendDraft(b, c.Outgoing.Draft)
	}
	if c.flags() != 0 {
		b = append(b, c.flags())
	}
	return c.encode(b)
}

func (c Deliver) apply(m *machine, r *Result) error {
	err := m.deliver(&c, r)
	r.Redirected = m.isRedirected(c.ID)
	return err
}

// Confirm records that the senders of the given deliveries received their 250 replies, so the shard
// can forget those deliveries. It has the same effect as Deliver.Confirmed, and is used when there
// is no Deliver to carry the confirmations. Unknown IDs are ignored.
type Confirm struct {
	IDs      []covey.DeliveryID
	Remember bool // see Deliver.RememberConfirmed
}

func (Confirm) account() covey.AccountID   { return 0 }
func (c Confirm) appendTo(b []byte) []byte { return AppendDeliveryIDs(append(b, typeConfirm), c.IDs) }

func (c Confirm) version() byte {
	if c.Remember {
		return version2
	}
	return version1
}

func (c Confirm) apply(m *machine, _ *Result) error {
	m.confirm(c.IDs, c.Remember)
	return nil
}

// A Recipient is one destination of a Deliver.
type Recipient struct {
	Account covey.AccountID
	Mailbox string // a missing default folder is created; any other missing mailbox falls back to INBOX
	Prefix  []byte // header lines to add at the top of this recipient's copy; at most 1,024 bytes
}

// Append adds one message to one mailbox (IMAP APPEND).
type Append struct {
	Account covey.AccountID
	Mailbox string // must exist or be a default folder, otherwise NotFound
	Time    time.Time
	Date    time.Time // IMAP internal date
	Flags   covey.Flags
	Quota   int64  // account quota in bytes, or 0 for no limit; OverQuota if exceeded
	Heading []byte // as in Deliver
	Summary []byte
	Body    Body
}

func (c Append) account() covey.AccountID          { return c.Account }
func (c Append) appendTo(b []byte) []byte          { return c.encode(append(b, typeAppend)) }
func (c Append) apply(m *machine, r *Result) error { return m.append(&c, r) }

func (c Append) version() byte {
	if len(c.Heading) > 0 {
		return version4
	}
	return version1
}

// A FlagOp specifies how StoreFlags applies its flags. The values are persisted.
type FlagOp uint8

const (
	SetFlags FlagOp = iota
	AddFlags
	RemoveFlags
)

// StoreFlags changes the flags of the messages in UIDs. Nonexistent UIDs are ignored.
type StoreFlags struct {
	Account        covey.AccountID
	Mailbox        covey.MailboxID
	UIDs           []UIDRange
	Op             FlagOp
	Flags          covey.Flags
	UnchangedSince covey.ModSeq // if Conditional, messages with a higher ModSeq are skipped and listed in Result.Conflicts
	Conditional    bool
}

func (c StoreFlags) account() covey.AccountID          { return c.Account }
func (StoreFlags) version() byte                       { return version1 }
func (c StoreFlags) appendTo(b []byte) []byte          { return c.encode(append(b, typeStoreFlags)) }
func (c StoreFlags) apply(m *machine, r *Result) error { return m.storeFlags(&c, r) }

// Expunge removes the messages in UIDs. If OnlyDeleted is set, it removes only those that have the
// \Deleted flag. Nonexistent UIDs are ignored.
type Expunge struct {
	Account     covey.AccountID
	Mailbox     covey.MailboxID
	UIDs        []UIDRange
	OnlyDeleted bool
	Retain      Retention
}

func (c Expunge) account() covey.AccountID { return c.Account }
func (Expunge) version() byte              { return version1 }

func (c Expunge) apply(m *machine, r *Result) error {
	return m.expunge(&c, m.retainerFor(c.Account, c.Retain), r)
}

func (c Expunge) appendTo(b []byte) []byte {
	b = appendTarget(append(b, typeExpunge), c.Account, c.Mailbox, c.UIDs)
	return wire.AppendBool(b, c.OnlyDeleted)
}

// Copy atomically copies messages to a mailbox of the same account. If Move is set, the same
// command also removes them from the source mailbox.
type Copy struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
	UIDs    []UIDRange
	To      string // destination; must exist or be a default folder, otherwise NotFound
	Time    time.Time
	Quota   int64 // as in Append; ignored for a move
	Move    bool
}

func (c Copy) account() covey.AccountID          { return c.Account }
func (Copy) version() byte                       { return version1 }
func (c Copy) appendTo(b []byte) []byte          { return c.encode(append(b, typeCopy)) }
func (c Copy) apply(m *machine, r *Result) error { return m.copy(&c, r) }

// CreateMailbox creates a mailbox and any missing ancestors. It fails with Exists if the mailbox
// exists, unless IfMissing is set. A default folder always gets its standard special use.
type CreateMailbox struct {
	Account   covey.AccountID
	Name      string
	Use       SpecialUse
	Time      time.Time
	IfMissing bool
	Most      uint32 // maximum mailboxes in the account, or 0 for no limit; exceeding it fails with Limit
}

func (c CreateMailbox) account() covey.AccountID          { return c.Account }
func (CreateMailbox) version() byte                       { return version1 }
func (c CreateMailbox) appendTo(b []byte) []byte          { return c.encode(append(b, typeCreateMailbox)) }
func (c CreateMailbox) apply(m *machine, r *Result) error { return m.create(&c, r) }

// DeleteMailbox deletes a mailbox and its messages. Deleting INBOX fails with Denied. If the
// mailbox has children, its name remains as a \Noselect placeholder with a new ID. The placeholder
// is removed together with its last child, and deleting it earlier fails with Denied. A deleted
// default folder stays hidden until it is created again.
type DeleteMailbox struct {
	Account covey.AccountID
	Name    string
	Retain  Retention
}

func (c DeleteMailbox) account() covey.AccountID          { return c.Account }
func (DeleteMailbox) version() byte                       { return version1 }
func (c DeleteMailbox) apply(m *machine, _ *Result) error { return m.delete(&c) }

func (c DeleteMailbox) appendTo(b []byte) []byte {
	b = wire.AppendUint(append(b, typeDeleteMailbox), uint64(c.Account))
	return wire.AppendBytes(b, c.Name)
}

// RenameMailbox renames a mailbox and its descendants (RFC 9051 section 6.3.6), preserving their
// IDs, UIDVALIDITY and messages. Renaming INBOX moves its messages to a new mailbox instead.
// Subscriptions stay with the old names. An unused default folder can be renamed, and its old name
// then stays hidden until it is created again.
//
// The command fails with Denied if the new name is a descendant of the old one, with Exists if the
// new name is in use, and with Limit if a descendant's name would become too long.
type RenameMailbox struct {
	Account  covey.AccountID
	From, To string
	Time     time.Time
}

func (c RenameMailbox) account() covey.AccountID          { return c.Account }
func (RenameMailbox) version() byte                       { return version1 }
func (c RenameMailbox) apply(m *machine, _ *Result) error { return m.rename(&c) }

func (c RenameMailbox) appendTo(b []byte) []byte {
	b = wire.AppendUint(append(b, typeRenameMailbox), uint64(c.Account))
	b = wire.AppendBytes(wire.AppendBytes(b, c.From), c.To)
	return appendTime(b, c.Time)
}

// Subscribe subscribes to or unsubscribes from a mailbox name. The mailbox need not exist. The
// command fails with Limit if the account would exceed MaxSubscriptions.
type Subscribe struct {
	Account covey.AccountID
	Name    string
	On      bool
}

func (c Subscribe) account() covey.AccountID          { return c.Account }
func (Subscribe) version() byte                       { return version1 }
func (c Subscribe) apply(m *machine, _ *Result) error { return m.subscribe(&c) }

func (c Subscribe) appendTo(b []byte) []byte {
	b = wire.AppendUint(append(b, typeSubscribe), uint64(c.Account))
	return wire.AppendBool(wire.AppendBytes(b, c.Name), c.On)
}

// DropAccount deletes all data of an account, including what it retains. It succeeds even if the
// account has no data.
type DropAccount struct {
	Account covey.AccountID
}

func (c DropAccount) account() covey.AccountID { return c.Account }
func (DropAccount) version() byte              { return version1 }

func (c DropAccount) appendTo(b []byte) []byte {
	return wire.AppendUint(append(b, typeDropAccount), uint64(c.Account))
}

func (c DropAccount) apply(m *machine, _ *Result) error {
	m.cancelLeaving(c.Account)
	m.dropAccount(c.Account)
	return nil
}

// Per-command limits. A command that exceeds one fails with covey.Invalid.
const (
	MaxDescribed = 256  // Describe.Bodies
	MaxRecent    = 1000 // SaveRecent.Boxes
)

// Describe adds threading data (a "heading") to messages that were stored without it, and assigns
// those messages to conversations, oldest first. It covers all bodies with IDs up to the Upto
// field. If such a body has no heading and is not listed in the command, it never gets one, and it
// starts a new conversation.
type Describe struct {
	Upto   covey.BodyID // last body covered; the range may include at most MaxDescribed bodies without a heading
	Bodies []Described
}

func (Describe) account() covey.AccountID            { return 0 }
func (Describe) version() byte                       { return version4 }
func (c Describe) appendTo(b []byte) []byte          { return c.encode(append(b, typeDescribe)) }
func (c Describe) apply(m *machine, _ *Result) error { return m.describe(&c) }

// A Described pairs a body with its heading.
type Described struct {
	Body    covey.BodyID
	Heading []byte // as in Deliver
}

// SaveRecent records which messages have been reported to a session as \Recent (RFC 3501 section
// 2.3.2). It changes no MODSEQ and triggers no notification. Entries that are out of date or refer
// to a nonexistent mailbox are ignored.
type SaveRecent struct{ Boxes []RecentBox }

func (SaveRecent) account() covey.AccountID            { return 0 }
func (SaveRecent) version() byte                       { return version4 }
func (c SaveRecent) appendTo(b []byte) []byte          { return c.encode(append(b, typeSaveRecent)) }
func (c SaveRecent) apply(m *machine, _ *Result) error { return m.saveRecent(&c) }

// A RecentBox is the \Recent state of a mailbox: messages with UIDs below the Recent field have
// lost the flag.
type RecentBox struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
	Recent  covey.UID
}

// A Result is the outcome of a command.
type Result struct {
	Err       error              // has a covey.Kind; if not nil, nothing changed
	Undecided []covey.DeliveryID // Deliver: up to MaxUndecided earlier deliveries that this one may duplicate; if set, nothing changed
	Placed    []Placed           // Deliver: one per recipient (see Actions), one per Forward.Tracked, then one for Outgoing; Append: one; Copy: one per message, by source UID
	UIDs      []UIDRange         // StoreFlags: messages that now have the requested flags; Expunge, Copy with Move: removed messages
	Conflicts []UIDRange         // StoreFlags: messages skipped because of UnchangedSince
	Outgoing  []Selection        // Attempt: recipients claimed; Outcome, ChangeOutgoing: recipients changed
	Mailbox   Mailbox            // CreateMailbox: the mailbox; Append, Copy: the destination
	ModSeq    covey.ModSeq       // new ModSeq of the changed mailbox (the source, for a move); 0 for Deliver or if nothing changed
	Body      covey.BodyID       // Import: the body of the message
	Renewed   Renewed            // RenewValidity
	More      bool               // MoveStep, MoveRows: the command must be repeated

	// Redirected, for Deliver and MoveAwait, is set while the message is in the shard's queue for a
	// recipient that is moving or has moved.
	Redirected bool

	// Overtaken is set if a recipient got no copy because of Deliver.Abandoned.
	Overtaken bool
}

// Placed identifies where a message was stored.
type Placed struct {
	Mailbox     covey.MailboxID // 0 for the outbound queue
	UIDValidity uint32
	Source      covey.UID // Copy: the UID in the source mailbox
	UID         covey.UID
	Repeat      bool   // the message is a resend and had already been stored
	Outgoing    uint64 // number of the outbound message, if Mailbox is 0
}

// PayloadSize returns the size of the message data and summary in a command, or 0 if it has
// neither. These make up nearly all of the encoded command.
func PayloadSize(cmd Command) int {
	switch c := cmd.(type) {
	case Chunk:
		return len(c.Data)
	case Deliver:
		return len(c.Body.Inline) + len(c.Summary)
	case Append:
		return len(c.Body.Inline) + len(c.Summary)
	case MoveBody:
		return len(c.Body.Inline) + len(c.Summary)
	case WriteObjects:
		return len(c.Body.Inline) + len(c.Summary)
	case MoveRows:
		return len(c.Rows)
	case Import:
		return len(c.Body.Inline) + len(c.Summary)
	}
	return 0
}
