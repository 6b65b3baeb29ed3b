// Package copier adds to an account the messages of a source that it lacks. Undelete, restore, leaving,
// rejoin and the merge of stray copies differ only in their sources and Options. Import synchronizes, so it
// uses only the Writer. DESIGN.md compares them, and explains locking and verification.
//
// A copy changes no existing mail, ignores the quota, and can be repeated. It needs 32 bytes of memory
// for each message that the account may already have.
package copier

import (
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Folder is a list of messages, and the folder of the account that receives them.
type Folder struct {
	Name     string
	Messages Lister

	// A folder is created with its first missing message, because one whose messages are all elsewhere
	// has been renamed. An empty one cannot be traced: KeepEmpty creates it if no message is reported.
	KeepEmpty   bool
	Use         storage.SpecialUse // ignored if the account has such a folder
	Subscribed  bool
	UIDValidity uint32 // 0 for the next one
}

// A Lister calls fn for each message, which fn may keep. It is called up to three times. Later calls may
// leave out messages, but must not add any.
type Lister func(ctx context.Context, fn func(*Message) error) error

// A Message is a message of the source. Copy sets UID, Replaces and Done of its NewMessage.
type Message struct {
	transfer.NewMessage
	Key      uint64 // identifies it in its Folder; for an Excluded message, the UID of its copy, if known
	Role     Role
	BodySize int64
	Body     func() io.Reader // called at most once, before the Lister continues
	Tag      any              // for the caller
}

// Size returns the size of the whole message.
func (m *Message) Size() int64 { return int64(len(m.Prefix)) + m.BodySize }

// A Role says what Copy does with a message. A source also lists the messages that are not to be stored,
// so that their copies do not stand for identical ones.
type Role uint8

const (
	Selected Role = iota // stored if it is missing
	Compared             // reported, but never stored
	Settled              // copied earlier, and reported as Present even if its copy is gone
	Excluded             // not reported
)

// A Comparison defines when two messages are the same.
type Comparison uint8

const (
	WholeMessage Comparison = iota
	BodyOnly                // for queued mail, whose prefix the spam filter edits on delivery
	SameDelivery            // the date too; one copy stands for all, because they are one message
)

// prefix returns what is compared in addition to the body.
func (c Comparison) prefix(prefix []byte, date time.Time) []byte {
	switch c {
	case BodyOnly:
		return nil
	case SameDelivery:
		return append(binary.BigEndian.AppendUint64(nil, uint64(date.Unix())), prefix...)
	}
	return prefix
}

// Options are the rules of a copy. Only Report is required.
type Options struct {
	Compare Comparison

	// Candidate selects the account's messages that can stand for the source's. It sees all of them
	// before anything is stored, and may adjust the Copy.
	Candidate func(*storage.Message, *inventory.Copy) bool
	Expected  []inventory.Digest // messages that the account is about to receive

	// KeepDeletions counts a deleted copy as present, and keeps the \Deleted flag. Otherwise the message
	// replaces that copy, and loses the flag, with which the next expunge would remove it again.
	KeepDeletions bool

	// PlanUIDs derives each UID from the folders as they were at the start. If a node that is too old to
	// lock the account makes the same copy, one of the two then fails with covey.Conflict.
	PlanUIDs bool

	MaxFolders uint32 // 0 for no limit
	DryRun     bool

	// LocalSource means that the source cannot have an outage, so a read error fails only its message.
	LocalSource bool

	// An error from one of these ends the copy.
	Progress func() error                           // a message has been read for the comparison
	Created  func(f *Folder, rejected error) error  // if nil, a rejected folder ends the copy
	Report   func(*Folder, *Message, Outcome) error // once for each message that is not Excluded
}

// An Outcome is what has happened to a message.
type Outcome struct {
	State  State
	Folder string // that has a Present message, if known
	Err    error  // why it Failed
}

// A State is the kind of an Outcome.
type State uint8

const (
	Stored  State = iota // or would be, in a dry run
	Present              // the account already has it
	Missing              // the account lacks it, but it was only Compared
	Failed
)

// Copy stores the selected messages that an account lacks, and holds its lock meanwhile. An outage ends
// the copy, but a bad message does not. In a dry run, the zero account is an empty one.
func Copy(ctx context.Context, mail *transfer.Client, source []Folder, to transfer.Account, o Options) error {
	j := &job{
		Options: o, mail: mail, source: source, to: to,
		boxes: map[string]storage.Mailbox{}, nextUID: map[string]covey.UID{}, writers: map[string]*Writer{},
	}
	if o.DryRun {
		return j.run(ctx)
	}
	return mail.Exclusive(ctx, to, j.run)
}
