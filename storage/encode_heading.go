package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

func (r decoder) commandV4(typ byte) Command {
	switch typ {
	case typeDeliver:
		f := r.Byte()
		if f&flagHeading == 0 || f&^(flagsV2|flagsV3|flagHeading) != 0 {
			r.Fail("unknown delivery flags")
		}
		return r.deliver(f)
	case typeAppend:
		c := r.append()
		c.Heading, c.Summary, c.Body = r.heading(), r.Bytes(), r.body()
		return c
	case typeDescribe:
		return r.describe()
	case typeSaveRecent:
		return r.saveRecent()
	}
	r.Fail("unknown command type for version 4")
	return nil
}

// appendHeading appends threading data, if there is any. It requires version 4 of the format.
func appendHeading(b, heading []byte) []byte {
	if len(heading) == 0 {
		return b
	}
	return wire.AppendBytes(b, heading)
}

func (r decoder) heading() []byte {
	b := r.Bytes()
	if len(b) == 0 {
		r.Fail("empty heading")
	}
	return b
}

func (c Describe) encode(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(b, uint64(c.Upto)), uint64(len(c.Bodies)))
	for _, described := range c.Bodies {
		b = wire.AppendBytes(wire.AppendUint(b, uint64(described.Body)), described.Heading)
	}
	return b
}

func (r decoder) describe() Describe {
	c := Describe{Upto: covey.BodyID(r.Uint())}
	if n := r.Count(2); n > 0 {
		c.Bodies = make([]Described, n)
		for i := range c.Bodies {
			c.Bodies[i] = Described{covey.BodyID(r.Uint()), r.Bytes()}
		}
	}
	return c
}

func (c SaveRecent) encode(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(c.Boxes)))
	for _, box := range c.Boxes {
		b = wire.AppendUint(wire.AppendUint(b, uint64(box.Account)), uint64(box.Mailbox))
		b = wire.AppendUint(b, uint64(box.Recent))
	}
	return b
}

func (r decoder) saveRecent() SaveRecent {
	var c SaveRecent
	if n := r.Count(3); n > 0 {
		c.Boxes = make([]RecentBox, n)
		for i := range c.Boxes {
			c.Boxes[i] = RecentBox{r.account(), r.mailbox(), covey.UID(r.uint32())}
		}
	}
	return c
}
