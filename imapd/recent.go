package imapd

import (
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// tellSize tells how many messages there are and, as RFC 3501 has it, how many of them are
// recent, unless the client knows that.
func (s *session) tellSize(messages uint32) {
	s.line("* %d EXISTS", messages)
	if s.rev2 {
		return
	}
	s.lookForRecent()
	if n := int64(uidset.Count(s.view.Within(s.recent))); n != s.recentTold {
		s.recentTold = n
		s.line("* %d RECENT", n)
	}
}

// lookForRecent finds out which of the latest messages no session has been told of before
// (RFC 3501 section 2.3.2). Those of a read-only session stay recent for others.
func (s *session) lookForRecent() {
	last := s.view.LastUID()
	if last <= s.looked {
		return
	}
	first := s.view.Recent()
	if !s.readOnly {
		first = s.view.TakeRecent()
	}
	if first = max(first, s.looked+1); first <= last {
		s.recent = uidset.Normalize(append(s.recent, storage.UIDRange{First: first, Last: last}))
	}
	s.looked = last
}

// countRecent returns how many messages of a mailbox are recent: of the selected one those
// that are so in this session.
func (s *session) countRecent(box *storage.Mailbox) (uint32, error) {
	if s.view != nil && s.view.Mailbox().ID == box.ID {
		return uidset.Count(s.view.Within(s.recent)), nil
	}
	ctx, cancel := s.op()
	defer cancel()
	return s.account.CountRecent(ctx, box)
}

// appendMessageFlags appends the flags of a message of the selected mailbox, \Recent too.
func (s *session) appendMessageFlags(b []byte, m *storage.Message) []byte {
	if !uidset.Contains(s.recent, m.UID) {
		return appendFlags(b, m.Flags)
	}
	b = append(b, "(\\Recent"...)
	rest := len(b)
	if b = appendFlags(b, m.Flags); b[rest+1] == ')' {
		return append(b[:rest], ')')
	}
	b[rest] = ' '
	return b
}
