package mailquery

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// unsupportedOperators are Gmail operators that Covey supports only partly or not at all. An
// unsupported term is an error, because an empty result would suggest that no such mail exists.
var unsupportedOperators = []string{"is", "has", "list", "category", "deliveredto", "rfc822msgid"}

// isField reports whether name is a searchable header field.
func isField(name string) bool {
	return name == "from" || name == "to" || name == "cc" || name == "bcc" || name == "subject"
}

// operator returns the query for name:value. For a plain text term, the name is empty.
func (p *parser) operator(name, value string) (*search.Query, error) {
	if p.strict && value == "" && name != "" {
		return nil, SyntaxError(fmt.Sprintf("%q needs a value directly after the colon", name+":"))
	}
	switch name {
	case "message-id":
		id := strings.TrimSuffix(strings.TrimPrefix(value, "<"), ">")
		if id == "" {
			return nil, p.ifStrict("the message ID is empty")
		}
		return search.Summary(func(s *message.Summary) bool { return bareID(s.Header.MessageID) == id }), nil
	case "in", "folder", "label":
		if value == "" {
			return nil, nil
		}
		if strings.EqualFold(value, "anywhere") {
			value = ""
		}
		p.folders = append(p.folders, FolderTerm{value, p.negations > 0})
		return search.InMailbox(func(box *storage.Mailbox) bool { return value == "" || p.HasName(box, value) }), nil
	case "older", "newer":
		return p.operator(map[string]string{"older": "before", "newer": "after"}[name], value)
	case "before", "after":
		day, ok := ParseDay(value, p.Now.Location())
		if !ok {
			return nil, p.badValue(name, value, p.Lang.T("Use a date like 2024-12-31."))
		}
		return negateIf(name == "before", search.ArrivedSince(day)), nil
	case "older_than", "newer_than":
		cutoff, ok := parseAge(value, p.Now)
		if !ok {
			return nil, p.badValue(name, value, p.Lang.T("Use an age like 2d (days), 3m (months) or 1y (years)."))
		}
		return negateIf(name == "older_than", search.ArrivedSince(cutoff)), nil
	case "larger", "smaller":
		n, ok := parseSize(value)
		if !ok {
			return nil, p.badValue(name, value, p.Lang.T("Use a size like 10M or 500K."))
		}
		return search.Metadata(func(m *storage.Message) bool { return m.Size != n && (m.Size > n) == (name == "larger") }), nil
	}
	switch name + ":" + strings.ToLower(value) {
	case "is:unread":
		return search.Not(hasFlag(covey.Seen)), nil
	case "is:read":
		return hasFlag(covey.Seen), nil
	case "is:starred", "is:flagged":
		return hasFlag(covey.Flagged), nil
	case "has:attachment", "has:attachments":
		return search.Summary(func(s *message.Summary) bool { return HasFiles(s.Root, 0) }), nil
	}
	if value != "" && slices.Contains(unsupportedOperators, name) {
		return nil, p.badValue(name, value, p.Lang.T("This Gmail operator is not supported. To search for it as text, put it in quotes."))
	}
	return p.textTerm(name, value)
}

func negateIf(negate bool, q *search.Query) *search.Query {
	if negate {
		return search.Not(q)
	}
	return q
}

// bareID returns the ID in a Message-ID field, without its angle brackets and any comment around them.
func bareID(field string) string {
	_, id, found := strings.Cut(field, "<")
	if !found {
		return strings.TrimSpace(field)
	}
	id, _, _ = strings.Cut(id, ">")
	return strings.TrimSpace(id)
}

func hasFlag(flag covey.SystemFlags) *search.Query {
	return search.Metadata(func(m *storage.Message) bool { return m.Flags.System&flag != 0 })
}

// textTerm returns the query for text in a header field, an attachment name or the whole message.
func (p *parser) textTerm(name, value string) (*search.Query, error) {
	isAddressField := name != "subject" && isField(name)
	if isAddressField && strings.EqualFold(value, "me") {
		if p.strict {
			return nil, SyntaxError(name + ":me has no meaning in a search across accounts; give an address")
		}
		return hasAddress(name, p.isOwnOrSubaddress), nil
	}
	if isAddressField && p.strict {
		if q, err := exactAddress(name, value); q != nil || err != nil {
			return q, err
		}
	}
	inFileName := name == "filename" && value != ""
	if name != "" && !isField(name) && !inFileName {
		value = name + ":" + value
		if p.strict {
			return nil, SyntaxError(fmt.Sprintf("unknown operator %q; to search for %q as text, put it in quotes", name+":", value))
		}
	}
	text, err := message.NewUnaccentedNeedle(value)
	if err != nil {
		return nil, err
	}
	if text.Folded() == "" {
		return nil, p.ifStrict("%q has no text to search for", value)
	}
	if p.negations%2 == 0 && !inFileName && !p.strict {
		p.Highlight(name, text)
	}
	switch {
	case inFileName:
		return search.Summary(func(s *message.Summary) bool { return hasFileNamed(s.Root, text, 0) }), nil
	case isField(name):
		return search.Header(name, text), nil
	}
	return search.Text(text), nil
}

// MaxAttachmentDepth is the MIME nesting depth to which lists and searches look for attachments.
const MaxAttachmentDepth = 5

// HasFiles reports whether a message has an attachment, judging by its MIME structure. The depth of
// its root part is 0.
func HasFiles(p *message.Part, depth int) bool {
	if len(p.Parts) == 0 {
		return p.IsAttachment()
	}
	return depth < MaxAttachmentDepth && slices.ContainsFunc(p.Parts, func(c *message.Part) bool { return HasFiles(c, depth+1) })
}

// hasFileNamed is like HasFiles, but counts only attachments whose name contains text.
func hasFileNamed(p *message.Part, text *message.Needle, depth int) bool {
	if len(p.Parts) == 0 {
		return p.IsAttachment() && text.In(p.FileName())
	}
	return depth < MaxAttachmentDepth && slices.ContainsFunc(p.Parts, func(c *message.Part) bool { return hasFileNamed(c, text, depth+1) })
}

// hasAddress returns the query for messages that have an address in the field that satisfies the predicate.
func hasAddress(field string, test func(*message.Address) bool) *search.Query {
	return search.Summary(func(s *message.Summary) bool {
		header := &s.Header
		list := map[string][]message.Address{"from": header.From, "to": header.To, "cc": header.Cc, "bcc": header.Bcc}[field]
		return slices.ContainsFunc(list, func(a message.Address) bool { return test(&a) })
	})
}

func (p *parser) isOwnOrSubaddress(a *message.Address) bool {
	addr, err := covey.ParseAddress(a.Mailbox + "@" + a.Host)
	if err != nil {
		return false
	}
	base, _ := addr.Base()
	return p.IsOwn(addr) || p.IsOwn(base)
}

// exactAddress returns the query for "ann@example.org", "<ann@example.org>" or "Ann <ann@example.org>", or nil
// for other text. The address need not be valid, because bad mail often has an invalid one.
func exactAddress(field, value string) (*search.Query, error) {
	addr := value
	if _, rest, found := strings.Cut(value, "<"); found {
		addr = strings.TrimSpace(strings.TrimSuffix(rest, ">"))
	}
	at := strings.LastIndexByte(addr, '@')
	switch {
	case addr == "":
		return nil, SyntaxError("the address is empty")
	case at <= 0 || at == len(addr)-1:
		return nil, nil
	case strings.ContainsAny(addr, ",;"):
		return nil, SyntaxError(field + ": takes one address; join several with OR")
	}
	domain := asciiDomain(addr[at+1:])
	return hasAddress(field, func(a *message.Address) bool {
		return strings.EqualFold(a.Mailbox, addr[:at]) && asciiDomain(a.Host) == domain
	}), nil
}

// asciiDomain returns the same text for all spellings of a domain name.
func asciiDomain(name string) string {
	if ascii, err := idna.Lookup.ToASCII(name); err == nil {
		return ascii
	}
	return strings.ToLower(name)
}

// badValue returns the error for an invalid operator value.
func (p *parser) badValue(name, value, hint string) error {
	problem := p.Lang.T("“{term}” is not a valid search term.", name+":"+textclean.Line(value, MaxLength))
	return SyntaxError(problem + " " + hint)
}

// ParseDay parses a date in ISO or Gmail format.
func ParseDay(s string, zone *time.Location) (time.Time, bool) {
	for _, layout := range []string{time.DateOnly, "2006/1/2", "2006-1-2"} {
		if t, err := time.ParseInLocation(layout, s, zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseAge parses an age such as 2d, 3m or 1y and subtracts it from now.
func parseAge(s string, now time.Time) (time.Time, bool) {
	if s == "" {
		return now, false
	}
	last := len(s) - 1
	number, err := strconv.ParseUint(s[:last], 10, 16)
	n := -int(number)
	switch s[last] {
	case 'd', 'D':
		now = now.AddDate(0, 0, n)
	case 'm', 'M':
		now = now.AddDate(0, n, 0)
	case 'y', 'Y':
		now = now.AddDate(n, 0, 0)
	default:
		return now, false
	}
	return now, err == nil
}

// parseSize parses a size such as 10M or 500K. As on all pages, K means 1,000 bytes.
func parseSize(s string) (int64, bool) {
	s = strings.TrimSuffix(strings.ToUpper(s), "B")
	unit := int64(1)
	if number, ok := strings.CutSuffix(s, "K"); ok {
		s, unit = number, 1000
	} else if number, ok := strings.CutSuffix(s, "M"); ok {
		s, unit = number, 1000_000
	}
	n, err := strconv.ParseUint(s, 10, 40) // 40 bits, so that n*unit fits in an int64
	return int64(n) * unit, err == nil
}
