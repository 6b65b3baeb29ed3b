package imapd

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// systemFlags lists the stored system flags (RFC 3501 section 2.3.2).
var systemFlags = [...]struct {
	bit  covey.SystemFlags
	flag imap.Flag
}{
	{covey.Answered, imap.FlagAnswered}, {covey.Flagged, imap.FlagFlagged}, {covey.Deleted, imap.FlagDeleted},
	{covey.Seen, imap.FlagSeen}, {covey.Draft, imap.FlagDraft},
}

// systemFlag returns the bit for a system flag, or 0 for any other flag.
func systemFlag(f imap.Flag) covey.SystemFlags {
	for _, s := range systemFlags {
		if strings.EqualFold(string(f), string(s.flag)) {
			return s.bit
		}
	}
	return 0
}

// flags parses a parenthesized flag list.
func (c *cursor) flags() (list []imap.Flag) {
	c.list(math.MaxInt, func() { list = append(list, c.flag(len(list))) })
	return list
}

// flag parses one flag. n is the number of flags already in the list.
func (c *cursor) flag(n int) imap.Flag {
	if n == covey.MaxKeywords+5 {
		c.fail(overLimit("Too many flags", covey.MaxKeywords+5))
	}
	system := c.accept('\\')
	name := c.atom()
	if len(name) > covey.MaxKeywordLength {
		c.fail(no(imap.ResponseCodeLimit, fmt.Sprintf("Flag too long (limit %d bytes)", covey.MaxKeywordLength)))
	}
	if system {
		name = "\\" + name
		if c.err == nil && systemFlag(imap.Flag(name)) == 0 {
			c.fail(bad("Flag cannot be set"))
		}
	}
	return imap.Flag(name)
}

// mailboxFlags returns the FLAGS of a mailbox with the given keywords.
func mailboxFlags(keywords []string) covey.Flags {
	return covey.Flags{
		System:   covey.Seen | covey.Answered | covey.Flagged | covey.Deleted | covey.Draft,
		Keywords: keywords,
	}
}

// permanentFlags returns mailboxFlags, plus \* if more keywords can be created.
func permanentFlags(keywords []string) covey.Flags {
	if len(keywords) < storage.MaxMailboxKeywords {
		keywords = append(slices.Clip(keywords), string(imap.FlagWildcard))
	}
	return mailboxFlags(keywords)
}

// appendFlags appends a parenthesized flag list.
func appendFlags(b []byte, f covey.Flags) []byte {
	b = append(b, '(')
	sep := ""
	for _, s := range systemFlags {
		if f.System&s.bit != 0 {
			b = append(append(b, sep...), s.flag...)
			sep = " "
		}
	}
	for _, k := range f.Keywords {
		b = append(append(b, sep...), k...)
		sep = " "
	}
	return append(b, ')')
}

// storedFlags converts IMAP flags to their stored form.
func storedFlags(flags []imap.Flag) (covey.Flags, error) {
	var system covey.SystemFlags
	var keywords []string
	for _, f := range flags {
		if bit := systemFlag(f); bit != 0 {
			system |= bit
		} else {
			keywords = append(keywords, string(f))
		}
	}
	f := covey.NewFlags(system, keywords...)
	if len(f.Keywords) > covey.MaxKeywords {
		return f, overLimit("Too many keywords on one message", covey.MaxKeywords)
	}
	return f, nil
}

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

// updateRecent adds to s.recent the new messages that no other session has seen (RFC 3501 section
// 2.3.2). A read-only session leaves them recent for other sessions too.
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
	ctx, cancel := s.opContext()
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
