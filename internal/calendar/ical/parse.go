package ical

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// MaxSize is the size of the largest object, in bytes.
const MaxSize = 4 << 20

const tooLarge = "the object is larger than 4 MiB"

const (
	maxLines      = 100_000  // in an object, after unfolding
	maxParamBytes = 16 << 10 // of all parameters of a line
	lineMemory    = 128      // for a Line and the pointers to it
)

// The reasons to reject an object, with the preconditions of RFC 4791 section 5.3.2.1. The errors that
// match them have the kind covey.Invalid, and wrap a covey.Bound that names the cause.
var (
	ErrSyntax    = errors.New("invalid iCalendar data")               // valid-calendar-data
	ErrObject    = errors.New("invalid calendar object")              // valid-calendar-object-resource
	ErrComponent = fmt.Errorf("%w: unsupported component", ErrObject) // supported-calendar-component
)

func invalid(reason error, cause covey.Bound) error {
	return covey.Errorf(covey.Invalid, "%w: %w", reason, cause)
}

// causeOf returns the cause that was passed to invalid.
func causeOf(err error) covey.Bound {
	cause, _ := errors.AsType[covey.Bound](err)
	return cause
}

// ParseMemory returns the most memory that Parse or Describe holds for n bytes, without the input.
func ParseMemory(n int) int64 {
	lineCount := min(n/len("A:\n"), maxLines)
	return 4*int64(n) + int64(lineCount)*lineMemory + 4<<10
}

// Parse parses one VCALENDAR, so that Encode returns the same bytes. It checks lines and nesting, but
// not values. The result does not refer to data. Errors match ErrSyntax.
func Parse(data []byte) (*Component, error) {
	if len(data) > MaxSize {
		return nil, invalid(ErrSyntax, tooLarge)
	}
	text := string(data)
	body := strings.TrimLeft(text, byteOrderMark+" \t\r\n")
	start := len(text) - len(body)
	offset := start
	var b builder
	for line, source := range lines(strings.TrimRight(body, " \t\r\n"), false) {
		if cause := b.addSource(line, source); cause != "" {
			number := 1 + strings.Count(text[:offset], "\n")
			return nil, invalid(ErrSyntax, covey.Boundf("line %d: %s", number, cause))
		}
		offset += len(source)
	}
	cal := b.open[0]
	switch {
	case cal == nil || cal.Name != "VCALENDAR":
		return nil, invalid(ErrSyntax, "BEGIN:VCALENDAR is missing")
	case b.depth > 0:
		return nil, invalid(ErrSyntax, covey.Boundf("END:%s is missing", b.Current()))
	}
	cal.begin = text[:start+len(cal.begin)]
	cal.end = text[offset-len(cal.end):]
	return cal, nil
}

// A builder assembles one component from its lines. Its methods return why a line is rejected, or "".
type builder struct {
	Nesting
	open  [maxDepth]*Component // the first is the result, and stays after its END
	count int
	spare []Line // allocated in batches
}

func (b *builder) addSource(line, source string) covey.Bound {
	if !utf8.ValidString(source) {
		return "the text is not UTF-8"
	}
	for _, c := range line {
		if isForbidden(c) {
			return covey.Boundf("the character %U is not allowed", c)
		}
	}
	if isFold(line) {
		return "a folded line contains an empty line"
	}
	l := scanLine(line)
	l.source = source
	return b.add(l)
}

func (b *builder) add(l Line) covey.Bound {
	b.count++
	switch {
	case b.count > maxLines:
		return covey.Boundf("the object has more than %d lines", maxLines)
	case !isName(l.Name):
		return "expected NAME:VALUE"
	case len(l.params) > maxParamBytes:
		return "the parameters are longer than 16 KiB"
	case b.depth == 0 && b.open[0] != nil:
		return "there is more text after the end of the calendar"
	case l.Name == "BEGIN":
		return b.begin(&Component{Name: keyword(l.value), begin: l.source})
	case b.depth == 0:
		return "expected BEGIN:VCALENDAR"
	}
	c := b.open[b.depth-1]
	if l.Name == "END" {
		if !b.End(keyword(l.value)) {
			return covey.Boundf("expected END:%s", c.Name)
		}
		c.end = l.source
		return ""
	}
	if len(b.spare) == 0 {
		b.spare = make([]Line, 16)
	}
	l.after = len(c.Children)
	b.spare[0] = l
	c.Lines = append(c.Lines, &b.spare[0])
	b.spare = b.spare[1:]
	return ""
}

func (b *builder) begin(c *Component) covey.Bound {
	switch {
	case !isName(c.Name):
		return "invalid component name"
	case c.Name == "VCALENDAR" && b.depth > 0, isTopLevel(c.Name) && b.depth > 1:
		return covey.Boundf("%s is not allowed in %s", c.Name, b.Current())
	case !b.Begin(c.Name):
		return "components are nested too deeply"
	}
	b.open[b.depth-1] = c
	if b.depth > 1 {
		parent := b.open[b.depth-2]
		parent.Children = append(parent.Children, c)
	}
	return ""
}

// isEntry reports whether a component is an event, a task or a journal entry.
func isEntry(name string) bool { return name == "VEVENT" || name == "VTODO" || name == "VJOURNAL" }

func isTopLevel(name string) bool { return isEntry(name) || name == "VTIMEZONE" }

// isName reports whether s, in uppercase, can name a property or a component. Some programs use
// underscores and dots in their own names.
func isName(s string) bool {
	for _, c := range []byte(s) {
		alphanumeric := c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !alphanumeric && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return s != "" && len(s) <= maxParam
}
