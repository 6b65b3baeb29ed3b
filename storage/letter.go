package storage

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// A Draft is the writer's own copy of a message that waits for its time (Envelope.NotBefore).
// The Deliver that has the message wait moves it to where sent mail is, and a Withdraw moves
// it back. So a letter is a draft or on its way at any moment, and never both or neither.
type Draft struct {
	Mailbox covey.MailboxID // where it is: of Envelope.Account
	UID     covey.UID
	To      string      // the mailbox that it goes to, as in Append
	Flags   covey.Flags // that it has there
}

// A Letter is an outgoing message that came with a Draft.
type Letter struct {
	OutgoingMessage
	Copy Located // where the Draft is now, be it that it was moved; zero: it was deleted, or is among drafts again
}

// justSent is for how long a Letter waits at least that was to be sent later. Others were sent, and
// leave a moment for Undo.
const justSent = 2 * time.Minute

// Recalled reports whether the writer has taken back a letter by deleting its copy, in whatever
// program. That means nothing for one that was just sent: some people keep no copies.
func (l *Letter) Recalled() bool {
	return l.Copy == Located{} && l.NotBefore.Sub(l.Time) >= justSent && !l.Begun()
}

// Begun reports whether a letter has begun to leave: somebody may have it.
func (l *Letter) Begun() bool {
	return slices.ContainsFunc(l.Recipients, func(r OutgoingRecipient) bool { return r.Tries > 0 || r.State != Waiting })
}

// copyRecord is the kind of the records that say where the Draft of an outgoing message is.
// They are the shard's own: no ChangeRecords has it. They go with their messages.
const copyRecord RecordKind = 255

// copyID returns the record of an outgoing message. The keys are in the order of the numbers.
func copyID(a covey.AccountID, message uint64) recordID {
	return recordID{a, copyRecord, fmt.Sprintf("%020d", message)}
}

// A refiling moves a message to another mailbox of its account, where it has other flags.
type refiling struct {
	from     *mailbox
	msg      Message
	to       target
	flags    covey.Flags
	keywords []string
}

// refiling judges one. NotFound: the message is not there, or the mailbox.
func (m *machine) refiling(a covey.AccountID, at Located, to string, f covey.Flags) (*refiling, error) {
	from, err := m.find(a, at.Mailbox)
	if err != nil {
		return nil, err
	}
	msg := m.message(from, at.UID)
	if msg == nil {
		return nil, covey.Errorf(covey.NotFound, "message %d of mailbox %d", at.UID, at.Mailbox)
	}
	r := &refiling{from: from, msg: *msg}
	if r.to, err = m.target(a, to); err == nil {
		r.flags, r.keywords, err = spell(r.to.have, f)
	}
	return r, err
}

// message returns a message of a mailbox, nil if it is not there.
func (m *machine) message(mb *mailbox, uid covey.UID) *Message {
	for in := m.span(mb, []UIDRange{{uid, uid}}); len(in.uids) > 0; {
		if list := m.t.messages(&in, 1); len(list) > 0 {
			return &list[0]
		}
	}
	return nil
}

// refile carries out a refiling.
func (m *machine) refile(how *refiling, r *Result) {
	m.remove(how.from, &how.msg)
	m.bump(how.from)
	m.noteExpunged(how.from, []UIDRange{{how.msg.UID, how.msg.UID}})
	how.msg.Flags = how.flags
	m.file(how.to, how.keywords, &how.msg, r)
}

// checkDraft judges the Draft of a message.
func (m *machine) checkDraft(c *Deliver) error {
	o := c.Outgoing
	if o.Draft == nil {
		return nil
	}
	if o.Account == 0 || o.NotBefore.IsZero() {
		return covey.Errorf(covey.Invalid, "draft of a message that nobody wrote, or that does not wait")
	}
	how, err := m.refiling(o.Account, Located{o.Draft.Mailbox, o.Draft.UID}, o.Draft.To, o.Draft.Flags)
	if err == nil {
		err = how.to.room(2) // the message itself may go there, too
	}
	if err == nil && m.t.countRecords(o.Account, countedAs(copyRecord, c.LimitPerKind), m.meta.clock) >= MaxRecords {
		err = covey.Errorf(covey.Limit, "account %d: %w", o.Account, covey.Boundf("too many messages wait for their time"))
	}
	return err
}

// fileDraft moves the Draft of a message that is at p now. That of a resend is moved too: the
// first try may have been without one.
func (m *machine) fileDraft(o *Outgoing, p Placed) {
	if o.Draft == nil {
		return
	}
	how, err := m.refiling(o.Account, Located{o.Draft.Mailbox, o.Draft.UID}, o.Draft.To, o.Draft.Flags)
	if err != nil {
		return // a fault: checkDraft found it good, and nothing since made a difference
	}
	var r Result
	if m.refile(how, &r); !p.Repeat {
		at := wire.AppendUint(wire.AppendUint(nil, uint64(r.Placed[0].Mailbox)), uint64(r.Placed[0].UID))
		m.t.putRecord(o.Account, &Record{
			Kind: copyRecord, Key: copyID(o.Account, p.Outgoing).key, Value: at, Time: moment(m.meta.clock), Version: m.entry.Index,
		})
	}
}

// located reads the value of a copyRecord.
func (r *Record) located() (Located, error) {
	d := decoder{wire.NewReader(r.Value)}
	at := Located{d.mailbox(), covey.UID(d.uint32())}
	return at, d.End()
}

// draftOf returns how the Draft of a message would come back to a mailbox; nil if it had none,
// or if that is not where it was put any more.
func (m *machine) draftOf(msg *OutgoingMessage, to string, f covey.Flags) *refiling {
	r := m.t.record(copyID(msg.Account, msg.Number), m.meta.clock)
	if r == nil {
		return nil
	}
	at, err := r.located()
	if err != nil {
		return nil // what the user wrote is in the message, too
	}
	how, err := m.refiling(msg.Account, at, to, f)
	if err != nil {
		return nil
	}
	return how
}

// mostAlike bounds the messages of a conversation among which a copy is looked for that was moved.
const mostAlike = 200

// copyOf returns where the copy of a message is that was put at a place; zero if it is nowhere
// that says it is to be sent. One that was moved is found by its Message-ID. In doubt it is where
// it was put: a letter too many can be explained, and one that never left cannot.
func (m *machine) copyOf(msg *OutgoingMessage, put Located) Located {
	if m.kept(msg.Account, put) != nil {
		return put
	}
	at, all := m.filed(msg.Account, m.messageID(covey.BodyID(msg.Number)))
	if !all {
		return put
	}
	return at
}

// filed returns where an account keeps the latest message with a Message-ID, zero if nowhere, and whether
// all were looked at that may have it. A draft does not count in any folder: it is an earlier state of the letter.
func (m *machine) filed(a covey.AccountID, id message.Key) (at Located, all bool) {
	talk := uint64(0)
	if id != 0 {
		talk = m.t.knownIn(a, id)
	}
	if talk == 0 {
		return Located{}, true
	}
	alike := m.t.members(talk, mostAlike)
	for _, one := range slices.Backward(alike) {
		if is := m.kept(a, one.Located); is != nil && is.Flags.System&covey.Draft == 0 && m.messageID(is.Body) == id {
			return one.Located, true
		}
	}
	return Located{}, len(alike) < mostAlike
}

// Filed implements Reader.
func (s *shard) Filed(a covey.AccountID, id message.Key) (at Located, err error) {
	err = s.read(func() error {
		at, _ = s.m.filed(a, id)
		return nil
	})
	return at, err
}

// kept returns a message of an account; nil if it is not there, or is as good as deleted, or a draft.
func (m *machine) kept(a covey.AccountID, at Located) *Message {
	mb, err := m.find(a, at.Mailbox)
	if err != nil {
		return nil
	}
	top, _, _ := strings.Cut(mb.Name, "/")
	use, _ := defaultFolder(top)
	uses := []SpecialUse{use, mb.Use}
	if above := m.t.mailboxNamed(a, top); above != nil { // a folder that is deleted goes to the Trash as it is
		uses = append(uses, above.Use)
	}
	if slices.Contains(uses, Trash) || slices.Contains(uses, Drafts) {
		return nil
	}
	msg := m.message(mb, at.UID)
	if msg != nil && msg.Flags.System&covey.Deleted != 0 {
		return nil
	}
	return msg
}

// messageID returns the Message-ID of a body, 0 if it has none or that is not known.
func (m *machine) messageID(id covey.BodyID) message.Key {
	b := m.t.heading(id)
	if len(b) == 0 {
		return 0
	}
	h, err := message.DecodeHeading(b)
	if err != nil {
		return 0
	}
	return h.ID
}

// Letters implements Reader.
func (s *shard) Letters(account covey.AccountID, after uint64, most int) ([]Letter, error) {
	var list []Letter
	err := s.read(func() error {
		for _, r := range s.m.t.records(copyID(account, after), s.m.meta.clock, most) {
			number, err := strconv.ParseUint(r.Key, 10, 64)
			if err != nil {
				return covey.Errorf(covey.Corrupt, "record of an outgoing message: %w", err)
			}
			at, err := r.located()
			if err != nil {
				return err
			}
			if msg := s.m.t.outgoing(number); msg != nil {
				msg.Recipients = s.m.t.recipients(number)
				list = append(list, Letter{*msg, s.m.copyOf(msg, at)})
			}
		}
		return nil
	})
	return list, err
}

// appendDraft writes what a Deliver of version 6 has behind its type.
func appendDraft(b []byte, d *Draft) []byte {
	b = wire.AppendUint(wire.AppendUint(b, uint64(d.Mailbox)), uint64(d.UID))
	return appendFlags(wire.AppendBytes(b, d.To), d.Flags)
}

// command6 reads a command that needs version 6.
func (r decoder) command6(typ byte) Command {
	if typ != typeDeliver {
		r.Fail("unknown type of a command of version 6")
		return nil
	}
	d := &Draft{Mailbox: r.mailbox(), UID: covey.UID(r.uint32()), To: r.String(), Flags: r.flags()}
	f := r.Byte()
	if f&flagOutgoing == 0 || f&^(flags2|flags3|flagHeading) != 0 {
		r.Fail("unknown flags of a delivery with a draft")
		return nil
	}
	c := r.deliver(f)
	c.Outgoing.Draft = d
	return c
}
