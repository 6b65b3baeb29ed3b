package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// encodeFiled writes what filters have added, and behind it the rest of the Deliver as Encode
// writes one without: so each new form of a Deliver can have both.
func (c Deliver) encodeFiled(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(c.Filed)))
	for _, f := range c.Filed {
		b = append(wire.AppendUint(b, uint64(f.Recipient)), byte(f.Flags))
		if b = wire.AppendBool(b, f.Note != nil); f.Note != nil {
			b = f.Note.encode(b)
		}
	}
	c.Filed, c.LimitPerKind = nil, false // both are written already
	return AppendEncoded(b, c)
}

// command7 reads a command that needs version 7.
func (r decoder) command7(typ byte) Command {
	if typ != typeFiled {
		r.Fail("unknown type of a command of version 7")
		return nil
	}
	list := make([]Filed, r.Count(3))
	if len(list) == 0 {
		r.Fail("a delivery without what filters have added")
		return nil
	}
	for i := range list {
		list[i] = Filed{Recipient: r.uint32(), Flags: covey.SystemFlags(r.Byte())}
		if r.Bool() {
			change := r.recordChange()
			list[i].Note = &change
		}
	}
	rest := r.Raw(r.Len())
	if len(rest) < 2 || rest[1] != typeDeliver {
		r.Fail("filters have added to what is no delivery")
		return nil
	}
	c, err := Decode(rest)
	if err != nil {
		r.Fail("delivery behind what filters have added")
		return nil
	}
	d := c.(Deliver)
	d.Filed = list
	return d
}
