package display

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/message"
)

// How says what a message is quoted for.
type How uint8

const (
	Reply How = iota
	Forward
)

const (
	maxQuote = 256 << 10 // octets of a message that an answer quotes
	maxPlain = 512 << 10 // likewise of one that is forwarded, or written on: a page saves all of it again and again
)

// Quote returns what an answer to a message, or a mail that forwards it, begins with: who wrote when,
// and the text, for an answer with marks and without the signature. Paragraphs are one line each where
// the message tells them apart, for an editor that wraps lines. Of no message it is empty. cut tells that
// there is more to the text. Times are those of zone, or of the sender's if it is nil. Errors are those of src.
func Quote(s *Shown, src message.Source, how How, zone *time.Location) (text string, cut bool, err error) {
	if s.Header == nil {
		return "", false, nil
	}
	mark := ">"
	if how == Forward {
		mark = ""
	}
	text, cut, err = quote(s, src, mark)
	return Introduction(s.Header, how, zone) + text, cut, err
}

// Plain returns the text of a message as Quote has it, without anything in front.
func Plain(s *Shown, src message.Source) (string, Report, error) {
	text, cut, err := quote(s, src, "")
	return text, Report{Cut: cut}, err
}

// quote returns the text of a message. With a mark in front of each line, the signature goes.
func quote(s *Shown, src message.Source, mark string) (text string, cut bool, err error) {
	var out strings.Builder
	most := maxPlain
	if mark != "" {
		most = maxQuote
	}
	left := int64(maxRichSource)
	for _, l := range s.text().Body {
		if isPicture(l.Part.Media) {
			continue
		}
		lines, more, err := linesOf(l, src, &left)
		if err != nil {
			return "", false, err
		}
		cut = cut || more
		if mark != "" {
			lines = withoutSignature(lines)
		}
		if out.Len() > 0 && len(lines) > 0 {
			out.WriteString(mark + "\n")
		}
		for _, line := range lines {
			if out.Len()+len(line.text) > most {
				out.WriteString(mark + " […]\n")
				return out.String(), true, nil
			}
			marks := mark + strings.Repeat(">", line.depth)
			if marks != "" && line.text != "" {
				marks += " "
			}
			out.WriteString(marks + line.text + "\n")
		}
		if left == 0 {
			out.WriteString(mark + " […]\n")
			return out.String(), true, nil
		}
	}
	return out.String(), cut, nil
}

// linesOf returns the lines of a text part, without empty ones at its ends. It reads at most left bytes, and subtracts what it read.
func linesOf(l Leaf, src message.Source, left *int64) (lines []textLine, cut bool, err error) {
	b := body{src: src}
	r, o := b.open(l)
	if b.err != nil {
		return nil, false, b.err
	}
	limited := &io.LimitedReader{R: r, N: *left}
	defer func() { *left = limited.N }()
	var text string
	if l.Part.Media == "text/html" {
		text, cut, err = plainText(limited, o)
		o = Options{}
	} else {
		text, cut, err = readText(limited, o, nil)
	}
	if err != nil {
		return nil, false, err
	}
	lines, more := textLines(text, o)
	for i, line := range lines {
		if line.text != signature {
			lines[i].text = strings.TrimRight(line.text, " \t")
		}
	}
	return trimLines(lines), cut || more, nil
}

// trimLines returns lines without empty ones at the ends.
func trimLines(lines []textLine) []textLine {
	for len(lines) > 0 && lines[len(lines)-1].text == "" {
		lines = lines[:len(lines)-1]
	}
	for len(lines) > 0 && lines[0].text == "" {
		lines = lines[1:]
	}
	return lines
}

// withoutSignature returns lines without a signature, and without what comes behind it: mostly an older
// quote, or what a mailing list adds.
func withoutSignature(lines []textLine) []textLine {
	if i := slices.IndexFunc(lines, textLine.isSignature); i >= 0 {
		lines = trimLines(lines[:i])
	}
	return lines
}

const quoteDate = "Mon, 2 Jan 2006 at 15:04"

// sentIn returns when a message was sent, in a time zone or, if that is nil, in the sender's.
func sentIn(h *message.Envelope, zone *time.Location) (time.Time, bool) {
	sent, ok := h.Sent()
	if ok && zone != nil {
		sent = sent.In(zone)
	}
	return sent, ok
}

// wrote returns the line before the quote of an answer.
func wrote(h *message.Envelope, zone *time.Location) string {
	who := "someone"
	if len(h.From) > 0 {
		given, _ := h.From[0].Given()
		who = cmp.Or(h.From[0].NameText(), given, who)
	}
	if sent, ok := sentIn(h, zone); ok {
		return "On " + sent.Format(quoteDate) + ", " + who + " wrote:\n"
	}
	return who + " wrote:\n"
}

// forwarded returns what stands before a mail that is forwarded.
func forwarded(h *message.Envelope, zone *time.Location) string {
	var b strings.Builder
	b.WriteString("---------- Forwarded message ----------\n")
	field := func(name, value string) {
		if value != "" {
			b.WriteString(name + ": " + value + "\n")
		}
	}
	field("From", addresses(h.From))
	if sent, ok := sentIn(h, zone); ok {
		field("Date", sent.Format(quoteDate+" -0700"))
	}
	field("Subject", h.SubjectText())
	field("To", addresses(h.To))
	field("Cc", addresses(h.Cc))
	b.WriteByte('\n')
	return b.String()
}

func addresses(list []message.Address) string {
	var parts []string
	for _, a := range list {
		if a.Host == "" { // the name of a group, or its end
			continue
		}
		text, _ := a.Given()
		switch name := a.NameText(); {
		case text == "":
			text = name
		case name != "":
			text = name + " <" + text + ">"
		}
		if text != "" {
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, ", ")
}
