package storage

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// Decode decodes the output of Encode. Byte slices in the result alias b. Decode checks only the
// syntax; values are validated when the command is applied. Errors are of kind covey.Corrupt.
func Decode(b []byte) (Command, error) {
	r := decoder{wire.NewReader(b)}
	var c Command
	switch r.Byte() {
	case version1:
		c = r.commandV1(r.Byte())
	case version2:
		c = r.commandV2(r.Byte())
	case version3:
		c = r.commandV3(r.Byte())
	case version4:
		c = r.commandV4(r.Byte())
	case version5:
		c = r.commandV5(r.Byte())
	case version6:
		c = r.commandV6(r.Byte())
	case version7:
		c = r.commandV7(r.Byte())
	case version8:
		c = r.commandV8(r.Byte())
	case version9:
		c = r.commandV9(r.Byte())
	case version10:
		c = r.commandV10(r.Byte())
	case version11:
		c = r.moveCommand(r.Byte())
	case version12:
		c = r.commandV12(r.Byte())
	case version13:
		c = r.commandV13(r.Byte())
	case version14:
		c = r.commandV14(r.Byte())
	case version15:
		c = r.commandV15(r.Byte())
	case version16:
		c = r.commandV16(r.Byte())
	case version17:
		c = r.commandV17(r.Byte())
	default:
		r.Fail("unknown command version")
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	return c, nil
}

func (r decoder) commandV13(typ byte) Command {
	switch typ {
	case typeOwners:
		return r.withOwners()
	case typeUndeleteIdentical:
		c := r.undelete()
		c.KeepIdentical = true
		return c
	}
	r.Fail("unknown command type for version 13")
	return nil
}

func (r decoder) commandV14(typ byte) Command {
	if typ != typeUndeleteToInbox {
		r.Fail("unknown command type for version 14")
		return nil
	}
	c := r.undelete()
	c.KeepIdentical, c.ToInbox = true, true
	return c
}

// A decoder reads the fields that commands have in common.
type decoder struct{ *wire.Reader }

func (r decoder) commandV1(typ byte) Command {
	switch typ {
	case typeChunk:
		c := Chunk{Upload: r.delivery(), N: r.uint32(), Time: r.time()}
		c.Sum, c.Data = r.Uint32(), r.Bytes()
		return c
	case typeAbort:
		return Abort{Upload: r.delivery()}
	case typeDeliver:
		return r.deliver(0)
	case typeAppend:
		c := r.append()
		c.Summary, c.Body = r.Bytes(), r.body()
		return c
	case typeStoreFlags:
		return StoreFlags{
			Account: r.account(), Mailbox: r.mailbox(), UIDs: r.ranges(), Op: FlagOp(r.Byte()),
			Flags: r.flags(), UnchangedSince: covey.ModSeq(r.Uint()), Conditional: r.Bool(),
		}
	case typeExpunge:
		return Expunge{Account: r.account(), Mailbox: r.mailbox(), UIDs: r.ranges(), OnlyDeleted: r.Bool()}
	case typeCopy:
		return Copy{
			Account: r.account(), Mailbox: r.mailbox(), UIDs: r.ranges(), To: r.String(),
			Time: r.time(), Quota: r.Int(), Move: r.Bool(),
		}
	case typeCreateMailbox:
		return CreateMailbox{
			Account: r.account(), Name: r.String(), Use: SpecialUse(r.Byte()), Time: r.time(),
			IfMissing: r.Bool(), Most: r.uint32(),
		}
	case typeDeleteMailbox:
		return DeleteMailbox{Account: r.account(), Name: r.String()}
	case typeRenameMailbox:
		return RenameMailbox{Account: r.account(), From: r.String(), To: r.String(), Time: r.time()}
	case typeSubscribe:
		return Subscribe{Account: r.account(), Name: r.String(), On: r.Bool()}
	case typeDropAccount:
		return DropAccount{Account: r.account()}
	case typeConfirm:
		return Confirm{IDs: r.deliveries()}
	}
	r.Fail("unknown command type")
	return nil
}

func (r decoder) commandV2(typ byte) Command {
	switch typ {
	case typeDeliver:
		f := r.Byte()
		if f == 0 || f&^flagsV2 != 0 {
			r.Fail("unknown delivery flags")
		}
		return r.deliver(f)
	case typeConfirm:
		return Confirm{IDs: r.deliveries(), Remember: true}
	case typeEnqueue:
		return r.enqueue()
	case typeDequeue:
		return r.dequeue()
	}
	r.Fail("unknown command type for version 2")
	return nil
}

func (r decoder) commandV10(typ byte) Command {
	switch typ {
	case typeVerdict:
		return r.withVerdict()
	}
	r.Fail("unknown command type for version 10")
	return nil
}

func (r decoder) deliver(flags byte) Deliver {
	c := Deliver{
		MatchConfirmed: flags&flagMatchConfirmed != 0, RememberConfirmed: flags&flagRememberConfirmed != 0, AskAboutResends: flags&flagAskAboutResends != 0,
		ID: r.delivery(), Time: r.time(),
	}
	copy(c.Hash[:], r.Raw(len(c.Hash)))
	if n := r.Count(3); n > 0 {
		c.Recipients = make([]Recipient, n)
		for i := range c.Recipients {
			c.Recipients[i] = Recipient{Account: r.account(), Mailbox: r.name(), Prefix: r.Bytes()}
		}
	}
	c.Confirmed = r.deliveries()
	if c.AskAboutResends {
		c.NotResendOf, c.ResendOf = r.deliveries(), r.deliveries()
	}
	r.nonlocal(&c, flags)
	if flags&flagHeading != 0 {
		c.Heading = r.heading()
	}
	c.Summary, c.Body = r.Bytes(), r.body()
	return c
}

// append decodes an Append up to and including its Quota field.
func (r decoder) append() Append {
	return Append{
		Account: r.account(), Mailbox: r.String(), Time: r.time(), Date: r.time(), Flags: r.flags(), Quota: r.Int(),
	}
}

func (r decoder) deliveries() []covey.DeliveryID { return ReadDeliveryIDs(r.Reader) }

// ReadDeliveryIDs decodes the output of AppendDeliveryIDs. It returns nil for an empty list.
func ReadDeliveryIDs(r *wire.Reader) []covey.DeliveryID {
	n := r.Count(3)
	if n == 0 {
		return nil
	}
	ids := make([]covey.DeliveryID, n)
	for i := range ids {
		ids[i] = decoder{r}.delivery()
	}
	return ids
}

func (r decoder) account() covey.AccountID { return covey.AccountID(r.Uint()) }

func (r decoder) mailbox() covey.MailboxID { return covey.MailboxID(r.Uint()) }

// name decodes a mailbox name, avoiding an allocation for INBOX.
func (r decoder) name() string {
	if b := r.Bytes(); string(b) != Inbox {
		return string(b)
	}
	return Inbox
}

func (r decoder) uint32() uint32 {
	v := r.Uint()
	if v > 1<<32-1 {
		r.Fail("number exceeds 32 bits")
		return 0
	}
	return uint32(v)
}

func (r decoder) delivery() covey.DeliveryID {
	return covey.DeliveryID{Node: covey.NodeID(r.Uint()), Boot: r.Uint(), Seq: r.Uint()}
}

func (r decoder) time() time.Time { return time.Unix(r.Int(), 0).UTC() }

func (r decoder) flags() covey.Flags {
	return covey.Flags{System: covey.SystemFlags(r.Byte()), Keywords: r.Strings()}
}

func (r decoder) ranges() []UIDRange {
	n := r.Count(2)
	if n == 0 {
		return nil
	}
	list := make([]UIDRange, n)
	for i := range list {
		list[i] = UIDRange{covey.UID(r.uint32()), covey.UID(r.uint32())}
	}
	return list
}

func (r decoder) body() Body {
	var b Body
	if b.Chunks = r.uint32(); b.Chunks > 0 {
		b.Upload = r.delivery()
	}
	b.Size, b.Sum, b.Inline = r.Int(), r.Uint32(), r.Bytes()
	return b
}
