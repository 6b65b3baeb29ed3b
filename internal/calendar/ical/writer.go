package ical

import (
	"crypto/sha256"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const calendarEnd = "END:VCALENDAR\r\n"

// maxComparedZones limits the bytes of the definitions that a Writer keeps to compare others with.
const maxComparedZones = 1 << 20

// A Writer joins objects into one file. Each zone is written once, before its first use. An object
// whose zone has the name of an earlier one but other offsets gets a new TZID.
type Writer struct {
	w        io.Writer
	header   string                             // until it is written
	zones    map[[sha256.Size]byte]*writtenZone // by a hash of the name, which may be long
	retained int                                // the size of the definitions in zones
}

type writtenZone struct {
	zone  *Zone                // nil if maxComparedZones was reached
	agree map[string]time.Time // since when it equals other definitions, by their fingerprint
}

// NewWriter starts the file of a calendar. The name and the color may be empty.
func NewWriter(w io.Writer, name, color string) *Writer {
	cal := NewCalendar()
	if name != "" {
		cal.Ensure("X-WR-CALNAME").SetText(name)
	}
	if color != "" {
		cal.Ensure("X-APPLE-CALENDAR-COLOR").SetText(color)
	}
	return &Writer{w: w, header: strings.TrimSuffix(cal.text(), calendarEnd), zones: make(map[[sha256.Size]byte]*writtenZone)}
}

// Add writes the components of an object. After an error that matches ErrSyntax, nothing of the object
// was written and the Writer can still be used.
func (w *Writer) Add(data []byte) error {
	cal, err := Parse(data)
	if err != nil {
		return err
	}
	var b strings.Builder
	first, _ := bounds(cal.entries())
	definitions := zoneDefinitions(cal)
	renamed := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(definitions)) {
		if used := w.addZone(&b, definitions[name], name, first); used != name && name != "" {
			renamed[name] = used
		}
	}
	for _, c := range cal.Children {
		if c.Name == "VTIMEZONE" {
			continue
		}
		c.walk(func(l *Line) {
			if name, ok := renamed[l.zoneName()]; ok {
				l.SetParam("TZID", name)
			}
		})
		c.encode(&b)
	}
	return w.write(withCRLF(b.String()))
}

// Close ends the file. It does not close the underlying writer.
func (w *Writer) Close() error { return w.write(calendarEnd) }

func (w *Writer) write(text string) error {
	_, err := io.WriteString(w.w, w.header+text)
	w.header = ""
	return err
}

// addZone encodes a VTIMEZONE unless the file has one that is equal from the given time on. It returns
// the zone's name in the file.
func (w *Writer) addZone(b *strings.Builder, c *Component, name string, from time.Time) string {
	id := fingerprint(c)
	for {
		key := sha256.Sum256([]byte(name))
		written := w.zones[key]
		if written == nil {
			text := c.text()
			b.WriteString(text)
			w.zones[key] = &writtenZone{zone: w.retain(c, len(text)), agree: map[string]time.Time{id: {}}}
			return name
		}
		if written.equals(c, id, from) {
			return name
		}
		// Clients recognize an IANA name after such a prefix (RFC 5545 section 3.2.19).
		name = "/" + id[:8] + "/" + strings.TrimPrefix(name, "/")
		c.Ensure("TZID").SetText(name)
	}
}

// retain returns the rules of a zone without references to its object, or nil if there are too many.
func (w *Writer) retain(c *Component, size int) *Zone {
	w.retained += size
	if w.retained > maxComparedZones {
		return nil
	}
	rules := readZone(c).Rules
	for _, r := range rules {
		r.Kind = ""
		r.props = nil
	}
	return &Zone{Rules: rules}
}

func (z *writtenZone) equals(c *Component, id string, from time.Time) bool {
	since, known := z.agree[id]
	if !known {
		since = agreeSince(z.zone, readZone(c))
		z.agree[id] = since
	}
	return !from.Before(since)
}

// agreeSince returns the time from which two zones have the same offsets. Clients define one zone with
// different amounts of its history, so it compares their changes backward from the distant future.
func agreeSince(a, b *Zone) time.Time {
	const maxChanges = 400
	since := unix(lastTime)
	if a == nil || len(a.Rules) == 0 || len(b.Rules) == 0 {
		return since
	}
	t := unix(monthStart(2100, time.January))
	for range maxChanges {
		if since.IsZero() || a.offset(t) != b.offset(t) {
			break
		}
		_, since = a.ruleAt(t)
		if _, other := b.ruleAt(t); other.After(since) {
			since = other
		}
		t = since.Add(-time.Second)
	}
	return since
}

// withCRLF ends each line with CRLF, and removes empty lines.
func withCRLF(text string) string {
	var b strings.Builder
	b.Grow(len(text) + len("\r\n"))
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, "\r\n"); line != "" {
			b.WriteString(line)
			b.WriteString("\r\n")
		}
	}
	return b.String()
}
