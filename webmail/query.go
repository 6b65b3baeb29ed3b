package webmail

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	maxQuery = 500 // octets of what is typed
	maxWords = 20
)

// A term is one word of a search, or a group of terms. Of the fields below any, a word has one,
// and field beside text.
type term struct {
	parts []*term // of a group; a word has none
	any   bool    // one of them must be true of a message, else all
	not   bool    // there is one, and it must not be true

	folder string                      // it is there
	all    bool                        // it is anywhere, Spam and Trash too
	test   func(*storage.Message) bool // it is told without the summary
	files  bool                        // it has attachments
	file   *message.Needle             // one of those has this text in its name
	text   *message.Needle             // it has this text
	field  string                      // in this field of the header, in lower case; empty: anywhere
	me     bool                        // that field has the user
}

// A matchResult says whether a message is what is looked for, as far as that is known. Of a group of
// which all must be true the lowest counts, of one with any the highest.
type matchResult int

const (
	matchNo matchResult = iota
	matchMaybe
	matchYes
)

func matchIf(is bool) matchResult {
	if is {
		return matchYes
	}
	return matchNo
}

// eval makes one answer of those for the words. It asks for no more of them than it needs.
func (t *term) eval(word func(*term) (matchResult, error)) (matchResult, error) {
	if len(t.parts) == 0 {
		return word(t)
	}
	if t.not {
		a, err := t.parts[0].eval(word)
		return matchYes - a, err
	}
	out, enough := matchYes, matchNo
	if t.any {
		out, enough = matchNo, matchYes
	}
	for _, p := range t.parts {
		a, err := p.eval(word)
		if err != nil || a == enough {
			return a, err
		}
		if a == matchMaybe {
			out = matchMaybe
		}
	}
	return out, nil
}

// missingFolder returns the name of a folder that is looked for and not there; empty: there is none.
func (t *term) missingFolder(all []mailbox.Folder) string {
	for _, p := range t.parts {
		if name := p.missingFolder(all); name != "" {
			return name
		}
	}
	if t.folder == "" || slices.ContainsFunc(all, func(f mailbox.Folder) bool { return f.Exists && hasName(&f.Mailbox, t.folder) }) {
		return ""
	}
	return t.folder
}

// namesFolder reports whether a folder is one that is asked for, and not only one to leave out.
func (t *term) namesFolder(box *storage.Mailbox) bool {
	return !t.not && (t.all || t.folder != "" && hasName(box, t.folder) || slices.ContainsFunc(t.parts, func(p *term) bool { return p.namesFolder(box) }))
}

// hasFolderTerm reports whether some word is about folders.
func (t *term) hasFolderTerm() bool {
	return t.all || t.folder != "" || slices.ContainsFunc(t.parts, (*term).hasFolderTerm)
}

// hasName reports whether people may call a folder so.
func hasName(box *storage.Mailbox, name string) bool {
	return strings.EqualFold(box.Name, name) || strings.EqualFold(labelOf(box.Name), name)
}

// A parser reads what is typed into the search box.
type parser struct {
	rest  string
	now   time.Time
	words int
}

// parseQuery reads a search, nil if nothing is looked for. All its words must be true of a message; of
// words with OR between them, and of those in braces, one. Parentheses and quotes hold words
// together. A hyphen in front leaves out what it stands before. Names with a value are those of Gmail; see
// parser.word. What is not understood is text to look for. Days are those of the zone of now. An error is
// a problem, which says what is wrong.
func parseQuery(s string, now time.Time) (*term, error) {
	if len(s) > maxQuery {
		return nil, userError{Status: http.StatusRequestEntityTooLarge, Text: fmt.Sprintf("A search has at most %d letters.", maxQuery)}
	}
	p := parser{rest: s, now: now}
	return p.group("", "")
}

// group reads terms up to a closing bracket, or to the end. field is where texts are looked for that
// name none.
func (p *parser) group(end, field string) (*term, error) {
	g := &term{any: end == "}"}
	for or := false; ; {
		p.rest = strings.TrimLeft(p.rest, " \t")
		if p.rest == "" || end != "" && strings.HasPrefix(p.rest, end) {
			p.rest = strings.TrimPrefix(p.rest, end)
			break
		}
		if after, is := strings.CutPrefix(p.rest, "OR "); is && len(g.parts) > 0 {
			p.rest, or = after, true
			continue
		}
		if after, is := strings.CutPrefix(p.rest, "AND "); is && len(g.parts) > 0 { // as without it
			p.rest = after
			continue
		}
		t, err := p.term(end, field)
		if err != nil {
			return nil, err
		}
		if t != nil {
			g.add(t, or)
			or = false
		}
	}
	switch len(g.parts) {
	case 0:
		return nil, nil
	case 1:
		return g.parts[0], nil
	}
	return g, nil
}

// add takes a term into a group; or: as another choice for the one before it.
func (t *term) add(one *term, or bool) {
	if !or {
		t.parts = append(t.parts, one)
		return
	}
	last := &t.parts[len(t.parts)-1]
	*last = &term{any: true, parts: []*term{*last, one}}
}

var brackets = map[byte]string{'(': ")", '{': "}"}

// term reads a word or a group, with a hyphen in front or not; nil if nothing is looked for there.
func (p *parser) term(end, field string) (*term, error) {
	if len(p.rest) < 2 || p.rest[0] != '-' || strings.IndexByte("- \t"+end, p.rest[1]) >= 0 { // a dash is a text
		return p.positiveTerm(end, field)
	}
	p.rest = p.rest[1:]
	t, err := p.positiveTerm(end, field)
	if t == nil || err != nil {
		return nil, err
	}
	return &term{not: true, parts: []*term{t}}, nil
}

// positiveTerm is term behind the hyphen.
func (p *parser) positiveTerm(end, field string) (*term, error) {
	name := ""
	if i := strings.IndexAny(p.rest, " \t\"({:"+end); i > 0 && p.rest[i] == ':' {
		name, p.rest = strings.ToLower(p.rest[:i]), p.rest[i+1:]
	}
	if p.rest != "" && brackets[p.rest[0]] != "" && (name == "" || isField(name)) {
		closing := brackets[p.rest[0]]
		p.rest = p.rest[1:]
		return p.group(closing, cmp.Or(name, field))
	}
	if p.words++; p.words > maxWords {
		return nil, userError{Status: http.StatusBadRequest, Text: fmt.Sprintf("A search has at most %d words.", maxWords)}
	}
	var value string
	if after, quoted := strings.CutPrefix(p.rest, `"`); quoted {
		value, p.rest, _ = strings.Cut(after, `"`)
		value = strings.TrimSpace(value)
	} else {
		i := strings.IndexAny(p.rest, " \t"+end)
		if i < 0 {
			i = len(p.rest)
		}
		value, p.rest = p.rest[:i], p.rest[i:]
	}
	return p.word(cmp.Or(name, field), value)
}

// unsupportedOperators are words of Gmail's that mean nothing here, or have other values: who types one is told, and does not believe that there
// is no such mail.
var unsupportedOperators = []string{"is", "has", "list", "category", "deliveredto", "rfc822msgid"}

// isField reports whether a name is that of a field of the header to look into.
func isField(name string) bool {
	return name == "from" || name == "to" || name == "cc" || name == "bcc" || name == "subject"
}

// word makes a term of a name, which may be empty, and a value.
func (p *parser) word(name, value string) (*term, error) {
	switch name {
	case "in", "folder", "label":
		if value == "" {
			return nil, nil
		}
		if strings.EqualFold(value, "anywhere") {
			return &term{all: true}, nil
		}
		return &term{folder: value}, nil
	case "older", "newer":
		return p.word(map[string]string{"older": "before", "newer": "after"}[name], value)
	case "before", "after":
		day, ok := parseDay(value, p.now.Location())
		if !ok {
			return nil, badValue(name, value, "A day is written as 2024-12-31.")
		}
		return &term{test: func(m *storage.Message) bool { return m.Date.Before(day) == (name == "before") }}, nil
	case "older_than", "newer_than":
		then, ok := parseAge(value, p.now)
		if !ok {
			return nil, badValue(name, value, "An age is written as 2d, 3m or 1y, for days, months and years.")
		}
		return &term{test: func(m *storage.Message) bool { return m.Date.Before(then) == (name == "older_than") }}, nil
	case "larger", "smaller":
		n, ok := parseSize(value)
		if !ok {
			return nil, badValue(name, value, "A size is written as 10M or 500K.")
		}
		return &term{test: func(m *storage.Message) bool { return m.Size != n && (m.Size > n) == (name == "larger") }}, nil
	}
	switch name + ":" + strings.ToLower(value) {
	case "is:unread":
		return &term{test: func(m *storage.Message) bool { return m.Flags.System&covey.Seen == 0 }}, nil
	case "is:read":
		return &term{test: func(m *storage.Message) bool { return m.Flags.System&covey.Seen != 0 }}, nil
	case "is:starred", "is:flagged":
		return &term{test: func(m *storage.Message) bool { return m.Flags.System&covey.Flagged != 0 }}, nil
	case "has:attachment", "has:attachments":
		return &term{files: true}, nil
	}
	if value != "" && slices.Contains(unsupportedOperators, name) {
		return nil, badValue(name, value, "Gmail has this word, and this search does not. In quotes it is a text to look for.")
	}
	t := new(term)
	if name == "filename" && value != "" {
		var err error
		t.file, err = message.NewBareNeedle(value)
		return t, err
	}
	if name != "subject" && isField(name) && strings.EqualFold(value, "me") {
		return &term{field: name, me: true}, nil
	}
	if isField(name) {
		t.field = name
	} else if name != "" {
		value = name + ":" + value
	}
	if value == "" {
		return nil, nil
	}
	var err error
	t.text, err = message.NewBareNeedle(value)
	return t, err
}

// badValue is the error for a value that its name does not take.
func badValue(name, value, how string) error {
	return userError{Status: http.StatusBadRequest, Text: fmt.Sprintf("“%s:%s” cannot be read. %s", name, textclean.Line(value, maxQuery), how)}
}

// parseDay reads a day as Gmail takes it, too.
func parseDay(s string, zone *time.Location) (time.Time, bool) {
	for _, layout := range []string{time.DateOnly, "2006/1/2", "2006-1-2"} {
		if t, err := time.ParseInLocation(layout, s, zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseAge reads an age such as 2d, 3m or 1y, and returns the time that is so long ago.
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

// parseSize reads a number of octets such as 10M or 500K. As in all pages, a K is 1,000 of them.
func parseSize(s string) (int64, bool) {
	s = strings.TrimSuffix(strings.ToUpper(s), "B")
	unit := int64(1)
	if number, is := strings.CutSuffix(s, "K"); is {
		s, unit = number, 1000
	} else if number, is := strings.CutSuffix(s, "M"); is {
		s, unit = number, 1000_000
	}
	n, err := strconv.ParseUint(s, 10, 40) // more than that, times a unit, is no int64
	return int64(n) * unit, err == nil
}
