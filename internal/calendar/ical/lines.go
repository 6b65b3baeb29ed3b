package ical

import (
	"bytes"
	"iter"
	"regexp"
	"strings"
)

// lines yields each unfolded line of a text (RFC 5545 section 3.1) with its source, which includes
// the line ending and any empty lines after it. If lenient is set, the soft line breaks of
// quoted-printable values are folds too, and a fold may follow empty lines.
func lines(text string, lenient bool) iter.Seq2[string, string] {
	if lenient && !strings.Contains(strings.TrimSpace(text), "\n") { // the line endings of classic Mac OS
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	return func(yield func(string, string) bool) {
		for rest := text; rest != ""; {
			source := rest
			var line string
			line, rest = cutLine(rest)
			if isFold(skipEmptyLines(rest)) || strings.HasSuffix(strings.TrimRight(line, " \t"), "=") {
				u := unfolder{lenient: lenient}
				line, rest = u.unfold(line, rest)
			}
			rest = skipEmptyLines(rest)
			if !yield(line, source[:len(source)-len(rest)]) {
				return
			}
		}
	}
}

// cutLine cuts off the first physical line.
func cutLine(text string) (line, rest string) {
	line, rest, _ = strings.Cut(text, "\n")
	return strings.TrimRight(line, "\r"), rest
}

func skipEmptyLines(s string) string { return strings.TrimLeft(s, "\r\n") }

func isFold(s string) bool { return s != "" && (s[0] == ' ' || s[0] == '\t') }

// An unfolder collects the physical lines of one content line.
type unfolder struct {
	lenient   bool
	line      []byte
	encoding  string
	parsed    bool // encoding is known; parsing at every break would take quadratic time
	softBreak bool // the last physical line ended with a quoted-printable "=", which is not in line
}

var (
	// Some senders end the last line of a value with "=", which must not swallow the next property.
	// Only known names count, because text such as "Agenda:" looks like a property too.
	propertyStart = regexp.MustCompile(`^((BEGIN|END):V[A-Z]+\s*$|(ATTACH|ATTENDEE|CATEGORIES|CLASS|CREATED|DESCRIPTION|` +
		`DTEND|DTSTAMP|DTSTART|DURATION|EXDATE|LAST-MODIFIED|LOCATION|ORGANIZER|PRIORITY|RDATE|RECURRENCE-ID|` +
		`RRULE|SEQUENCE|STATUS|SUMMARY|TRANSP|UID|X-[A-Z-]+)[;:])`)

	// Others fold after encoding, so a line may end with the "=" of an escape. This matches such a
	// fold, marked by LF, within a CRLF or a multibyte character.
	splitEscape = regexp.MustCompile(`=0D\n\s0A|\n\s0D=0A|=[89A-F][0-9A-F]\n\s[89AB][0-9A-F]|\n\s[C-F][0-9A-F]=[89AB]`)
)

// unfold joins first with the lines of text that continue it.
func (u *unfolder) unfold(first, text string) (line, rest string) {
	u.add(first)
	for text != "" {
		if u.lenient && !u.softBreak {
			text = skipEmptyLines(text)
		}
		next, after := cutLine(text)
		if !u.join(next) {
			break
		}
		text = after
	}
	return string(u.line), text
}

// join adds next if it continues the line, and reports whether it does.
func (u *unfolder) join(next string) bool {
	switch {
	case u.softBreak && u.splitsEscape(next):
		u.add("=" + next[1:])
	case u.softBreak && !propertyStart.MatchString(next):
		u.add(next)
	case isFold(next):
		u.add(next[1:])
	default:
		return false
	}
	return true
}

func (u *unfolder) splitsEscape(next string) bool {
	before := u.line[max(0, len(u.line)-len("=C3")):]
	after := next[:min(len(next), len(" C3=A4"))]
	return splitEscape.MatchString(string(before) + "\n" + after)
}

func (u *unfolder) add(part string) {
	start := len(u.line)
	u.line = append(u.line, part...)
	content, marked := strings.CutSuffix(strings.TrimRight(part, " \t"), "=")
	marked = marked && u.lenient
	if marked && !u.parsed && start < maxLine && bytes.IndexByte(u.line, ':') >= 0 {
		u.encoding = parseLine(string(u.line)).encoding()
		u.parsed = true
	}
	u.softBreak = marked && u.encoding == quotedPrintable
	if u.softBreak {
		u.line = u.line[:start+len(content)]
	}
}
