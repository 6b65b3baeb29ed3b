package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// typeWriteObjects is a WriteObjects, in version 16.
const typeWriteObjects = 68

func (c WriteObjects) appendTo(b []byte) []byte {
	b = wire.AppendUint(append(b, typeWriteObjects), uint64(c.Account))
	b = wire.AppendInt(appendTime(b, c.Time), c.Quota)
	b = wire.AppendList(b, c.Edits, appendCollectionEdit)
	b = wire.AppendInt(appendTime(b, c.Retain.Time), c.Retain.Limit)
	b = wire.AppendUint(b, c.Purge)
	b = wire.AppendBytes(b, c.Heading)
	return appendBody(wire.AppendBytes(b, c.Summary), c.Body)
}

func appendCollectionEdit(b []byte, e CollectionEdit) []byte {
	b = wire.AppendBytes(b, e.Name)
	b = wire.AppendUint(b, uint64(e.UIDValidity))
	b = wire.AppendUint(b, uint64(e.UIDNext))
	b = wire.AppendBool(b, e.Retain)
	b = wire.AppendList(b, e.Remove, func(b []byte, uid covey.UID) []byte { return wire.AppendUint(b, uint64(uid)) })
	b = wire.AppendBool(b, e.Add != nil)
	if e.Add == nil {
		return b
	}
	b = append(wire.AppendBytes(b, e.Add.Prefix), byte(e.Add.Flags))
	return wire.AppendUint(b, uint64(e.Add.SameAs))
}

func (r decoder) commandV16(typ byte) Command {
	if typ == typeMeetings {
		return r.withMeetings()
	}
	if typ != typeWriteObjects {
		r.Fail("unknown command type for version 16")
		return nil
	}
	c := WriteObjects{Account: r.account(), Time: r.time(), Quota: r.Int()}
	for range r.Count(6) {
		c.Edits = append(c.Edits, r.collectionEdit())
	}
	c.Retain = Retention{Time: r.time(), Limit: r.Int()}
	c.Purge = r.Uint()
	c.Heading, c.Summary, c.Body = r.Bytes(), r.Bytes(), r.body()
	return c
}

func (r decoder) collectionEdit() CollectionEdit {
	e := CollectionEdit{Name: r.String(), UIDValidity: r.uint32(), UIDNext: covey.UID(r.uint32()), Retain: r.Bool()}
	for range r.Count(1) {
		e.Remove = append(e.Remove, covey.UID(r.uint32()))
	}
	if r.Bool() {
		e.Add = &NewObject{Prefix: r.Bytes(), Flags: covey.SystemFlags(r.Byte()), SameAs: covey.BodyID(r.Uint())}
	}
	return e
}
