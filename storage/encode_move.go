package storage

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// Command types of version 11. The values are persisted.
const (
	typeMoveStep = 41
	typeMoveBody = 42
	typeMoveRows = 43
)

// MoveRows.Rows is a sequence of rows, each a tag and then its fields. The values are persisted.
const (
	tagExpunge = iota + 1
	tagMessage
	tagMailbox
	tagAccount
	tagFormer
	tagRetained
	tagRecord
	tagOutgoing
	tagDelivery
)

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = wire.AppendUint(b, v)
	}
	return b
}

func (op MoveOp) hasBatch() bool { return op == MoveDepart || op == MoveActivate || op == MoveAbandon }

func (c MoveStep) encode(b []byte) []byte {
	b = appendTime(appendDelivery(wire.AppendUint(append(b, byte(c.Op)), uint64(c.Account)), c.Move), c.Time)
	b = appendUints(appendUints(b, uint64(c.Peer), c.Version, uint64(c.LastMailbox), c.LastRetained, uint64(len(c.Outgoing))), c.Outgoing...)
	if c.Op.hasBatch() && c.Batch > 0 {
		b = wire.AppendUint(b, c.Batch)
	}
	return b
}

func (c MoveBody) encode(b []byte) []byte {
	b = c.Object.encode(wire.AppendUint(appendDelivery(wire.AppendUint(b, uint64(c.Account)), c.Move), uint64(c.ID)))
	return appendBody(wire.AppendBytes(wire.AppendBytes(b, c.Heading), c.Summary), c.Body)
}

func (c MoveRows) encode(b []byte) []byte {
	return wire.AppendBytes(wire.AppendUint(appendDelivery(wire.AppendUint(b, uint64(c.Account)), c.Move), c.Batch), c.Rows)
}

func (r decoder) moveCommand(typ byte) Command {
	switch typ {
	case typeMoveStep:
		c := MoveStep{
			Op: MoveOp(r.Byte()), Account: r.account(), Move: r.delivery(), Time: r.time(),
			Peer: covey.ShardID(r.uint32()), Version: r.Uint(), LastMailbox: r.mailbox(), LastRetained: r.Uint(),
		}
		for range r.Count(1) {
			c.Outgoing = append(c.Outgoing, r.Uint())
		}
		if c.Op.hasBatch() && r.Len() > 0 {
			if c.Batch = r.Uint(); c.Batch == 0 {
				r.Fail("batch number")
			}
		}
		return c
	case typeMoveBody:
		return MoveBody{r.account(), r.delivery(), MovedBody{covey.BodyID(r.id()), r.object(), r.Bytes(), r.Bytes()}, r.body()}
	case typeMoveRows:
		return MoveRows{r.account(), r.delivery(), r.Uint(), r.Bytes()}
	}
	r.Fail("unknown command type for version 11")
	return nil
}

func (o ObjectID) encode(b []byte) []byte { return appendUints(b, uint64(o.Shard), o.Number) }

func (r decoder) object() ObjectID { return ObjectID{covey.ShardID(r.uint32()), r.Uint()} }

// id decodes an ID that must not be 0.
func (r decoder) id() uint64 {
	v := r.Uint()
	if v == 0 || v > maxMoveID {
		r.Fail("ID out of range")
	}
	return v
}

func (r decoder) uid() covey.UID { return covey.UID(r.uint32()) }

func (row movedExpunge) encode(b []byte) []byte {
	return appendRanges(appendUints(b, tagExpunge, uint64(row.mailbox)), row.uids)
}

func (row *movedMessage) encode(b []byte) []byte {
	b = appendUints(b, tagMessage, uint64(row.mailbox), uint64(row.UID), uint64(row.ModSeq), uint64(row.Body), row.Conversation)
	b = wire.AppendBytes(appendTime(appendFlags(b, row.Flags), row.Date), row.Prefix)
	return wire.AppendUints(row.thread.encode(wire.AppendBytes(wire.AppendBytes(b, row.UIDL), row.Origin)), row.ids)
}

func (r decoder) movedMessage() movedRow {
	row := &movedMessage{mailbox: covey.MailboxID(r.id()), Message: Message{
		UID: r.uid(), ModSeq: covey.ModSeq(r.Uint()), Body: covey.BodyID(r.id()), Conversation: r.Uint(),
		Flags: r.flags(), Date: r.time(), Prefix: r.Bytes(), UIDL: r.String(), Origin: r.String(),
	}, thread: r.object()}
	for range r.Count(1) {
		row.ids = append(row.ids, message.Key(r.Uint()))
	}
	if row.UID == 0 || row.UID > MaxUID || row.ModSeq == 0 || row.UIDL != "" && !ValidUIDL(row.UIDL) {
		r.Fail("invalid UID, MODSEQ or UIDL")
	}
	return row
}

func (row *movedMailbox) encode(b []byte) []byte {
	b = wire.AppendBool(append(wire.AppendBytes(appendUints(b, tagMailbox, uint64(row.ID)), row.Name), byte(row.Use)), row.NoSelect)
	b = appendUints(b, uint64(row.UIDValidity), uint64(row.UIDNext), uint64(row.HighestModSeq), uint64(row.Messages),
		uint64(row.Unseen), uint64(row.Deleted), uint64(row.Bytes), uint64(row.Recent))
	b = appendUints(row.object.encode(wire.AppendStrings(b, row.Keywords)), uint64(row.horizon), uint64(len(row.expunged)))
	for _, run := range row.expunged {
		b = appendUints(b, uint64(run.modSeq), uint64(run.uids.First), uint64(run.uids.Last))
	}
	b = wire.AppendUint(b, uint64(len(row.renewals)))
	for _, r := range row.renewals {
		b = appendUints(b, uint64(r.below), uint64(r.validity))
	}
	return b
}

func (r decoder) movedMailbox() movedRow {
	row := &movedMailbox{Mailbox: Mailbox{
		ID: covey.MailboxID(r.id()), Name: r.String(), Use: SpecialUse(r.Byte()), NoSelect: r.Bool(),
		UIDValidity: r.uint32(), UIDNext: r.uid(), HighestModSeq: covey.ModSeq(r.Uint()), Messages: r.uint32(),
		Unseen: r.uint32(), Deleted: r.uint32(), Bytes: int64(r.Uint()), Recent: r.uid(), Keywords: r.Strings(),
	}, object: r.object(), horizon: covey.ModSeq(r.Uint())}
	var last expungedRun
	for range r.Count(3) {
		run := expungedRun{covey.ModSeq(r.Uint()), UIDRange{r.uid(), r.uid()}}
		if run.modSeq < last.modSeq || run.modSeq == last.modSeq && run.uids.First <= last.uids.First {
			r.Fail("expunged UIDs out of order")
		}
		row.expunged, last = append(row.expunged, run), run
	}
	for range r.Count(2) {
		row.renewals = append(row.renewals, renewal{r.uid(), r.uint32()})
	}
	if row.Name == "" || row.Name[0] == 1 {
		r.Fail("invalid mailbox name")
	}
	return row
}

func (row movedAccount) encode(b []byte) []byte {
	return wire.AppendStrings(wire.AppendStrings(appendUints(b, tagAccount, uint64(row.lastValidity)), row.hidden), row.subscriptions)
}

func (row formerValue) encode(b []byte) []byte {
	return appendUints(b, tagFormer, uint64(row.key.name), uint64(row.key.validity), uint64(row.owner))
}

func (row *movedRetained) encode(b []byte) []byte {
	b = appendUints(b, tagRetained, row.ID, uint64(row.Mailbox), uint64(row.Message.Body), uint64(row.Successor))
	return wire.AppendBytes(row.thread.encode(appendTime(b, row.Deleted)), appendRetainedDetail(nil, &row.Retained))
}

func (r decoder) movedRetained() movedRow {
	row := &movedRetained{Retained: Retained{
		ID: r.id(), Mailbox: r.mailbox(), Message: Message{Body: covey.BodyID(r.Uint())}, Successor: r.mailbox(), Deleted: r.time(),
	}, thread: r.object()}
	if decodeRetainedDetail(r.Bytes(), &row.Retained) != nil {
		r.Fail("malformed retained entry")
	}
	return row
}

func (row *movedRecord) encode(b []byte) []byte {
	b = wire.AppendBytes(wire.AppendBytes(append(b, tagRecord, byte(row.Kind)), row.Key), row.Value)
	return wire.AppendUint(appendOptionalTime(appendOptionalTime(b, row.Time), row.Expires), row.Version)
}

func (row *movedOutgoing) encode(b []byte) []byte {
	b = wire.AppendBytes(append(b, tagOutgoing), appendOutgoingMessage(nil, &row.OutgoingMessage))
	b = appendUints(b, row.Number, uint64(row.draft.Mailbox), uint64(row.draft.UID), uint64(len(row.Recipients)))
	for i := range row.Recipients {
		rcpt := &row.Recipients[i]
		b = wire.AppendBytes(wire.AppendBytes(b, appendOutgoingRecipient(nil, rcpt)), rcpt.Domain)
		b = wire.AppendInt(wire.AppendBool(append(b, byte(rcpt.State)), rcpt.Held), seconds(rcpt.Due))
	}
	return b
}

func (r decoder) movedOutgoing() movedRow {
	msg, err := decodeOutgoingMessage(r.Bytes())
	row := &movedOutgoing{OutgoingMessage: *msg}
	row.Number, row.draft = r.id(), Located{r.mailbox(), r.uid()}
	n := r.Count(5)
	for i := 0; i < n && err == nil; i++ {
		var rcpt *OutgoingRecipient
		rcpt, err = decodeOutgoingRecipient(r.Bytes())
		rcpt.Number, rcpt.Domain, rcpt.State, rcpt.Held, rcpt.Due = uint32(i), r.String(), RecipientState(r.Byte()), r.Bool(), fromSeconds(r.Int())
		row.Recipients = append(row.Recipients, *rcpt)
	}
	if err != nil || n > maxRows {
		r.Fail("malformed outbound message")
	}
	return row
}

func (row movedDelivery) encode(b []byte) []byte {
	return wire.AppendBytes(append(b, tagDelivery), appendDelivered(nil, row.delivery))
}

func decodeMovedRows(b []byte) ([]movedRow, error) {
	var rows []movedRow
	r := decoder{wire.NewReader(b)}
	for r.Len() > 0 && r.Err() == nil {
		rows = append(rows, r.movedRow())
	}
	return rows, r.End()
}

func (r decoder) movedRow() movedRow {
	switch r.Byte() {
	case tagExpunge:
		return movedExpunge{covey.MailboxID(r.id()), r.ranges()}
	case tagMessage:
		return r.movedMessage()
	case tagMailbox:
		return r.movedMailbox()
	case tagAccount:
		return movedAccount{r.uint32(), r.Strings(), r.Strings()}
	case tagFormer:
		return formerValue{formerKey{name: int64(r.Uint()), validity: r.uint32()}, covey.MailboxID(r.id())}
	case tagRetained:
		return r.movedRetained()
	case tagRecord:
		row := &movedRecord{Kind: RecordKind(r.Byte()), Key: r.String(), Value: r.Bytes(), Time: r.optionalTime(), Expires: r.optionalTime(), Version: r.Uint()}
		if row.Kind == 0 || row.Kind >= markRecord || !validRecordKey(row.Key) || !row.Expires.IsZero() && row.Expires.Before(time.Unix(0, 0)) {
			r.Fail("invalid record")
		}
		return row
	case tagOutgoing:
		return r.movedOutgoing()
	case tagDelivery:
		d, err := decodeDelivery(r.Bytes())
		if err != nil {
			r.Fail("malformed delivery")
		}
		return movedDelivery{d}
	}
	r.Fail("unknown row")
	return nil
}
