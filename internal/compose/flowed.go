package compose

import (
	"strings"

	"github.com/covey-mail/covey/internal/textclean"
)

// SignatureSeparator is the line that precedes a signature (RFC 3676 section 4.3).
const SignatureSeparator = "-- "

const (
	flowWidth     = 72 // characters per line, if there is a space to break at
	maxQuoteDepth = 50 // deeper quote markers are treated as text
)

// Flow encodes text as format=flowed (RFC 3676) with CRLF line endings. Clients that support the
// format rejoin each paragraph, and others show lines of a readable length. Flow stops as soon as
// the result exceeds limit bytes.
func Flow(text string, limit int) string {
	var b strings.Builder
	text = strings.TrimRight(textclean.Lines(text), "\n ")
	for line := range strings.SplitSeq(text, "\n") {
		depth, line := Unquote(line)
		if line != SignatureSeparator {
			line = strings.TrimRight(line, " ")
		}
		for first := true; (first || line != "") && b.Len() <= limit; first = false {
			var part string
			part, line = wrap(line, flowWidth-depth)
			b.WriteString(strings.Repeat(">", depth))
			if depth > 0 && part != "" || strings.HasPrefix(part, " ") || strings.HasPrefix(part, ">") || strings.HasPrefix(part, "From ") {
				b.WriteByte(' ') // space-stuffing (RFC 3676 section 4.4)
			}
			b.WriteString(part)
			b.WriteString("\r\n")
		}
	}
	return b.String()
}

// Unflow is the inverse of Flow.
func Unflow(text string) string {
	var b strings.Builder
	joined, prevDepth := false, -1
	for line := range strings.SplitSeq(strings.TrimSuffix(textclean.Lines(text), "\n"), "\n") {
		depth := len(line) - len(strings.TrimLeft(line, ">"))
		line = strings.TrimPrefix(line[depth:], " ")
		if !joined || depth != prevDepth {
			if prevDepth >= 0 {
				b.WriteByte('\n')
			}
			if depth > 0 {
				b.WriteString(strings.Repeat(">", depth))
				if line != "" {
					b.WriteByte(' ')
				}
			}
		}
		b.WriteString(line)
		joined, prevDepth = strings.HasSuffix(line, " ") && line != SignatureSeparator, depth
	}
	return b.String()
}

// Unquote removes and counts the quote markers at the start of a line. Each may be followed by a space.
func Unquote(line string) (depth int, rest string) {
	for depth < maxQuoteDepth && strings.HasPrefix(line, ">") {
		depth++
		line = strings.TrimPrefix(line[1:], " ")
	}
	return depth, line
}

// wrap splits line after a space, keeping the first part within width characters if possible.
func wrap(line string, width int) (part, rest string) {
	cut, n := 0, 0
	for i, c := range line {
		if n++; n > width && cut > 0 {
			return line[:cut], line[cut:]
		}
		if c == ' ' && i+1 < len(line) && line[i+1] != ' ' && line[:i+1] != SignatureSeparator {
			cut = i + 1
		}
	}
	return line, ""
}
