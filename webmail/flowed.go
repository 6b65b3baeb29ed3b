package webmail

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	flowWidth          = 72 // characters of a line, where there is a blank to end it at
	signatureSeparator = "-- "
	maxQuoteDepth      = 50 // levels of quotes that are told apart
)

// maxTextPart bounds a text part of a draft, in bytes before its transfer encoding. No more is read when the draft is opened.
const maxTextPart = 2 * maxForm

var errLongText = covey.Errorf(covey.TooBig, "%w", covey.Boundf("The text is too long: with line breaks and quote marks it has more than %s.", limitSize(maxTextPart)))

// flowChecked is flow, with errLongText for a result that could not be opened again.
func flowChecked(text string) (string, error) {
	flowed := flow(text)
	if len(flowed) > maxTextPart {
		return "", errLongText
	}
	return flowed, nil
}

// flow writes a text as format=flowed (RFC 3676), with lines that end in CR LF: a program that
// knows it joins the lines of a paragraph again, any other shows lines of a sane length. It stops
// beyond maxTextPart.
func flow(text string) string {
	var b strings.Builder
	text = strings.TrimRight(textclean.Lines(text), "\n ")
	for line := range strings.SplitSeq(text, "\n") {
		depth, line := unquote(line)
		if line != signatureSeparator {
			line = strings.TrimRight(line, " ")
		}
		for first := true; (first || line != "") && b.Len() <= maxTextPart; first = false {
			var part string
			part, line = wrap(line, flowWidth-depth)
			b.WriteString(strings.Repeat(">", depth))
			if depth > 0 && part != "" || strings.HasPrefix(part, " ") || strings.HasPrefix(part, ">") || strings.HasPrefix(part, "From ") {
				b.WriteByte(' ') // section 4.4
			}
			b.WriteString(part)
			b.WriteString("\r\n")
		}
	}
	return b.String()
}

// unflow is the inverse of flow.
func unflow(text string) string {
	var b strings.Builder
	joined, before := false, -1
	for line := range strings.SplitSeq(strings.TrimSuffix(textclean.Lines(text), "\n"), "\n") {
		depth := len(line) - len(strings.TrimLeft(line, ">"))
		line = strings.TrimPrefix(line[depth:], " ")
		if !joined || depth != before {
			if before >= 0 {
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
		joined, before = strings.HasSuffix(line, " ") && line != signatureSeparator, depth
	}
	return b.String()
}

// unquote counts the marks of quotes in front of a line, with a blank after each or none.
func unquote(line string) (depth int, rest string) {
	for depth < maxQuoteDepth && strings.HasPrefix(line, ">") {
		depth++
		line = strings.TrimPrefix(line[1:], " ")
	}
	return depth, line
}

// wrap cuts a line behind a blank, so that the first part has at most width characters if that
// can be.
func wrap(line string, width int) (part, rest string) {
	cut, n := 0, 0
	for i, c := range line {
		if n++; n > width && cut > 0 {
			return line[:cut], line[cut:]
		}
		if c == ' ' && i+1 < len(line) && line[i+1] != ' ' && line[:i+1] != signatureSeparator {
			cut = i + 1
		}
	}
	return line, ""
}
