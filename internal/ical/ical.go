// Package ical reads the syntax of iCalendar (RFC 5545): content lines, parameters, text, times,
// durations and time zones. The meaning of events and other components is left to the caller.
//
// It also accepts what programs write in spite of the RFC: unquoted colons in a TZID, other ISO 8601
// forms of a time, Windows zone names, and the ENCODING and CHARSET parameters of vCalendar 1.0.
//
// Reading is lossy. Malformed lines are skipped, a line is cut at 8 KiB, a value at 4 KiB and a
// parameter value at 400 bytes, and a zone keeps 200 rules. The caller limits the size of the file.
package ical

import (
	"iter"
	"strings"
)

// MaxValue is the maximum length of a property value, in bytes.
const MaxValue = 4 << 10

const (
	maxParam = 400
	maxLine  = 2 * MaxValue
)

// Properties yields the content lines of a file in order, including BEGIN and END. The file's
// charset is set, by default UTF-8. The CHARSET parameter of a property overrides it.
func Properties(file, set string) iter.Seq[Property] {
	return func(yield func(Property) bool) {
		for line := range lines(strings.TrimPrefix(file, "\ufeff")) {
			p := decodeLine(line, set) // decode after unfolding: some senders fold inside a character
			if p.Name != "" && !yield(p) {
				return
			}
		}
	}
}
