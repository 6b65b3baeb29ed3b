package imapd

import (
	"strconv"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A numSet is a sequence-set of RFC 3501: message numbers or UIDs.
type numSet struct {
	ranges imap.SeqSet // in either order; 0 stands for "*"
	saved  bool        // "$": the result of the last SEARCH (RFC 5182)
}

// spSet reads a space and a sequence-set.
func (c *cursor) spSet() numSet {
	c.sp()
	return c.set()
}

// set reads a sequence-set.
func (c *cursor) set() numSet {
	if c.accept('$') {
		return numSet{saved: true}
	}
	var s numSet
	for {
		r := imap.SeqRange{Start: c.setNumber()}
		r.Stop = r.Start
		if c.accept(':') {
			r.Stop = c.setNumber()
		}
		s.ranges = append(s.ranges, r)
		if !c.accept(',') {
			return s
		}
	}
}

func (c *cursor) setNumber() uint32 {
	if c.accept('*') {
		return 0
	}
	return c.nzNumber()
}

// resolve returns the set as ascending, disjoint ranges with last for "*". With
// last 0 there is nothing that "*" could be, and a range to it is empty.
func (s numSet) resolve(last uint32) []storage.UIDRange {
	out := make([]storage.UIDRange, 0, len(s.ranges))
	for _, r := range s.ranges {
		if last == 0 && (r.Start == 0 || r.Stop == 0) {
			continue
		}
		if r.Start == 0 {
			r.Start = last
		}
		if r.Stop == 0 {
			r.Stop = last
		}
		out = append(out, storage.UIDRange{First: covey.UID(min(r.Start, r.Stop)), Last: covey.UID(max(r.Start, r.Stop))})
	}
	return uidset.Union(out)
}

// highest returns the largest number of the ranges without "*".
func (s numSet) highest() uint32 {
	var n uint32
	for _, r := range s.ranges {
		if r.Start != 0 && r.Stop != 0 {
			n = max(n, r.Start, r.Stop)
		}
	}
	return n
}

// appendRanges appends ranges as a sequence-set.
func appendRanges(b []byte, rs []storage.UIDRange) []byte {
	for i, r := range rs {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendNumber(b, uint32(r.First))
		if r.Last != r.First {
			b = appendNumber(append(b, ':'), uint32(r.Last))
		}
	}
	return b
}

func appendNumber(b []byte, n uint32) []byte { return strconv.AppendUint(b, uint64(n), 10) }
