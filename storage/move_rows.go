package storage

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// An ObjectID is the permanent name of a message, conversation or mailbox (RFC 8474): the shard in
// which it was created, and its number there.
type ObjectID struct {
	Shard  covey.ShardID
	Number uint64
}

// MoveBody stores a body of an arriving account. The shard keeps it until the move is over, even if
// no message refers to it. A repeated command stores nothing.
type MoveBody struct {
	Account covey.AccountID
	Move    covey.DeliveryID
	MovedBody
	Body Body
}

func (MoveBody) account() covey.AccountID            { return 0 }
func (MoveBody) version() byte                       { return version11 }
func (c MoveBody) appendTo(b []byte) []byte          { return c.encode(append(b, typeMoveBody)) }
func (c MoveBody) apply(m *machine, _ *Result) error { return m.moveBody(&c) }

// A MovedBody describes a body in the source shard.
type MovedBody struct {
	ID      covey.BodyID
	Object  ObjectID
	Heading []byte
	Summary []byte
}

// MoveRows stores a MovePage of an arriving account. Batches are numbered from 1 and applied in
// order: an earlier batch is ignored, and the current one may be repeated. If Result.More is set,
// the command has done only part of its work and must be repeated.
type MoveRows struct {
	Account covey.AccountID
	Move    covey.DeliveryID
	Batch   uint64
	Rows    []byte // see encode_move.go
}

func (MoveRows) account() covey.AccountID            { return 0 }
func (MoveRows) version() byte                       { return version11 }
func (c MoveRows) appendTo(b []byte) []byte          { return c.encode(append(b, typeMoveRows)) }
func (c MoveRows) apply(m *machine, r *Result) error { return m.moveRows(&c, r) }

// A movedRow is part of an account. It has the IDs of the source shard. Storing it twice in a row
// has the same effect as storing it once.
type movedRow interface {
	encode([]byte) []byte
	store(*arrival) error
}

// An arrival is a MoveRows in progress.
type arrival struct {
	*machine
	id   covey.AccountID
	from covey.ShardID
	left int // messages that the command may still remove
}

func (m *machine) checkArriving(id covey.AccountID, move covey.DeliveryID) (MoveState, error) {
	s := m.moves[id]
	if s.Phase != Arriving || s.Move != move {
		return s, s.conflict(id)
	}
	return s, nil
}

func (m *machine) moveBody(c *MoveBody) error {
	if _, err := m.checkArriving(c.Account, c.Move); err != nil {
		return err
	}
	key := moveKey{stagedBodyRow, c.Account, uint64(c.ID)}
	if _, ok := m.t.moveRow(key); !ok {
		extents, err := m.body(&c.Body)
		if err != nil {
			return err
		}
		if _, err := readReferences(c.Heading); err != nil {
			return err
		}
		m.addBody(newBody{1, c.Body.Size, extents, c.Summary, c.Heading})
		m.t.putMoveRow(key, moveRow{value: m.entry.Index})
		m.t.putMoveRow(moveKey{emailIDRow, c.Account, m.entry.Index}, moveRow{detail: c.Object.encode(nil)})
	}
	if c.Body.Chunks > 0 {
		m.dropUpload(c.Body.Upload)
	}
	return nil
}

// moveRows may fail after it has stored some rows. Nobody reads them, and the move is then canceled.
func (m *machine) moveRows(c *MoveRows, r *Result) error {
	s, err := m.checkArriving(c.Account, c.Move)
	switch {
	case err != nil || c.Batch < s.Batch:
		return err
	case c.Batch > s.Batch+1:
		return covey.Errorf(covey.Conflict, "batch %d of account %d follows batch %d", c.Batch, c.Account, s.Batch)
	}
	rows, err := decodeMovedRows(c.Rows)
	if err != nil {
		return covey.Errorf(covey.Invalid, "rows of account %d: %v", c.Account, err)
	}
	s.Batch, m.changed = c.Batch, len(rows)
	m.putMoveState(s)
	a := &arrival{m, c.Account, s.Peer, 4 * cleanRows}
	for _, row := range rows {
		if err := row.store(a); err != nil {
			return err
		}
		if r.More = a.left == 0; r.More {
			break
		}
	}
	return nil
}

// staged returns the local ID for an ID in the source shard, or 0.
func (a *arrival) staged(kind moveRowKind, id uint64) uint64 {
	row, _ := a.t.moveRow(moveKey{kind, a.id, id})
	return row.value
}

// mailboxID returns the local ID of a mailbox, which need not exist. It assigns one if necessary.
func (a *arrival) mailboxID(id covey.MailboxID) covey.MailboxID {
	local := covey.MailboxID(a.staged(stagedMailboxRow, uint64(id)))
	if local == 0 && id != 0 {
		a.meta.lastMailbox++
		local = a.meta.lastMailbox
		a.t.putMoveRow(moveKey{stagedMailboxRow, a.id, uint64(id)}, moveRow{value: uint64(local)})
	}
	return local
}

// mailbox returns the copy of a mailbox, creating it if necessary. Until the account is frozen, a
// copy has a name that no real mailbox can have, so renames in the source need not be followed.
func (a *arrival) mailbox(id covey.MailboxID) *mailbox {
	local := a.mailboxID(id)
	mb := a.t.mailbox(local)
	if mb == nil {
		mb = &mailbox{Mailbox: Mailbox{ID: local, Account: a.id, Name: fmt.Sprintf("\x01%d", local), UIDNext: 1, HighestModSeq: 1}}
		if acct := a.t.account(a.id); acct != nil {
			acct.mailboxes++
		}
		a.t.putMailbox(mb)
	}
	return mb
}

// conversation returns the local ID of a conversation. It assigns one if necessary.
func (a *arrival) conversation(id uint64, object ObjectID) uint64 {
	local := a.staged(stagedConversationRow, id)
	if local == 0 && id != 0 {
		a.meta.lastConversation++
		local = a.meta.lastConversation
		a.t.putMoveRow(moveKey{stagedConversationRow, a.id, id}, moveRow{value: local})
		a.t.putMoveRow(moveKey{threadIDRow, a.id, local}, moveRow{detail: object.encode(nil)})
	}
	return local
}

// movedExpunge removes messages. Without UIDs, it removes the whole mailbox.
type movedExpunge struct {
	mailbox covey.MailboxID
	uids    []UIDRange
}

func (row movedExpunge) store(a *arrival) error {
	mb := a.t.mailbox(covey.MailboxID(a.staged(stagedMailboxRow, uint64(row.mailbox))))
	if mb == nil {
		return nil
	}
	if len(row.uids) > 0 {
		a.left -= a.removeSome(mb, row.uids, a.left)
		return nil
	}
	if a.left -= a.removeSome(mb, []UIDRange{{1, mb.UIDNext}}, a.left); a.left > 0 {
		if acct := a.t.account(a.id); acct != nil {
			acct.mailboxes--
		}
		a.t.dropMailbox(mb)
	}
	return nil
}

// movedMessage adds a message or updates its flags. UIDL is set only if it is stored.
type movedMessage struct {
	mailbox covey.MailboxID
	Message
	thread ObjectID
	ids    []message.Key // the message's references that the source has indexed under its conversation
}

func (row *movedMessage) store(a *arrival) error {
	mb := a.mailbox(row.mailbox)
	a.uidIndexes.drop(mb.ID)
	mb.HighestModSeq = max(mb.HighestModSeq, row.ModSeq)
	mb.changeLog = changeLog{from: mb.HighestModSeq}
	if row.UID < mb.UIDNext {
		in := a.span(mb, []UIDRange{{row.UID, row.UID}}).withoutPrefixes()
		if old := in.first(a.t); old != nil {
			mb.countFlags(old.Flags.System, -1)
			mb.countFlags(row.Flags.System, 1)
			a.t.countsChanged(mb)
			a.t.setFlags(mb.ID, &row.Message, row.Message.UID)
		}
		return nil
	}
	msg := Message{UID: row.UID, ModSeq: 1, Flags: row.Flags, Date: row.Date, Prefix: row.Prefix, Body: covey.BodyID(a.staged(stagedBodyRow, uint64(row.Body)))}
	extents, ok := a.t.extents(msg.Body)
	if !ok {
		return nil // the message was deleted before its body could be read
	}
	msg.Size = sizeOf(extents) + int64(len(msg.Prefix))
	if msg.Conversation = a.conversation(row.Conversation, row.thread); msg.Conversation == 0 {
		refs, _ := a.referencesOf(msg.Body) // validated by moveBody
		msg.Conversation = a.assignConversation(a.id, refs)
	}
	for _, id := range row.ids {
		if row.Conversation != 0 {
			a.index(id, msg.Conversation)
		}
	}
	mb.UIDNext = msg.UID + 1
	a.t.ref(msg.Body, 1)
	a.count(mb, &msg, 1)
	// Messages must arrive in MODSEQ order, so each arrives with the lowest and is then changed.
	a.t.addMessage(mb.ID, &msg)
	a.t.setFlags(mb.ID, &row.Message, row.Message.UID)
	if row.UIDL != "" || row.Origin != "" {
		a.t.addIdentity(mb.ID, identity{msg.UID, row.UIDL, row.Origin})
	}
	return nil
}

// index adds a message ID to a conversation. If another conversation has the ID, the source has
// deleted that one since its messages were copied.
func (a *arrival) index(id message.Key, conversation uint64) {
	if other := a.t.lookupMessageID(a.id, id); other != 0 && other != conversation {
		a.t.unindexConversation(a.id, other, []message.Key{id})
	}
	if a.t.lookupMessageID(a.id, id) == 0 {
		a.t.indexMessageIDs(a.id, []message.Key{id}, conversation, 0)
	}
}

// movedMailbox completes the copy of a mailbox. It follows all messages.
type movedMailbox struct {
	Mailbox
	object   ObjectID
	horizon  covey.ModSeq
	expunged []expungedRun
	renewals []renewal
}

func (row *movedMailbox) store(a *arrival) error {
	mb := a.mailbox(row.ID)
	switch {
	case mb.Name == row.Name:
		return nil
	case mb.Name[0] != 1 || a.t.mailboxNamed(a.id, row.Name) != nil || mb.UIDNext > row.UIDNext ||
		mb.Messages != row.Messages || mb.Bytes != row.Bytes || mb.Unseen != row.Unseen || mb.Deleted != row.Deleted:
		return covey.Errorf(covey.Corrupt, "the copy of mailbox %q has %d messages of %d bytes, but the original has %d of %d",
			row.Name, mb.Messages, mb.Bytes, row.Messages, row.Bytes)
	}
	if acct := a.t.account(a.id); acct != nil && row.Use == Collection {
		acct.messages -= int64(mb.Messages) // counted as mail while the copy had no special use
	}
	id := mb.ID
	mb.Mailbox = row.Mailbox
	mb.ID, mb.Account, mb.horizon, mb.runs = id, a.id, row.horizon, uint32(len(row.expunged))
	mb.changeLog = changeLog{from: mb.HighestModSeq}
	a.t.putMailbox(mb)
	a.t.countsChanged(mb)
	for _, run := range row.expunged {
		a.t.addExpunged(id, run.modSeq, []UIDRange{run.uids})
	}
	for _, r := range row.renewals {
		a.t.addRenewal(id, r)
	}
	a.t.putMoveRow(moveKey{mailboxIDRow, a.id, uint64(id)}, moveRow{detail: row.object.encode(nil)})
	return nil
}

// movedAccount has the account's row and its subscriptions.
type movedAccount struct {
	lastValidity          uint32
	hidden, subscriptions []string
}

func (row movedAccount) store(a *arrival) error {
	if acct := a.t.account(a.id); acct != nil {
		acct.lastValidity, acct.hidden = row.lastValidity, row.hidden
		a.t.putAccount(acct)
	}
	for _, name := range row.subscriptions {
		a.t.subscribe(a.id, name)
	}
	return nil
}

func (row formerValue) store(a *arrival) error {
	row.key.account = a.id
	a.t.addFormer(row.key, a.mailboxID(row.owner), a.entry.Index)
	return nil
}

// movedRetained adds or updates a retained entry. If only the ID is set, it removes the entry.
type movedRetained struct {
	Retained
	thread ObjectID
}

func (row *movedRetained) store(a *arrival) error {
	k := a.newRetainer(a.id, Retention{Time: row.Deleted})
	defer k.finish()
	if id := a.staged(stagedRetainedRow, row.ID); id != 0 {
		switch e := a.t.retained(id); {
		case e == nil: // it has expired here
		case row.Mailbox == 0:
			k.purge(e)
		case e.IsFolder():
			k.count(e, -1)
			e.Successor = a.mailboxID(row.Successor)
			k.count(e, 1)
			a.t.putRetained(e)
		case e.Removal != row.Removal:
			k.mark(e, row.Removal, row.UserDeleted)
		}
		return nil
	}
	if row.Mailbox == 0 {
		return nil
	}
	e := row.Retained
	if !e.IsFolder() {
		e.Message.Body = covey.BodyID(a.staged(stagedBodyRow, uint64(e.Message.Body)))
		extents, ok := a.t.extents(e.Message.Body)
		if !ok {
			return nil // it was purged before its body could be read
		}
		e.Index, e.Message.Size = a.entry.Index, sizeOf(extents)+int64(len(e.Message.Prefix))
		e.Message.Conversation = a.conversation(e.Message.Conversation, row.thread)
		a.t.ref(e.Message.Body, 1)
	}
	e.Mailbox, e.Successor = a.mailboxID(e.Mailbox), a.mailboxID(e.Successor)
	k.add(&e)
	a.t.putMoveRow(moveKey{stagedRetainedRow, a.id, row.ID}, moveRow{value: e.ID})
	return nil
}

type movedRecord Record

func (row *movedRecord) store(a *arrival) error {
	r := Record(*row)
	r.Version = a.entry.Index // fingerprints rely on later writes having higher versions
	if r.Kind == ReplyRecord && len(r.Value) > 0 {
		if body := a.staged(stagedBodyRow, row.Version); body != 0 {
			r.Version = body
		}
	}
	if id, err := strconv.ParseUint(r.Key, 10, 62); r.Kind == JunkExpiryRecord && err == nil {
		r.Key = strconv.FormatUint(uint64(a.mailboxID(covey.MailboxID(id))), 10)
	}
	a.t.putRecord(a.id, &r)
	return nil
}

// movedOutgoing is a locked outbound message.
type movedOutgoing struct {
	OutgoingMessage
	draft Located // from its copyRecord; zero if it has none
}

func (row *movedOutgoing) store(a *arrival) error {
	msg := row.OutgoingMessage
	if msg.Account, msg.Number = a.id, a.staged(stagedBodyRow, row.Number); msg.Number == 0 {
		return covey.Errorf(covey.Corrupt, "outbound message %d has no body", row.Number)
	}
	if a.t.outgoing(msg.Number) != nil {
		return nil
	}
	waiting := 0
	for _, rcpt := range msg.Recipients {
		if rcpt.State.pending() {
			waiting++
		}
		if !rcpt.State.finished() {
			msg.Unfinished++
		}
	}
	if msg.Unfinished == 0 || a.outgoing.recipients+len(msg.Recipients) > maxOutgoingRows {
		return covey.Errorf(covey.Limit, "outbound message %d is finished, or the outbound queue is full", row.Number)
	}
	a.t.addOutgoing(&msg)
	for i := range msg.Recipients {
		a.outgoingChanges.note(&msg.Recipients[i])
	}
	a.t.ref(covey.BodyID(msg.Number), 1)
	a.outgoing.messages++
	a.outgoing.recipients += len(msg.Recipients)
	a.outgoing.waiting += waiting
	a.t.putMoveRow(moveKey{lockedRow, a.id, msg.Number}, moveRow{})
	if row.draft.Mailbox != 0 && !msg.NotBefore.IsZero() {
		at := wire.AppendUint(wire.AppendUint(nil, uint64(a.mailboxID(row.draft.Mailbox))), uint64(row.draft.UID))
		a.t.putRecord(a.id, &Record{Kind: copyRecord, Key: copyID(a.id, msg.Number).key, Value: at, Time: msg.Time, Version: a.entry.Index})
	}
	return nil
}

// movedDelivery is an unconfirmed delivery. Deliveries are identified by their log index, so a
// command can store only one.
type movedDelivery struct{ *delivery }

func (row movedDelivery) store(a *arrival) error {
	d := row.delivery
	d.id, d.index = derivedID(d.id, a.from, a.id), a.entry.Index
	if last := a.unconfirmed.newest; a.unconfirmed.byID[d.id] != nil || last != nil && last.index == d.index {
		return nil
	}
	for i := range d.placed {
		p := &d.placed[i]
		p.Mailbox, p.Outgoing = a.mailboxID(p.Mailbox), a.staged(stagedBodyRow, p.Outgoing)
	}
	if !slices.Contains(d.claimed, true) {
		d.claimed = nil
	}
	a.unconfirmed.add(d)
	return nil
}
