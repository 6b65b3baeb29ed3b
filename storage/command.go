package storage

import (
	"time"

	"github.com/covey-mail/covey"
)

// A Command changes one shard. Its effect depends on the shard's state and the
// command alone, so that every replica that applies the same commands holds the
// same state; whatever else matters (the time, a quota) comes in its fields.
//
// Names of mailboxes are UTF-8, with '/' between levels; INBOX is that word in
// upper case. Encode gives the form that travels and is logged; Decode reads it.
type Command interface {
	command() // closes the set
}

// ChunkSize is the most body bytes that one command carries. A larger body
// travels as Chunks ahead of the command that refers to them.
const ChunkSize = 256 << 10

// A Body is the bytes of one message, in the command itself or in Chunks that were sent
// before it.
type Body struct {
	Inline []byte // if Chunks is 0; the last field of the encoded command
	Upload covey.DeliveryID
	Chunks uint32 // Chunk commands 0 … Chunks-1 of Upload
	Size   int64  // total length in bytes
	Sum    uint32 // CRC32C of Inline: carried by the encoding, made by Encode
}

// Chunk brings part N of an upload that a Deliver or Append will refer to. A chunk that
// is there already stays as it is. An upload is dropped when no chunk of it has arrived
// for an hour of command time.
type Chunk struct {
	Upload covey.DeliveryID
	N      uint32
	Time   time.Time
	Sum    uint32 // CRC32C of Data: carried by the encoding, made by Encode
	Data   []byte // at most ChunkSize; last field of the encoding
}

// Abort drops the chunks of an upload.
type Abort struct {
	Upload covey.DeliveryID
}

// Deliver puts one message into mailboxes of several accounts of the shard. It
// never fails for quota.
//
// A delivery is unconfirmed until the shard learns that the positive reply reached the
// sender. A sender without a reply sends the message again, and such a resend must not
// be stored twice:
//
//   - A Deliver with the ID of an unconfirmed delivery returns the first result again.
//   - A Deliver with the Hash of an unconfirmed delivery to the same mailbox, in the last
//     five days of command time, is a resend. The recipient gets no second copy, and
//     Result.Placed says where the first one is.
//
// But the sender of an unconfirmed delivery may also be connected still, and send the
// same bytes a second time on purpose. The shard cannot know; the node that took the
// message can find out. So with AskAboutResends the shard decides nothing by itself: if
// there is an unconfirmed delivery that is neither in NotResendOf nor in ResendOf,
// nothing is stored and Result.Undecided lists it. The node finds out and tries again.
//
// A message from a queue may be late: its sender may have sent it again meanwhile, and
// that delivery may be confirmed and forgotten. MatchConfirmed finds it all the same, if
// it came since Time and is among the latest that the shard remembers.
//
// A message may have recipients elsewhere too: Outgoing are those on other servers, Rest
// those in other shards, who are put into the queue as by an Enqueue. Other servers count as
// one more mailbox: a resend to the same Addressees is recognised there.
type Deliver struct {
	ID                covey.DeliveryID
	Time              time.Time          // by the clock of the node that took the message; becomes the internal date
	Hash              [16]byte           // of reverse-path and raw DATA; zero: never taken for a resend
	Recipients        []Recipient        // at least one, unless there is Outgoing or Rest
	Confirmed         []covey.DeliveryID // other deliveries whose positive reply reached the sender: the shard forgets them
	RememberConfirmed bool               // remember the places of Confirmed, for MatchConfirmed
	MatchConfirmed    bool               // compare with confirmed deliveries too
	AskAboutResends   bool               // store nothing if it is not known whether this is a resend
	NotResendOf       []covey.DeliveryID // with AskAboutResends: deliveries that this is no resend of
	ResendOf          []covey.DeliveryID // with AskAboutResends: deliveries that this may be a resend of
	Outgoing          *Outgoing          // nil: none is on another server
	Rest              []Rest             // recipients in other shards
	Sender            string             // reverse-path, for Outgoing and Rest; empty for <>
	Reports           []Report           // the recipients that this message reports on, if it is a report
	Filed             []Filed            // what the filters of recipients add, in their order; nil: nothing
	LimitPerKind      bool               // as in ChangeRecords, for the records that Filed and a Draft create
	Heading           []byte             // of the message, as message.Heading.Encode makes it; nil: not known
	Summary           []byte             // of the message without prefixes; opaque here
	Body              Body
}

// Confirm says that the positive replies of deliveries reached their senders. The shard
// forgets these deliveries. It does what Deliver.Confirmed does, for a shard that gets no
// Deliver at the moment. Unknown ids are ignored.
type Confirm struct {
	IDs      []covey.DeliveryID
	Remember bool // as Deliver.RememberConfirmed
}

// A Recipient is one destination of a Deliver.
type Recipient struct {
	Account covey.AccountID
	Mailbox string // created if it is one of the default folders or INBOX, else INBOX is taken instead
	Prefix  []byte // header lines that this recipient's copy starts with; at most 1,024 octets
}

// Append puts one message into one mailbox (IMAP APPEND).
type Append struct {
	Account covey.AccountID
	Mailbox string // NotFound if it does not exist and is no default folder
	Time    time.Time
	Date    time.Time // internal date
	Flags   covey.Flags
	Quota   int64  // bytes the account may hold, 0 for no limit; beyond: OverQuota
	Heading []byte // as in Deliver
	Summary []byte
	Body    Body
}

// A FlagOp says what StoreFlags does with its flags. The numbers are stored.
type FlagOp uint8

const (
	SetFlags FlagOp = iota
	AddFlags
	RemoveFlags
)

// StoreFlags changes the flags of those messages of UIDs that exist.
type StoreFlags struct {
	Account        covey.AccountID
	Mailbox        covey.MailboxID
	UIDs           []UIDRange
	Op             FlagOp
	Flags          covey.Flags
	UnchangedSince covey.ModSeq // if Conditional: messages with a higher ModSeq are left, and listed in Result.Conflicts
	Conditional    bool
}

// Expunge removes those messages of UIDs that exist and, if OnlyDeleted, carry
// \Deleted.
type Expunge struct {
	Account     covey.AccountID
	Mailbox     covey.MailboxID
	UIDs        []UIDRange
	OnlyDeleted bool
}

// Copy copies messages to a mailbox of the same account, all or none; with Move
// they leave their mailbox in the same command.
type Copy struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
	UIDs    []UIDRange
	To      string // NotFound if it does not exist and is no default folder
	Time    time.Time
	Quota   int64 // as in Append; not looked at by a move
	Move    bool
}

// CreateMailbox makes a mailbox and the levels above it. Exists if it is there;
// with IfMissing that is a success. A default folder is made with its use.
type CreateMailbox struct {
	Account   covey.AccountID
	Name      string
	Use       SpecialUse
	Time      time.Time
	IfMissing bool
	Most      uint32 // the account may hold this many mailboxes, 0 for no limit; beyond: Limit
}

// DeleteMailbox removes a mailbox and its messages. INBOX: Denied. If the mailbox has
// children, its name stays, under another id, as one that cannot be selected. Deleting
// such a name while it has children is Denied; it goes with the last of them. A deleted
// default folder is not shown again until it is created.
type DeleteMailbox struct {
	Account covey.AccountID
	Name    string
}

// RenameMailbox renames a mailbox and all below it (RFC 9051 section 6.3.6);
// they keep their ids, UIDVALIDITY and messages. From INBOX it moves the messages
// into a new mailbox instead. To below From: Denied; To there already: Exists;
// a name below it that would be too long: Limit. A default folder never used can
// be renamed, and its old name is not shown again until it is created.
// Subscriptions stay with the names.
type RenameMailbox struct {
	Account  covey.AccountID
	From, To string
	Time     time.Time
}

// Subscribe sets or clears a name's subscription; the name need not exist. More
// than MaxSubscriptions: Limit.
type Subscribe struct {
	Account covey.AccountID
	Name    string
	On      bool
}

// DropAccount removes all that an account holds. Dropping nothing is a success.
type DropAccount struct {
	Account covey.AccountID
}

func (Chunk) command()         {}
func (Abort) command()         {}
func (Confirm) command()       {}
func (Deliver) command()       {}
func (Append) command()        {}
func (StoreFlags) command()    {}
func (Expunge) command()       {}
func (Copy) command()          {}
func (CreateMailbox) command() {}
func (DeleteMailbox) command() {}
func (RenameMailbox) command() {}
func (Subscribe) command()     {}
func (DropAccount) command()   {}
func (Enqueue) command()       {}
func (Dequeue) command()       {}
func (Describe) command()      {}
func (SaveRecent) command()    {}

// Most that one command may carry; more is covey.Invalid.
const (
	MaxDescribed = 256  // Describe.Bodies
	MaxRecent    = 1000 // SaveRecent.Boxes
)

// Describe brings the headings of messages that came without, and gives these messages
// their conversations, the oldest first. Undescribed bodies up to Upto that it does not
// name are passed over: they keep no heading, and their messages get conversations of
// their own.
type Describe struct {
	Upto   covey.BodyID // all up to here are described then; it passes at most MaxDescribed
	Bodies []Described
}

// A Described is the heading of a body.
type Described struct {
	Body    covey.BodyID
	Heading []byte // as in Deliver
}

// SaveRecent notes which messages were shown to a session as recent (RFC 3501 section
// 2.3.2). It changes no MODSEQ, and nobody is told. What is there already, or for a
// mailbox that is not there, is passed over.
type SaveRecent struct{ Boxes []RecentBox }

// A RecentBox says that the messages of a mailbox below Recent are recent no more.
type RecentBox struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
	Recent  covey.UID
}

// A Result is the outcome of a command.
type Result struct {
	Err       error              // carries a covey.Kind; if not nil, nothing changed
	Undecided []covey.DeliveryID // Deliver: it may be a resend of these, and nothing was done; at most MaxUndecided
	Placed    []Placed           // Deliver: one per recipient in order, and then one for Outgoing; Append: one; Copy: one per message, in order of source UID
	UIDs      []UIDRange         // StoreFlags: those changed or already so; Expunge, Copy with Move: those gone
	Conflicts []UIDRange         // StoreFlags: those left for UnchangedSince
	Outgoing  []Selection        // Attempt: those that it has; Outcome, ChangeOutgoing: those changed
	Mailbox   Mailbox            // CreateMailbox: the mailbox; Append, Copy: the destination
	ModSeq    covey.ModSeq       // of the change: to the source by a Copy with Move, else to the mailbox that got or holds the messages; 0 if nothing changed, and for Deliver
}

// Placed says where a message was put.
type Placed struct {
	Mailbox     covey.MailboxID // 0: it goes to other servers
	UIDValidity uint32
	Source      covey.UID // Copy: the UID it was copied from
	UID         covey.UID
	Repeat      bool   // a resend: the message was there already
	Outgoing    uint64 // if it goes to other servers: its number
}
