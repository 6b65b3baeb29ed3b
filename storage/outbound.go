package storage

import (
	"time"

	"github.com/covey-mail/covey"
)

// MaxAddressees is the maximum number of remote recipients of one message.
const MaxAddressees = 1000

// Other limits of a shard's outbound queue. A command that exceeds one fails with covey.Limit. Text
// lengths are in bytes.
const (
	maxOutgoingRows = 4 << 20 // recipients of all messages
	maxSelected     = 10_000  // recipients listed in one command
	maxAddressText  = 400
	maxDomainText   = 255
	maxOriginalText = 500 // RFC 3461 section 4.2
	maxEnvelopeText = 100 // RFC 3461 section 4.4
	maxKeyText      = 255
	maxReplyText    = 500
)

// An Outgoing is the part of a Deliver that concerns remote recipients. The shard keeps the message
// in its outbound queue until delivery to every recipient has succeeded or failed permanently. The
// message's number is the log index of the Deliver.
type Outgoing struct {
	Envelope
	Held       bool        // do not attempt delivery until an operator releases it
	Draft      *Draft      // nil unless the message is scheduled and was a draft
	Recipients []Addressee // 1 to 1,000; a recipient's number is its index in this slice
}

// An Envelope holds the attributes of an outbound message other than its sender and recipients.
type Envelope struct {
	Account    covey.AccountID // the submitting account, or 0
	EnvelopeID string          // decoded ENVID (RFC 3461 section 4.4); may be empty
	Return     ReturnPart
	UTF8       bool      // the remote server must support SMTPUTF8
	Key        string    // name of the DKIM signing key; may be empty; opaque to this package
	NotBefore  time.Time // earliest delivery time; zero means immediately
	Expires    time.Time // enforced by the sending node, not by the shard
}

// A ReturnPart specifies how much of the message a bounce should include (RET, RFC 3461 section
// 4.3). The values are persisted.
type ReturnPart uint8

const (
	ReturnAny ReturnPart = iota // not specified by the sender
	ReturnFull
	ReturnHeader
)

// An Addressee is a remote recipient as specified by the sender.
type Addressee struct {
	Address  string
	Domain   string // destination domain in lower-case ASCII; never empty
	Notify   Notify
	Original string  // decoded ORCPT with its type, as in rfc822;user@example.org; may be empty (RFC 3461 section 4.2)
	Forward  Forward `json:",omitzero"`
}

// Notify specifies the events for which the sender wants a delivery status notification, or DSN
// (NOTIFY, RFC 3461 section 4.1). If it is zero, failures and delays are reported. The values are
// persisted.
type Notify uint8

const (
	NotifyNever Notify = 1 << iota // excludes all other values
	NotifySuccess
	NotifyFailure
	NotifyDelay
)

// A RecipientState is the delivery status of a remote recipient. The values are persisted.
type RecipientState uint8

const (
	Waiting   RecipientState = iota // waiting for the next attempt
	Trying                          // a delivery attempt is in progress
	Delivered                       // the remote server accepted the message
	Done                            // failed permanently; the bounce was sent or is not needed
	Failed                          // failed permanently; the bounce has not been sent yet
	Relayed                         // accepted by a server without DSN support; the success DSN has not been sent yet
)

// An OutgoingMessage is a message in the shard's outbound queue.
type OutgoingMessage struct {
	Envelope
	Number     uint64           // log index of the Deliver; also the body ID
	ID         covey.DeliveryID // ID, Time, Hash and Sender are copied from the Deliver
	Time       time.Time
	Hash       [16]byte
	Sender     string              // reverse-path; empty for <>
	Unfinished int                 // number of recipients that are neither Delivered nor Done
	Recipients []OutgoingRecipient // all recipients, or only those that match the query
}

// An OutgoingRecipient is a remote recipient and its delivery state.
type OutgoingRecipient struct {
	Addressee
	Number uint32 // index into Outgoing.Recipients
	State  RecipientState
	Held   bool         // no further attempt until an operator releases it
	Due    time.Time    // if Waiting: earliest time of the next attempt
	Tries  uint32       // delivery attempts so far, including the current one
	Node   covey.NodeID // if Trying: the node making the attempt
	Begun  time.Time    // if Trying: start of the attempt, by that node's clock
	Reply  string       // last reply from the remote server, or another reason for the state
	Told   time.Time    // when the sender was last notified of a delay; zero if never
}

// A Selection identifies some recipients of an outbound message by number.
type Selection struct {
	Message    uint64
	Recipients []uint32
}

// A Report lists the recipients that a DSN reports on. The Deliver that stores the DSN marks them
// as reported. If all of them have already been reported, possibly by another node, the Deliver
// fails with covey.Conflict.
type Report struct {
	Selection

	// Delayed is zero in a report on Failed or Relayed recipients. A nonzero time makes the report
	// a delay notification. It covers the Waiting or Trying recipients whose delay has not been
	// reported since that time. To report each recipient's delay only once, use the time at which
	// the message was queued.
	Delayed time.Time
}

// Attempt records that a node is starting delivery to the selected recipients. Result.Outgoing
// lists the recipients that the node may send to: those that are in state Waiting, are due, and are
// not on hold. Attempt is idempotent.
//
// The Node and Time fields together identify the attempt, so a node must not start two attempts for
// the same recipient within one second.
type Attempt struct {
	Node     covey.NodeID
	Time     time.Time   // by the node's clock
	Messages []Selection // at most 10,000 recipients in total
}

func (Attempt) account() covey.AccountID            { return 0 }
func (Attempt) version() byte                       { return version3 }
func (c Attempt) appendTo(b []byte) []byte          { return c.encode(append(b, typeAttempt)) }
func (c Attempt) apply(m *machine, r *Result) error { return m.attempt(&c, r) }

// Outcome records how an attempt ended. Acceptance by the remote server is always recorded, even if
// the attempt was presumed lost and another has started. Any other result is recorded only if the
// attempt is still in progress. Result.Outgoing lists the recipients that were updated. The shard
// deletes a message once all its recipients are Delivered or Done.
type Outcome struct {
	Node    covey.NodeID // Node and Time must match the Attempt
	Time    time.Time
	Results []AttemptResult // at most 10,000 recipients in total
}

func (Outcome) account() covey.AccountID            { return 0 }
func (Outcome) version() byte                       { return version3 }
func (c Outcome) appendTo(b []byte) []byte          { return c.encode(append(b, typeOutcome)) }
func (c Outcome) apply(m *machine, r *Result) error { return m.outcome(&c, r) }

// An AttemptResult is the result of an attempt for some recipients of a message.
type AttemptResult struct {
	Selection
	End   AttemptEnd
	Until time.Time // if deferred (PutOff): earliest time of the next attempt
	Reply string    // remote reply or local error, at most 500 bytes; empty keeps the previous reply
}

// An AttemptEnd classifies the result of an attempt. The values are persisted.
type AttemptEnd uint8

const (
	NotBegun      AttemptEnd = iota // nothing was sent; the attempt count and due time stay as they were
	Accepted                        // the remote server accepted the message
	PutOff                          // deferred; delivery will be retried
	Refused                         // rejected; delivery will not be retried
	AcceptedNoDSN                   // accepted by a server without DSN support, so Covey sends the success DSN (RFC 3461 section 5.2.2)
)

// ChangeOutgoing applies an operator's action to an outbound message. Result.Outgoing lists the
// recipients that changed. It fails with NotFound if the message or any selected recipient does not
// exist.
//
// From directory.LevelProtection on, Hold and Release store the Reason in OutgoingRecipient.Reply if it
// is fixedtext.AccountHeld or fixedtext.AccountReleased. Such a Hold skips the recipients that are being
// tried, because the result of the attempt would replace the mark.
//
// With feature.Suspension, a Hold for fixedtext.DomainSuspended marks recipients in the same way. A Release for
// fixedtext.DomainResumed releases only those, and no other Release does. Any other Hold replaces that mark.
//
// From cluster level 38 on, Hold also stores fixedtext.HeldByOperator and fixedtext.HeldByDomainAdmin, even
// for a recipient that is already held, but the second never replaces the first. Release removes them.
type ChangeOutgoing struct {
	Selection // an empty recipient list selects all recipients, but no journal entry
	Change    OutgoingChange
	Time      time.Time
	Reason    string // for GiveUp, replaces OutgoingRecipient.Reply unless empty
}

func (ChangeOutgoing) account() covey.AccountID            { return 0 }
func (ChangeOutgoing) version() byte                       { return version3 }
func (c ChangeOutgoing) appendTo(b []byte) []byte          { return c.encode(append(b, typeChangeOutgoing)) }
func (c ChangeOutgoing) apply(m *machine, r *Result) error { return m.changeOutgoing(&c, r) }

// An OutgoingChange is an operator's action on an outbound message. The values are persisted.
type OutgoingChange uint8

const (
	Hold    OutgoingChange = iota // start no new attempt; one in progress continues
	Release                       // undo Hold
	Retry                         // make Waiting recipients due now, but not before Envelope.NotBefore
	Remove                        // cancel delivery without a bounce
	GiveUp                        // cancel delivery and send a bounce if the sender wants one
)

// Withdraw cancels an outbound message and moves it to a mailbox of the submitting account. It
// returns the same Result as an Append but ignores the quota. Local recipients, in this shard or
// others, keep their copies. If the sender's own copy (see Draft) has not been moved since the
// message was scheduled, Withdraw moves that copy to the mailbox instead of storing a second one.
//
// Withdraw fails with Denied if delivery has started. It fails with NotFound if the message no
// longer exists or belongs to another account, or if the mailbox does not exist.
type Withdraw struct {
	Message uint64
	Account covey.AccountID
	Mailbox string // as in Append
	Time    time.Time
	Flags   covey.Flags
}

func (c Withdraw) account() covey.AccountID          { return c.Account }
func (Withdraw) version() byte                       { return version3 }
func (c Withdraw) appendTo(b []byte) []byte          { return c.encode(append(b, typeWithdraw)) }
func (c Withdraw) apply(m *machine, r *Result) error { return m.withdraw(&c, r) }

// A Destination is a domain with queued outbound mail.
type Destination struct {
	Domain string
	Due    time.Time // earliest due time among its recipients
}

// An OutgoingReader reads a shard's outbound queue. Methods that search for recipients return
// messages that contain only the matching recipients. Large journal entries can make a page shorter
// than its limit.
type OutgoingReader interface {
	// Outgoing returns a message with all its recipients.
	Outgoing(number uint64) (OutgoingMessage, error)

	// OutgoingAfter returns the messages that follow the given message number, in ascending order
	// and with all their recipients. The limit counts recipients, not messages, and the last
	// message may exceed it.
	OutgoingAfter(after uint64, limit int) ([]OutgoingMessage, error)

	// Destinations returns up to limit domains in alphabetical order, starting after the given one.
	// It includes only domains that have a Waiting recipient that is not on hold.
	Destinations(after string, limit int) ([]Destination, error)

	// DueOutgoing returns up to limit recipients in a domain that are due at the given time.
	// It omits messages that a move has locked.
	// Recipients that have never been tried come first, and each group is ordered by due time.
	// Messages are ordered by their first matching recipient.
	DueOutgoing(domain string, at time.Time, limit int) ([]OutgoingMessage, error)

	// OpenAttempts returns the recipients for which a node has an attempt in progress. Paging works
	// as in OutgoingAfter.
	OpenAttempts(node covey.NodeID, after uint64, limit int) ([]OutgoingMessage, error)

	// UnreportedOutgoing returns the recipients that still need a DSN (Failed or Relayed). Paging
	// works as in OutgoingAfter.
	UnreportedOutgoing(after uint64, limit int) ([]OutgoingMessage, error)

	// Letters returns a page of an account's scheduled messages (those submitted with a Draft),
	// starting after the given message number, in ascending order and with all their recipients. It
	// includes messages that are already due.
	Letters(account covey.AccountID, after uint64, limit int) ([]Letter, error)

	// OutgoingLength returns the number of messages, the number of recipients that are
	// Waiting or Trying, and the time of the oldest message.
	OutgoingLength() (messages, recipients int, oldest time.Time, err error)
}
