package display

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
)

// How much of a part is read for a preview, in bytes. HTML often starts with a long style sheet.
const (
	previewText = 8 << 10
	previewHTML = 64 << 10
)

// replySubject matches a prefix such as "Re:" or "AW:", which may follow a mailing list's tag.
var replySubject = regexp.MustCompile(`^\s*(\[[^]]*\]\s*)?\pL{1,6}(\[\d+\])?` + labelEnd)

// MayQuote reports whether the preview in a summary may include quoted text, so that Preview could
// return a better one.
func MayQuote(s *message.Summary) bool {
	if s.Preview == "" {
		return false
	}
	return s.Header.InReplyTo != "" || replySubject.MatchString(s.Header.SubjectText()) ||
		slices.ContainsFunc([]string{">", "wrote:", "From: ", "-----"}, func(mark string) bool { return strings.Contains(s.Preview, mark) })
}

// Preview returns the start of what a message's author wrote, as one line of at most
// message.MaxPreview bytes. It stops at quoted text and the line that introduces it. If the message
// starts with a quote, the preview is the text below it, or the quote if there is nothing else. It
// fails only if reading src fails.
func Preview(s *Shown, src message.Source) (string, error) {
	for _, l := range s.Body {
		if isImageType(l.Part.Media) {
			continue
		}
		lines, err := previewLines(l, src)
		if err != nil {
			return "", err
		}
		if text := joinWords(ownLines(lines)); text != "" {
			return text, nil
		}
		if text := joinWords(lines); text != "" {
			return text, nil
		}
	}
	return "", nil
}

// previewLines returns the first lines of a text part, without surrounding white space.
func previewLines(l Leaf, src message.Source) ([]textLine, error) {
	b := body{src: src}
	r, o := b.open(l)
	if b.err != nil {
		return nil, b.err
	}
	limit, isHTML := int64(previewText), l.Part.Media == "text/html"
	var declared func([]byte) string
	if isHTML {
		limit, declared = previewHTML, charset.FromHTML
	}
	start, err := io.ReadAll(io.LimitReader(r, limit))
	if err != nil {
		return nil, err
	}
	for n := 1; n < utf8.UTFMax && int64(len(start)) == limit && !utf8.Valid(start); n++ {
		if whole := start[:len(start)-n]; utf8.Valid(whole) { // a partial character would make it look like another charset
			start = whole
		}
	}
	text, _, err := readText(strings.NewReader(string(start)), o, declared)
	if isHTML {
		if quote := findQuote(text); quote >= 0 {
			text = text[:quote] + "<blockquote>…" // not all quotes are blockquote elements
		}
		p := textConverter{scanner: newScanner(text), preview: true}
		p.read(func() bool { return p.out.Len() > previewText })
		text, o = p.out.String(), Options{}
	}
	lines, _ := textLines(text, o)
	for i := range lines {
		lines[i].text = strings.TrimSpace(lines[i].text)
	}
	return lines, err
}

// ownLines returns the first lines that are neither quoted nor part of a quote's introduction.
func ownLines(lines []textLine) []textLine {
	start := -1
	for i := 0; i < len(lines); i++ {
		l := lines[i]
		if l.depth == 0 && l.text == "" {
			continue
		}
		n, toEnd := introduction(lines[i:])
		switch quoted := l.depth > 0 || n > 0; {
		case quoted && start >= 0:
			return lines[start:i]
		case toEnd:
			return nil
		case quoted:
			i += max(n, 1) - 1
		case start < 0:
			start = i
		}
	}
	if start < 0 {
		return nil
	}
	return lines[start:]
}

// joinWords returns the start of lines as one line of at most message.MaxPreview bytes.
func joinWords(lines []textLine) string {
	var out strings.Builder
	for _, l := range lines {
		for word := range strings.FieldsSeq(l.text) {
			if out.Len() < message.MaxPreview {
				out.WriteString(word + " ")
			}
		}
	}
	return strings.TrimSpace(textclean.Truncate(out.String(), message.MaxPreview))
}
