package imapd

import (
	"fmt"
	"math"

	"github.com/emersion/go-imap/v2"
)

// minBatchSize is the smallest batch that a client may request (RFC 10022 section 3).
const minBatchSize = 500

// uidBatches handles UIDBATCHES (RFC 10022). It reports the UID ranges that divide the mailbox into
// batches of the requested size, newest first. It is cheap, so repeated requests are not limited.
func (s *session) uidBatches(c *command) error {
	c.sp()
	size, first, last := uint64(c.nzNumber()), uint64(1), uint64(math.MaxUint32)
	if c.more() {
		first = uint64(c.nzNumber())
		c.expect(':')
		if last = uint64(c.nzNumber()); last < first && c.err == nil {
			c.fail(&imap.Error{Type: imap.StatusResponseTypeBad, Code: imap.ResponseCodeClientBug, Text: "Batch range must be in ascending order"})
		}
	}
	if err := c.end(); err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	if size < minBatchSize {
		return no("TOOFEW", fmt.Sprintf("Batch size must be at least %d", minBatchSize))
	}
	s.buf = fmt.Appendf(s.buf, "* UIDBATCHES (TAG %s)", appendQuoted(nil, c.tag))
	all, sep := uint64(s.view.Len()), byte(' ')
	for n := first; n <= last && (n-1)*size < all; n++ {
		high := all - (n-1)*size
		low := high - min(high, size) + 1
		s.buf = appendNumber(append(s.buf, sep), uint32(s.view.UID(uint32(high))))
		s.buf = appendNumber(append(s.buf, ':'), uint32(s.view.UID(uint32(low))))
		s.writeIfFull()
		sep = ','
	}
	s.line("")
	return nil
}
