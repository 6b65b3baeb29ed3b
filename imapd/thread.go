package imapd

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/thread"
	"github.com/covey-mail/covey/mailbox/uidset"
)

var threadAlgorithms = map[string]thread.Algorithm{
	"ORDEREDSUBJECT": thread.OrderedSubject, "REFERENCES": thread.References, "REFS": thread.Refs,
}

// thread handles THREAD (RFC 5256 section 3).
func (s *session) thread(c *command) error {
	p := searchParser{cursor: &c.cursor}
	c.sp()
	algorithm, known := threadAlgorithms[strings.ToUpper(c.atom())]
	if !known && c.err == nil {
		c.fail(bad("Unknown threading algorithm"))
	}
	p.spCharset()
	q := searchQuery{key: p.program()}
	if err := c.end(); err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	if p.modseq {
		s.enableCondstore()
	}
	found, err := s.find(&q)
	if err != nil {
		return err
	}
	if err := s.reserve(int64(uidset.Count(found)) * threadMemory); err != nil {
		return err
	}
	var threads []thread.Thread
	if len(found) > 0 {
		err = s.scan(func(sc *scan) error {
			b := thread.New(algorithm)
			err := s.readSortInputs(sc, found, needHeading, func(m *sortInput) error {
				b.Add(s.messageNumber(m.UID, c.uid), m.Date.Unix(), &m.heading)
				return nil
			})
			if err == nil {
				threads = b.Threads()
			}
			return err
		})
	}
	if err != nil {
		return err
	}
	s.buf = append(s.buf, "* THREAD"...)
	for i, t := range threads {
		if i == 0 {
			s.buf = append(s.buf, ' ')
		}
		s.buf = t.Append(s.buf)
		s.writeIfFull()
	}
	s.line("")
	return nil
}

// messageNumber returns the UID or the sequence number of a message.
func (s *session) messageNumber(uid covey.UID, byUID bool) uint32 {
	if byUID {
		return uint32(uid)
	}
	return s.view.Seq(uid)
}
