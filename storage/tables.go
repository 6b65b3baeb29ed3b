package storage

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage/seglog"
)

// tables hold the rows of one shard for a machine that knows what they mean.
// They are called by one goroutine at a time.
//
// Like bufio.Writer they remember their first fault: from then on they return nothing and
// change nothing, and fault returns it. The shard calls fault before it returns an answer,
// and never commits after one.
type tables interface {
	// account returns the row, whose pointer stays valid until trim; nil if there
	// is none. putAccount stores a new one, or a change to what account says is
	// stored.
	account(covey.AccountID) *account
	putAccount(*account)
	dropAccount(covey.AccountID)
	highestAccount() covey.AccountID // of all that have a row, a subscription or a record

	// mailbox and mailboxNamed return a row, nil if there is none. Its pointer
	// stays valid until trim. putMailbox stores a new row or a changed name;
	// countsChanged marks all else of a row as changed. dropMailbox drops the row and
	// what is known of expunged UIDs; the mailbox has no messages any more.
	mailbox(covey.MailboxID) *mailbox
	mailboxNamed(covey.AccountID, string) *mailbox
	putMailbox(*mailbox)
	countsChanged(*mailbox)
	dropMailbox(*mailbox)

	// mailboxes returns, by name, the account's mailboxes below a name, all if it
	// is empty.
	mailboxes(account covey.AccountID, under string) []*mailbox

	// subscriptions returns the names subscribed to, ascending.
	subscriptions(covey.AccountID) []string
	subscribe(covey.AccountID, string)
	unsubscribe(covey.AccountID, string)

	// messages returns, by UID, the next messages of in, and takes what it has
	// looked at off in.uids: at most most at a time, and perhaps none although
	// there are more. When in.uids is empty all was seen.
	messages(in *span, most int) []Message
	addMessage(covey.MailboxID, *Message)
	setFlags(covey.MailboxID, *Message) // and its ModSeq
	dropMessage(covey.MailboxID, *Message)

	// changed returns, in ascending runs, the messages of a mailbox whose ModSeq is
	// above since, and perhaps others.
	changed(mb *mailbox, since covey.ModSeq) []UIDRange

	// uids returns the UIDs in a mailbox in ascending runs, and firstUnseen the first
	// message without \Seen, 0 if there is none. Below from all have it; unseen is how many
	// have not, or more.
	uids(covey.MailboxID) []UIDRange
	firstUnseen(id covey.MailboxID, from covey.UID, unseen uint32) covey.UID

	// addExpunged notes runs of UIDs that went with a change, trimExpunged keeps
	// the newest keep runs but never part of a change: it returns how many there
	// are and the change up to which they are gone. expunged returns those after a
	// change, in any order.
	addExpunged(covey.MailboxID, covey.ModSeq, []UIDRange)
	trimExpunged(id covey.MailboxID, keep int) (left int, gone covey.ModSeq)
	expunged(covey.MailboxID, covey.ModSeq) []UIDRange

	// addBody stores a body that refs messages refer to. ref changes the number;
	// at 0 the body goes. extents returns where it lies, and summary what came with
	// it, and false if it is not there.
	addBody(covey.BodyID, newBody)
	ref(id covey.BodyID, delta int)
	extents(covey.BodyID) ([]seglog.Extent, bool)
	summary(covey.BodyID) ([]byte, bool)

	// putQueued stores a delivery in the queue or what is left of it, dropQueued
	// removes it. Its reference to the body is the caller's affair.
	putQueued(*Queued)
	dropQueued(index uint64)

	// addChunk and dropUpload keep chunks that no body has taken yet.
	addChunk(u *upload, n uint32, e seglog.Extent)
	dropUpload(*upload)

	outgoingTables
	conversations
	recordTables
	placements

	// trim ends the validity of row pointers and brings caches within bounds.
	trim()

	// commit makes everything so far, and what m keeps in memory, survive this
	// process, and returns how many pages it wrote; checkpoint then puts it on stable
	// storage. check looks for broken invariants.
	commit(*machine) int
	checkpoint()
	check(ctx context.Context, m *machine) []error

	// keepInMemory writes nothing to the disk before the next commit, however much
	// there is.
	keepInMemory()

	fault() error
	close() error
}

// outgoingTables are the part of tables for outgoing mail. What they return
// is the caller's own. A number that they are given is at most that of the last command.
type outgoingTables interface {
	// addOutgoing stores a new message with its recipients, and dropOutgoing removes it
	// and returns how many recipients it had. Its reference to the body is the caller's
	// affair. putUnfinished stores a changed number of those that are unfinished.
	addOutgoing(*OutgoingMessage)
	dropOutgoing(number uint64) int
	putUnfinished(*OutgoingMessage)

	// outgoing returns a message without its recipients, nil if it is not there, and
	// nextOutgoing the first number above one, 0 if there is none.
	outgoing(number uint64) *OutgoingMessage
	nextOutgoing(after uint64) uint64

	// recipient returns one recipient, nil if it is not there, recipients all of a
	// message, by number. putRecipient stores a changed one.
	recipient(recipientKey) *OutgoingRecipient
	recipients(message uint64) []OutgoingRecipient
	putRecipient(message uint64, one *OutgoingRecipient)

	// destinations, due, trying and unreported find recipients as OutgoingReader says. The
	// last two return at most most in ascending order, from the first above a key.
	destinations(after string, most int) []Destination
	due(domain string, at time.Time, most int) []recipientKey
	trying(node covey.NodeID, after recipientKey, most int) []recipientKey
	unreported(after recipientKey, most int) []recipientKey
}

// conversations are the part of tables for headings and conversations.
type conversations interface {
	// knownIn returns the conversation in which an account knows a message id, 0 if it does
	// not. know does so too, and notes an id that is not known in the conversation given.
	knownIn(covey.AccountID, message.Key) uint64
	know(a covey.AccountID, id message.Key, conversation uint64) uint64

	// knowMore notes ids that are not known in a conversation, in which the account
	// knows one already; else there are several of them, and that one is 0.
	knowMore(a covey.AccountID, ids []message.Key, conversation uint64, one message.Key)

	// hasMessages reports whether a conversation has any. forget drops all ids of one that
	// has none; last are those that its last message had.
	hasMessages(conversation uint64) bool
	forget(a covey.AccountID, conversation uint64, last []message.Key)

	// conversation returns the messages of a conversation, by body, mailbox and UID.
	conversation(uint64) []Located

	// members returns the last messages of conversation, at most most, in the same order.
	members(id uint64, most int) []Member

	// bare returns, ascending, the bodies without heading from the first above after up
	// to one, at most most. heading returns that of a body, nil if it has none; setHeading
	// gives it one.
	bare(after, upto covey.BodyID, most int) []covey.BodyID
	heading(covey.BodyID) []byte
	setHeading(covey.BodyID, []byte)

	// unfiled returns the messages of a body that are in no conversation, by mailbox and
	// UID; setConversation puts one into a conversation.
	unfiled(covey.BodyID) []Located
	setConversation(Located, uint64)
}

// placements are the node-local part of tables.
type placements interface {
	// live returns what bodies and chunks take of each segment of the log.
	live() map[uint64]Usage

	// residents returns bodies with extents in a segment, ascending, the first
	// above after; at most most.
	residents(segment uint64, after covey.BodyID, most int) []covey.BodyID

	// moveBody and moveChunk replace where bytes lie, which they know.
	moveBody(id covey.BodyID, from, to []seglog.Extent)
	moveChunk(u *upload, n uint32, from, to seglog.Extent)
}

// An account is one account's row. Its sums are those of its mailboxes and not
// stored.
type account struct {
	id           covey.AccountID
	lastValidity uint32   // the UIDVALIDITY given out last
	hidden       []string // default folders deleted, ascending

	bytes     int64
	messages  int64
	mailboxes int // those that cannot be selected among them

	fresh bool // for the tables that cache it
}

// A mailbox is one mailbox's row.
type mailbox struct {
	Mailbox
	runs    uint32       // of expunged UIDs that are kept
	horizon covey.ModSeq // expunges up to here are no longer known one by one
	listed  covey.ModSeq // the tables cannot tell which messages changed up to here; the node's own
	dirty   bool         // for the tables that cache it, as fresh and key are
	fresh   bool
	key     nameKey
	recent  recent
}

// A span selects messages of one mailbox for reading in slices.
type span struct {
	mailbox covey.MailboxID
	uids    []UIDRange   // ascending, disjoint, the caller's own; shrinks from the front
	since   covey.ModSeq // only messages changed after it
	summary bool
	extents bool
	heading bool
	cache   bool // keep what is found in memory: it is likely to be read again
}

// A newBody is a body on its way into the tables.
type newBody struct {
	refs    int
	size    int64
	extents []seglog.Extent
	summary []byte
	heading []byte // nil: not known
}
