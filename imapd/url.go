package imapd

import (
	"errors"
	"io"
	"math"
	"net/url"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A messageURL is a relative IMAP URL for a message in the account, or a part of one (RFC 5092
// section 7.2): /mailbox;UIDVALIDITY=n/;UID=n/;SECTION=s/;PARTIAL=offset.size.
type messageURL struct {
	mailbox  string // empty for the selected mailbox
	validity uint32 // 0 matches any UIDVALIDITY
	uid      covey.UID
	section  imap.FetchItemBodySection
}

// parseURL parses a relative message URL. ok is false for anything else, including URLs of other
// servers (RFC 4469 section 3).
func parseURL(text string) (u messageURL, ok bool) {
	box, rest, ok := cutFold(text, ";UID=")
	if !ok || !u.readMailbox(box) {
		return u, false
	}
	c := cursor{s: []byte(rest)}
	u.uid = covey.UID(c.nzNumber())
	return u, c.err == nil && u.readPart(string(c.s))
}

// readMailbox parses the text before the UID. An empty path means the selected mailbox.
func (u *messageURL) readMailbox(text string) bool {
	if text == "" || text == "/" {
		return true
	}
	text, rooted := strings.CutPrefix(text, "/")
	text, ended := strings.CutSuffix(text, "/")
	name, validity, found := cutFold(text, ";UIDVALIDITY=")
	if found {
		c := cursor{s: []byte(validity)}
		if u.validity = c.nzNumber(); c.end() != nil {
			return false
		}
	}
	if !rooted || !ended || strings.HasPrefix(name, "/") || strings.ContainsAny(name, ";?") {
		return false
	}
	plain, err := url.PathUnescape(name)
	if err != nil {
		return false
	}
	u.mailbox, found = canonicalName(plain)
	return found
}

// readPart parses the optional SECTION and PARTIAL components.
func (u *messageURL) readPart(text string) bool {
	if section, found := cutPrefixFold(text, "/;SECTION="); found {
		section, text, _ = strings.Cut(section, "/")
		if text != "" {
			text = "/" + text
		}
		plain, err := url.PathUnescape(section)
		if err != nil || plain == "" {
			return false
		}
		p := fetchParser{command: &command{cursor: cursor{s: []byte("[" + plain + "]")}}, q: new(fetchQuery)}
		p.section(&u.section)
		if p.end() != nil || u.section.Partial != nil {
			return false
		}
	}
	partial, found := cutPrefixFold(text, "/;PARTIAL=")
	if !found {
		return text == ""
	}
	c := cursor{s: []byte(partial)}
	u.section.Partial = &imap.SectionPartial{Offset: c.number(math.MaxUint32), Size: math.MaxUint32}
	if c.accept('.') {
		u.section.Partial.Size = int64(c.nzNumber())
	}
	return c.end() == nil
}

// cutFold is strings.Cut with a case-insensitive separator.
func cutFold(s, sep string) (before, after string, found bool) {
	for i := range max(0, len(s)-len(sep)+1) {
		if after, found = cutPrefixFold(s[i:], sep); found {
			return s[:i], after, true
		}
	}
	return s, "", false
}

func cutPrefixFold(s, prefix string) (after string, found bool) {
	if len(s) < len(prefix) || !strings.EqualFold(s[:len(prefix)], prefix) {
		return s, false
	}
	return s[len(prefix):], true
}

// badURL returns the BADURL response (RFC 4469 section 4.1), escaping characters that are not
// allowed in a response code.
func badURL(text string) *imap.Error {
	var b strings.Builder
	for i := range min(len(text), 1000) {
		if c := text[i]; c <= ' ' || c >= 0x7f || c == ']' {
			b.WriteString(url.PathEscape(text[i : i+1]))
		} else {
			b.WriteByte(c)
		}
	}
	return no(imap.ResponseCode("BADURL "+b.String()), "No such message or part")
}

// openURL opens the data that a URL refers to, as BODY[] would return it.
func (s *session) openURL(text string) (io.Reader, int64, error) {
	u, ok := parseURL(text)
	if ok && u.mailbox == "" && s.view != nil {
		u.mailbox = s.view.Mailbox().Name
	}
	if !ok || u.mailbox == "" {
		return nil, 0, badURL(text)
	}
	r, size, err := s.openPart(u)
	if errors.Is(err, covey.NotFound) {
		err = badURL(text)
	}
	return r, size, err
}

// openPart opens the message or part that u refers to. It returns covey.NotFound if there is none.
func (s *session) openPart(u messageURL) (io.Reader, int64, error) {
	v, err := s.account.Open(s.ctx, u.mailbox)
	if err != nil {
		return nil, 0, err
	}
	defer v.Close()
	missing := covey.Errorf(covey.NotFound, "no such message or part")
	if u.validity != 0 && u.validity != v.Mailbox().UIDValidity {
		return nil, 0, missing
	}
	var found *storage.Message
	q := storage.Query{UIDs: []storage.UIDRange{{First: u.uid, Last: u.uid}}, Summary: true, Extents: true}
	err = v.Messages(s.ctx, q, func(m *storage.Message) error {
		found = m
		return nil
	})
	if err != nil {
		return nil, 0, err
	} else if found == nil {
		return nil, 0, missing
	}
	if err := s.reserve(mailbox.ContentMemory(found.Size) + summaryMemory(found, (*message.Summary).SearchMemory)); err != nil {
		return nil, 0, err
	}
	content, err := v.Content(s.ctx, found)
	if err != nil {
		return nil, 0, err
	}
	sum, err := message.Decode(found.Summary)
	if err != nil {
		return nil, 0, err
	}
	src := message.Source{Prefix: len(found.Prefix), Open: func() (io.ReaderAt, error) { return content, nil }}
	if sum, err = sum.Complete(src); err != nil {
		return nil, 0, err
	}
	if all, err := sum.Unpack(src); err != nil {
		return nil, 0, err
	} else if !all.Has(&u.section) {
		return nil, 0, missing
	}
	return sum.Section(content, len(found.Prefix), &u.section)
}
