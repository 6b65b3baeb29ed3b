package display

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
)

// How specifies whether a message is quoted for a reply or for a forward.
type How uint8

const (
	Reply How = iota
	Forward
)

const (
	maxQuote = 256 << 10 // bytes quoted in a reply
	maxPlain = 512 << 10 // bytes for a forward or a reopened draft; every autosave sends all of it
)

// Quote returns the initial text of a reply or forward: an attribution followed by the text of the
// message. For a reply, it adds quote marks and removes the signature. In flowed text and HTML,
// each paragraph becomes one line, which the editor wraps. The text is empty if s has no message.
// The cut result reports whether it was truncated. Times are in the given zone, or in the sender's
// if zone is nil. Quote fails only if reading src fails.
func Quote(s *Shown, src message.Source, how How, zone *time.Location) (text string, cut bool, err error) {
	if s.Header == nil {
		return "", false, nil
	}
	mark := ">"
	if how == Forward {
		mark = ""
	}
	text, cut, err = quote(s, src, mark)
	return introduce(i18n.Match(s.Language), s.Header, how, zone) + text, cut, err
}

// Introduction returns the attribution lines with which Quote begins in English, given the same arguments.
func Introduction(h *message.Envelope, how How, zone *time.Location) string {
	return introduce(nil, h, how, zone)
}

func introduce(lang *i18n.Language, h *message.Envelope, how How, zone *time.Location) string {
	if how == Forward {
		return forwardHeader(lang, h, zone)
	}
	return replyAttribution(lang, h, zone)
}

// Plain returns the text of a message like Quote, but without an attribution or added quote marks.
func Plain(s *Shown, src message.Source) (string, Report, error) {
	text, cut, err := quote(s, src, "")
	return text, Report{Cut: cut}, err
}

// quote returns the text of a message with the given quote mark before each line. If there is a
// mark, it also removes the signature.
func quote(s *Shown, src message.Source, mark string) (text string, cut bool, err error) {
	var out strings.Builder
	limit := maxPlain
	if mark != "" {
		limit = maxQuote
	}
	left := int64(maxRichSource)
	for _, l := range s.text().Body {
		if isImageType(l.Part.Media) {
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
			if out.Len()+len(line.text) > limit {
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

// linesOf returns the lines of a text part without leading and trailing blank lines. It reads at
// most *left bytes and subtracts the number read.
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

// trimLines removes leading and trailing empty lines.
func trimLines(lines []textLine) []textLine {
	for len(lines) > 0 && lines[len(lines)-1].text == "" {
		lines = lines[:len(lines)-1]
	}
	for len(lines) > 0 && lines[0].text == "" {
		lines = lines[1:]
	}
	return lines
}

// withoutSignature removes the signature and everything after it, which is usually an older quote
// or a mailing list footer.
func withoutSignature(lines []textLine) []textLine {
	if i := slices.IndexFunc(lines, textLine.isSignature); i >= 0 {
		lines = trimLines(lines[:i])
	}
	return lines
}

const quoteDate = i18n.Text("date::{wd}, {day} {mon} {year} at {time}")

// sentIn returns the date of a message in the given zone, or in the sender's if zone is nil.
func sentIn(h *message.Envelope, zone *time.Location) (time.Time, bool) {
	sent, ok := h.Sent()
	if ok && zone != nil {
		sent = sent.In(zone)
	}
	return sent, ok
}

// replyAttribution returns the line that precedes the quote in a reply.
func replyAttribution(lang *i18n.Language, h *message.Envelope, zone *time.Location) string {
	author := lang.T("unknown author::someone")
	if len(h.From) > 0 {
		given, _ := h.From[0].Given()
		author = cmp.Or(h.From[0].NameText(), given, author)
	}
	line := lang.T("{author} wrote:", author)
	if sent, ok := sentIn(h, zone); ok {
		line = lang.T("On {date}, {author} wrote:", lang.Date(sent, quoteDate), author)
	}
	return strings.TrimRight(line, ":：") + ":\n" // in any language, the line is recognized by its colon
}

// forwardHeader returns the lines that precede a forwarded message.
func forwardHeader(lang *i18n.Language, h *message.Envelope, zone *time.Location) string {
	var b strings.Builder
	b.WriteString("---------- " + lang.T("Forwarded message") + " ----------\n")
	field := func(name, value string) {
		if value != "" {
			b.WriteString(name + ": " + value + "\n")
		}
	}
	field(lang.T("From"), addresses(h.From))
	if sent, ok := sentIn(h, zone); ok {
		field(lang.T("Date"), lang.Date(sent, quoteDate)+sent.Format(" -0700"))
	}
	field(lang.T("Subject"), h.SubjectText())
	field(lang.T("To"), addresses(h.To))
	field(lang.T("Cc"), addresses(h.Cc))
	b.WriteByte('\n')
	return b.String()
}

func addresses(list []message.Address) string {
	var parts []string
	for _, a := range list {
		if a.Host == "" { // the start or end of a group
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
