package imapd

import (
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A need says what is to be known of messages that are sorted or threaded. Each has what
// those before it have.
type need uint8

const (
	needNothing  need = iota // beside size and dates of the mailbox
	needHeading              // headed.heading
	needEnvelope             // headed.envelope
)

// How many messages are read at a time: others wait for the shard meanwhile.
const (
	batchHeadings  = 2000
	batchEnvelopes = 200
)

// A headed message is one with what lists and threads are made of.
type headed struct {
	*storage.Message
	heading  message.Heading
	envelope message.Envelope
}

// sent returns the sent date of RFC 5256 section 2.2, in Unix seconds.
func (m *headed) sent() int64 {
	if m.heading.Sent != 0 {
		return m.heading.Sent
	}
	return m.Date.Unix()
}

// errBare ends the reading of headings at a message that has none yet.
var errBare = errors.New("a message without heading")

// readHeaded calls fn for messages, in the order of the mailbox. fn keeps nothing of them.
func (s *session) readHeaded(c *scan, uids []storage.UIDRange, n need, fn func(*headed) error) error {
	q := storage.Query{Heading: n == needHeading, Summary: n == needEnvelope}
	var h headed
	for len(uids) > 0 {
		if err := c.Yield(); err != nil {
			return err
		}
		size := uint32(batchHeadings)
		if q.Summary {
			size = batchEnvelopes
		}
		q.UIDs, uids = storage.Take(uids, size)
		last, bare := covey.UID(0), false
		err := s.view.Messages(c.Context(), q, func(m *storage.Message) error {
			if bare = bare || q.Heading && m.Heading == nil; bare && !q.Summary {
				return errBare
			}
			h.Message, last = m, m.UID
			if err := h.read(n); err != nil {
				return err
			}
			return fn(&h)
		})
		if errors.Is(err, errBare) { // the rest once more, with summaries
			done := uidset.Intersect(q.UIDs, []storage.UIDRange{{First: 1, Last: last}})
			uids = append(storage.Subtract(q.UIDs, done), uids...)
		} else if err != nil {
			return err
		}
		q.Summary = n == needEnvelope || bare
	}
	return nil
}

// read makes the message what need asks for.
func (m *headed) read(n need) (err error) {
	if n == needHeading && m.Heading != nil {
		return m.heading.Decode(m.Heading)
	}
	if n == needNothing {
		return nil
	}
	if m.envelope, err = message.BorrowEnvelope(m.Summary); n == needHeading {
		m.heading = message.HeadingOf(&message.Summary{Header: m.envelope})
	} else if t, ok := m.envelope.Sent(); ok {
		m.heading.Sent = t.Unix()
	} else {
		m.heading.Sent = 0
	}
	return err
}
