// Package calendar reads invitations, and writes answers to them. It knows of the events of an iCalendar
// file (RFC 5545) as much as somebody wants to see who reads the mail that it came with. An answer is a
// file, too: it tells the organizer who comes (RFC 5546). Everything here is pure.
//
// Tasks, journals, alarms and free times are passed over. Of a repetition it says how often, not when.
// A time zone is found by its name, or else by the rules that the file has for it, in the form that
// calendar programs write: a day of a month, each year.
//
// Limits: of a file the first MiB is read, and 50 events, 20 time zones and 500 guests of an event. A value
// has at most 4 KiB, one of a parameter 400 octets.
package calendar

import (
	"io"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
)

const (
	maxFile   = 1 << 20
	maxEvents = 50
	maxZones  = 20
	maxGuests = 500 // each of them may be the one who reads it
	maxValue  = 4 << 10
	maxParam  = 400
	maxLine   = 2 * maxValue
	maxUID    = 1000 // octets: an answer with a part of one answers nothing
	maxDepth  = 10   // components within components
)

// An Event is one event.
type Event struct {
	Method    string // what the file is sent for (RFC 5546), such as REQUEST, CANCEL or REPLY; in upper case
	UID       string // the same in all calendars; empty: there is none, or it is too long
	Summary   string
	Location  string
	Details   string // what is said of it, with line feeds
	Status    string // CONFIRMED, TENTATIVE, CANCELLED, in upper case, or empty
	Organizer Person
	Guests    []Person

	// Start and End are when it begins and ends; End is zero if that is not said. Days are those of
	// an event that lasts for whole days: midnight in UTC, End being the last of them.
	Start, End time.Time
	Days       bool
	Floating   bool   // it is at that time of the day wherever one is, or see Zone; times are in UTC
	Zone       string // not empty: that is a time of the day there, and nobody knows where that is

	// An organizer may send several versions of an event, each with a greater Sequence, or made later (RFC 5546
	// section 2.1.5). Of a repetition one may be about a single time: Instance is a text that is the same for the same
	// time, and empty for all.
	Sequence int
	Stamp    time.Time // when the version was made
	Instance string

	Every     string         // DAILY, WEEKLY, MONTHLY or YEARLY; empty: once
	Intervals int            // of those, between two times: 2 with WEEKLY is every second week
	On        []time.Weekday // with WEEKLY, if it is on several days
}

// A Person takes part in an event.
type Person struct {
	Name, Address string // either may be empty
	Answer        string // ACCEPTED, DECLINED, TENTATIVE or NEEDS-ACTION, in upper case, or empty
}

// Answerable reports whether an event is an invitation that waits for answers.
func (e *Event) Answerable() bool {
	return e.Method == "REQUEST" && !e.Cancelled() && e.UID != ""
}

// Cancelled reports whether an event will not take place.
func (e *Event) Cancelled() bool { return e.Method == "CANCEL" || e.Status == "CANCELLED" }

// Overtakes reports whether an event is a later version of another one, of all its times or of some. One that was only
// sent once more, with other guests perhaps, is none; some programs give a cancellation the number of what it cancels.
func (e *Event) Overtakes(old *Event) bool {
	organizers := e.Method == "REQUEST" || e.Method == "CANCEL" || e.Method == "PUBLISH"
	if !organizers || e.UID == "" || e.UID != old.UID || !strings.EqualFold(e.Organizer.Address, old.Organizer.Address) {
		return false
	}
	if e.Instance != old.Instance && e.Instance != "" && old.Instance != "" {
		return false
	}
	return e.Sequence > old.Sequence || e.Sequence == old.Sequence && e.Cancelled() && !old.Cancelled() && e.Stamp.After(old.Stamp)
}

// A File is an iCalendar file that was read.
type File struct {
	Events []Event

	sources []source         // of Events
	zones   map[string]*zone // by name
}

// Parse reads a file in the character set that it is said to be in; empty: UTF-8 (RFC 5545 section 3.1.4). It may have
// no events. Errors are those of r: what cannot be understood is passed over.
func Parse(r io.Reader, set string) (*File, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxFile))
	if err != nil {
		return nil, err
	}
	p := parser{zones: make(map[string]*zone)}
	for line := range lines(strings.TrimPrefix(string(b), "\ufeff")) {
		p.line(clip(printable(charset.Text(line, set)), maxLine)) // not before: some programs end a line within a character
	}
	f := &File{zones: p.zones}
	for i := range p.events {
		d := &p.events[i]
		d.Method = p.method
		p.place(&d.Event, d.said)
		f.Events, f.sources = append(f.Events, d.Event), append(f.sources, d.source)
	}
	return f, nil
}

// lines yields the lines of a text with those that continue them (RFC 5545 section 3.1). They may be a little longer
// than maxLine.
func lines(text string) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		var whole strings.Builder
		for line := range strings.SplitSeq(text, "\n") {
			if line != "" && (line[0] == ' ' || line[0] == '\t') {
				if whole.Len() < maxLine {
					whole.WriteString(strings.TrimSuffix(line[1:], "\r"))
				}
				continue
			}
			if whole.Len() > 0 && !yield(whole.String()) {
				return
			}
			whole.Reset()
			whole.WriteString(strings.TrimSuffix(line, "\r"))
		}
		if whole.Len() > 0 {
			yield(whole.String())
		}
	}
}

// printable returns a line without the characters that none has.
func printable(line string) string {
	return strings.Map(func(c rune) rune {
		if c < ' ' && c != '\t' || c == 0x7f {
			return -1
		}
		return c
	}, line)
}

// clip bounds a text of UTF-8 to a number of octets.
func clip(s string, most int) string {
	if len(s) <= most {
		return s
	}
	for most > 0 && !utf8.RuneStart(s[most]) {
		most--
	}
	return s[:most]
}

// A property is one line: a name, its parameters, and a value.
type property struct {
	name   string            // in upper case
	params map[string]string // without quotes
	value  string
}

// parseLine reads a property (RFC 5545 section 3.1). It has no name if the line is none.
func parseLine(line string) property {
	p := property{params: make(map[string]string)}
	i := strings.IndexAny(line, ";:")
	if i < 0 {
		return property{}
	}
	p.name = strings.ToUpper(line[:i])
	for line[i] == ';' {
		name, rest, _ := strings.Cut(line[i+1:], "=")
		if i = paramEnd(rest); i < 0 {
			return property{}
		}
		p.params[strings.ToUpper(name)] = clip(strings.ReplaceAll(rest[:i], `"`, ""), maxParam)
		line = rest
	}
	p.value = clip(line[i+1:], maxValue)
	return p
}

// paramEnd returns where the value of a parameter ends, -1 if it does not. It may be several, with commas
// between, and each of them within quotes.
func paramEnd(s string) int {
	quoted := false
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' && (quoted || i == 0 || s[i-1] == ','):
			quoted = !quoted
		case !quoted && (c == ';' || c == ':'):
			return i
		}
	}
	return -1
}

// text undoes what protects a text (RFC 5545 section 3.3.11).
func text(s string) string {
	return strings.TrimSpace(textEscapes.Replace(s))
}

var (
	textEscapes = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\N`, "\n", `\,`, ",", `\;`, ";")
	nameEscapes = strings.NewReplacer("^^", "^", "^'", `"`, "^n", " ", `\,`, ",") // RFC 6868, and a habit of some
)

// person reads a calendar user.
func (p property) person() Person {
	name := nameEscapes.Replace(p.params["CN"])
	is := Person{Name: strings.TrimSpace(name), Answer: strings.ToUpper(p.params["PARTSTAT"])}
	if scheme, rest, ok := strings.Cut(p.value, ":"); ok && strings.EqualFold(scheme, "mailto") {
		is.Address = strings.TrimSpace(rest)
		if plain, err := url.PathUnescape(is.Address); err == nil { // RFC 6068 section 2: some write ann%40example.org
			is.Address = strings.TrimSpace(printable(plain))
		}
	} else if is.Address = p.params["EMAIL"]; is.Address == "" && strings.Contains(p.value, "@") && !ok {
		is.Address = p.value
	}
	return is
}
