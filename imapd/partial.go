package imapd

import (
	"fmt"

	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A partial is a range of positions in a result, counted from 1 at the start or the end (RFC 9394
// section 3.1). The zero value means that PARTIAL was not given.
type partial struct {
	first, last uint32 // first <= last
	fromEnd     bool
}

// partialRange parses a partial-range. 4:2 is normalized to 2:4, also in the response.
func (c *cursor) partialRange() (p partial) {
	p.fromEnd = c.accept('-')
	p.first = c.nzNumber()
	c.expect(':')
	if p.fromEnd {
		c.expect('-')
	}
	p.last = c.nzNumber()
	if p.first > p.last {
		p.first, p.last = p.last, p.first
	}
	return p
}

// String returns the range as a partial-range.
func (p partial) String() string {
	if p.fromEnd {
		return fmt.Sprintf("-%d:-%d", p.first, p.last)
	}
	return fmt.Sprintf("%d:%d", p.first, p.last)
}

// of returns the part of found that p selects.
func (p partial) of(found []storage.UIDRange) []storage.UIDRange {
	from, to, all := p.first, p.last, uidset.Count(found)
	if p.fromEnd {
		from, to = all-min(to, all)+1, all-min(from-1, all)
	}
	if from > min(to, all) {
		return nil
	}
	upTo, _ := storage.Take(found, min(to, all))
	if from == 1 {
		return upTo
	}
	_, part := storage.Take(upTo, from-1)
	return part
}
