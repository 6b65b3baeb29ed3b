package mailquery

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// unsupportedOperators are Gmail operators that Covey supports only partly or not at all. An
// unsupported term is an error, because an empty result would suggest that no such mail exists.
var unsupportedOperators = []string{"is", "has", "list", "category", "deliveredto", "rfc822msgid"}

// operator returns the query for a term.
func (p *parser) operator(t term) (*search.Query, error) {
	name, value := t.name, t.value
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
		return p.folderTerm(value), nil
	case "older":
		return p.operator(term{name: "before", value: value})
	case "newer":
		return p.operator(term{name: "after", value: value})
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
		if strings.HasSuffix(strings.ToLower(value), "m") {
			p.result.MonthTerms = append(p.result.MonthTerms, MonthTerm{Text: name + ":" + value, Cutoff: cutoff})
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
		return p.spare(hasAttachment(), hasFilePart(func(*message.Part) bool { return true })), nil
	}
	if value != "" && slices.Contains(unsupportedOperators, name) {
		return nil, p.badValue(name, value, p.Lang.T("This Gmail operator is not supported. To search for it as text, put it in quotes."))
	}
	return p.textTerm(t)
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

// parseAge parses an age such as 2d, 3m or 1y and subtracts it from now. As in Gmail, m means months.
func parseAge(s string, now time.Time) (time.Time, bool) {
	unit := strings.TrimLeft(s, "0123456789")
	number, err := strconv.ParseUint(strings.TrimSuffix(s, unit), 10, 16)
	if err != nil {
		return now, false
	}
	n := -int(number)
	switch strings.ToLower(unit) {
	case "min":
		return now.Add(time.Duration(n) * time.Minute), true
	case "h":
		return now.Add(time.Duration(n) * time.Hour), true
	case "d":
		return now.AddDate(0, 0, n), true
	case "m", "mo":
		return now.AddDate(0, n, 0), true
	case "y":
		return now.AddDate(n, 0, 0), true
	}
	return now, false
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
