package imapd

import (
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// writeExists sends EXISTS and, for IMAP4rev1, RECENT if that count has changed.
func (s *session) writeExists(messages uint32) {
	s.line("* %d EXISTS", messages)
	if s.rev2 {
		return
	}
	s.updateRecent()
	if n := int64(uidset.Count(s.view.Within(s.recent))); n != s.recentSent {
		s.recentSent = n
		s.line("* %d RECENT", n)
	}
}

// updateRecent determines which new messages no other session has seen (RFC 3501 section 2.3.2). A
// read-only session leaves them recent for others.
func (s *session) updateRecent() {
	last := s.view.LastUID()
	if last <= s.recentChecked {
		return
	}
	first := s.view.Recent()
	if !s.readOnly {
		first = s.view.TakeRecent()
	}
	if first = max(first, s.recentChecked+1); first <= last {
		s.recent = uidset.Normalize(append(s.recent, storage.UIDRange{First: first, Last: last}))
	}
	s.recentChecked = last
}

// countRecent returns the number of recent messages in a mailbox. For the selected mailbox, it
// counts those that are recent in this session.
func (s *session) countRecent(box *storage.Mailbox) (uint32, error) {
	if s.view != nil && s.view.Mailbox().ID == box.ID {
		return uidset.Count(s.view.Within(s.recent)), nil
	}
	ctx, cancel := s.op()
	defer cancel()
	return s.account.CountRecent(ctx, box)
}

// appendMessageFlags appends the flags of a message in the selected mailbox, including \Recent.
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
