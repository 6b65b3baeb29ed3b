package imapd

import (
	"fmt"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// highestModSeq is the response code that says how far a client is up to date (RFC 7162
// section 3.1.2.1). A mod-sequence is positive, also that of an empty mailbox.
func highestModSeq(n covey.ModSeq) imap.ResponseCode {
	return imap.ResponseCode(fmt.Sprintf("HIGHESTMODSEQ %d", max(n, 1)))
}

// aware notes that the client knows mod-sequences: from now on it is told them (RFC 7162
// section 3.1).
func (s *session) aware() {
	if !s.condstore && s.view != nil {
		s.line("* OK [%s] Highest", highestModSeq(s.upTo()))
	}
	s.condstore = true
}

// synced tells a client how far it is up to date, where it could not know: while expunged
// messages are yet to be told, and once they were (RFC 7162 sections 3.2, 3.2.7 and 6). Else it
// takes the highest mod-sequence that it was told. That of a message which is being changed can
// be higher than what the view knows, and others may have the same.
func (s *session) synced(e *imap.Error) {
	if s.view == nil || !s.condstore {
		return
	}
	told := s.upTo()
	if !s.expunged && s.latest <= told && told == s.view.Mailbox().HighestModSeq {
		return
	}
	s.expunged, s.latest = false, 0
	if e.Code == "" && !s.packing { // a front knows the answer to COMPRESS by its words
		e.Code = highestModSeq(told)
	} else {
		s.line("* OK [%s] Highest", highestModSeq(told))
	}
}

// upTo returns how far the client is up to date.
func (s *session) upTo() covey.ModSeq {
	told := s.view.Told()
	if s.untold != 0 {
		told = min(told, s.untold-1)
	}
	return told
}

// behind is synced for what the client is told between two commands.
func (s *session) behind() {
	if s.view != nil && s.latest > s.upTo() {
		s.line("* OK [%s] Highest", highestModSeq(s.upTo()))
		s.latest = 0
	}
}

// highest returns the highest mod-sequence of messages.
func (s *session) highest(uids []storage.UIDRange) (highest covey.ModSeq, err error) {
	err = s.view.Messages(s.ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
		highest = max(highest, m.ModSeq)
		return nil
	})
	return highest, err
}

// A resync is what a client knows of a mailbox that it selects again (RFC 7162 section
// 3.2.5).
type resync struct {
	uidValidity uint32
	modseq      covey.ModSeq
	known       numSet // UIDs; none: all
}

// selectParams reads what may follow the name in SELECT. r is nil without QRESYNC.
func (c *cursor) selectParams() (condstore bool, r *resync) {
	c.list(maxItems, func() {
		if c.keyword("CONDSTORE", "QRESYNC") == "CONDSTORE" {
			condstore = true
			return
		}
		r = new(resync)
		c.sp()
		c.expect('(')
		r.uidValidity = c.nzNumber()
		c.sp()
		r.modseq = c.modSeq()
		if c.more() && c.peek() != '(' {
			r.known = c.set()
			c.more()
		}
		if c.accept('(') { // numbers and their UIDs, for servers that forget what was expunged
			if c.uidOnly {
				c.fail(uidRequired())
			}
			c.set()
			c.spSet()
			c.expect(')')
		}
		c.expect(')')
	})
	return condstore, r
}

// resync tells what has happened to the mailbox that was selected since the client had it
// last.
func (s *session) resync(r *resync) error {
	last := uint32(s.view.Mailbox().UIDNext) - 1
	if r.uidValidity != s.view.Mailbox().UIDValidity || last == 0 {
		return nil
	}
	known := []storage.UIDRange{{First: 1, Last: covey.UID(last)}}
	if len(r.known.ranges) > 0 {
		known = r.known.resolve(last)
	}
	changed, err := s.tellEarlier(r.modseq, known)
	if err != nil {
		return err
	}
	for i := range changed {
		if seq := s.view.Seq(changed[i].UID); seq != 0 && uidset.Contains(known, changed[i].UID) {
			s.tellMessage(seq, &changed[i])
		}
	}
	return nil
}

// tellEarlier tells which of the messages that a client knows were expunged since, and
// returns those of the mailbox that have changed.
func (s *session) tellEarlier(since covey.ModSeq, known []storage.UIDRange) ([]storage.Message, error) {
	ch, err := s.view.Since(since)
	if err != nil {
		return nil, err
	}
	if gone := uidset.Intersect(ch.Expunged, known); len(gone) > 0 {
		s.line("* VANISHED (EARLIER) %s", appendRanges(nil, gone))
	}
	return ch.Changed, nil
}
