package storage

import (
	"slices"

	"github.com/covey-mail/covey/internal/wire"
)

// typeMeetings is a prefix of version 16 with the Meeting of each of a Deliver's Filed, followed by a
// complete Deliver of a lower version.
const typeMeetings = 69

// appendMeetingsPrefix appends the typeMeetings prefix if c needs it.
func appendMeetingsPrefix(b []byte, c Command) []byte {
	d, ok := c.(Deliver)
	if !ok || !slices.ContainsFunc(d.Filed, func(f Filed) bool { return f.Meeting != nil }) {
		return b
	}
	b = wire.AppendUint(append(b, version16, typeMeetings), uint64(len(d.Filed)))
	for _, f := range d.Filed {
		b = wire.AppendBool(b, f.Meeting != nil)
		if f.Meeting != nil {
			b = f.Meeting.encode(b)
		}
	}
	return b
}

func (r decoder) withMeetings() Command {
	list := make([]*RecordChange, r.Count(1))
	for i := range list {
		if r.Bool() {
			list[i] = new(r.recordChange())
		}
	}
	rest := r.Raw(r.Len())
	if len(rest) > 0 && rest[0] < version16 {
		c, _ := Decode(rest) // nil after an error
		if d, ok := c.(Deliver); ok && len(d.Filed) == len(list) {
			for i, record := range list {
				d.Filed[i].Meeting = record
			}
			return d
		}
	}
	r.Fail("malformed command after the prefix with meeting records")
	return nil
}
