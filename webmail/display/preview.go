package display

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/clutter"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
)

// How much of a part is read for a preview, in bytes. HTML often starts with a long style sheet.
const (
	previewText  = 8 << 10
	previewHTML  = 64 << 10
	previewStyle = 256 << 10 // if the first previewHTML bytes have no text
)

// maxPreviewParts is the number of text parts in which a preview is looked for.
const maxPreviewParts = 4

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
// includes a newsletter's hidden opening line. It leaves out ruled lines, URLs, menus and notices such as
// "View in browser", unless there is nothing else. It fails only if reading src fails.
func Preview(s *Shown, src message.Source) (string, error) {
	texts := slices.DeleteFunc(slices.Clone(s.Body), func(l Leaf) bool { return isImageType(l.Part.Media) })
	for _, l := range texts[:min(len(texts), maxPreviewParts)] {
		start, err := readOpening(l, src)
		if err != nil {
			return "", err
		}
		start.isReply = s.Header.InReplyTo != ""
		if text := start.preview(); text != "" {
			return text, nil
		}
	}
	return "", nil
}

// An opening is the start of a text part.
type opening struct {
	lines   []textLine      // without surrounding white space
	menus   map[string]bool // the lines that consist of short links
	isHTML  bool
	isReply bool // a person wrote it, so what looks like a menu or a notice is meant to be read
}

func readOpening(l Leaf, src message.Source) (opening, error) {
	if l.Part.Media != "text/html" {
		text, o, err := readStart(l, src, previewText, nil)
		return opening{lines: trimmedLines(text, o)}, err
	}
	var start opening
	for _, limit := range [...]int64{previewHTML, previewStyle} {
		text, _, err := readStart(l, src, limit, charset.FromHTML)
		if err != nil {
			return opening{}, err
		}
		start = htmlOpening(text)
		if len(start.lines) > 0 || l.Part.BodySize <= limit {
			break
		}
	}
	return start, nil
}

// readStart returns the first limit bytes of a text part as UTF-8. See readText for declared.
func readStart(l Leaf, src message.Source, limit int64, declared func([]byte) string) (string, Options, error) {
	b := body{src: src}
	r, o := b.open(l)
	if b.err != nil {
		return "", o, b.err
	}
	start, err := io.ReadAll(io.LimitReader(r, limit))
	if err != nil {
		return "", o, err
	}
	for n := 1; n < utf8.UTFMax && int64(len(start)) == limit && !utf8.Valid(start); n++ {
		if whole := start[:len(start)-n]; utf8.Valid(whole) { // a partial character would make it look like another charset
			start = whole
		}
	}
	text, _, err := readText(strings.NewReader(string(start)), o, declared)
	return text, o, err
}

func trimmedLines(text string, o Options) []textLine {
	lines, _ := textLines(text, o)
	for i := range lines {
		lines[i].text = strings.TrimSpace(lines[i].text)
	}
	return lines
}

func (o opening) preview() string {
	lines := ownLines(o.lines)
	if len(lines) == 0 {
		lines = o.lines
	}
	if text := o.withoutClutter(lines); text != "" {
		return text
	}
	return joinWords(lines)
}

// withoutClutter is like joinWords, for the words that say something about the message.
func (o opening) withoutClutter(lines []textLine) string {
	var out string
	for len(lines) > 0 && len(out) < message.MaxPreview {
		var text string
		text, lines = o.nextParagraph(lines)
		if !o.isReply {
			text = clutter.WithoutNotices(text)
		}
		if text != "" && !strings.HasPrefix(out, text+" ") { // the hidden opening line is often repeated
			out += text + " "
		}
	}
	return strings.TrimSpace(textclean.Truncate(out, message.MaxPreview))
}

// nextParagraph joins the lines up to the first that has no words, because a notice may be wrapped. In HTML,
// each line is a paragraph.
func (o opening) nextParagraph(lines []textLine) (text string, rest []textLine) {
	const maxParagraph = 4 * message.MaxPreview
	for i, l := range lines {
		words := clutter.Strip(l.text)
		if !clutter.HasWords(words) || o.menus[l.text] && !o.isReply {
			return text, lines[i+1:]
		}
		text = strings.TrimSpace(text + " " + words)
		endsInURL := strings.Contains(l.text[strings.LastIndexByte(l.text, ' ')+1:], "://") // it takes the place of a period
		if o.isHTML || endsInURL || len(text) > maxParagraph {
			return text, lines[i+1:]
		}
	}
	return text, nil
}

// ownLines returns the first lines that are neither quoted nor part of a quote's introduction. It
// stops after several times the text that a preview needs, because looking for introductions is slow.
func ownLines(lines []textLine) []textLine {
	const enough = 6 * message.MaxPreview
	start, size := -1, 0
	for i := 0; i < len(lines); i++ {
		l := lines[i]
		if l.depth == 0 && l.text == "" {
			continue
		}
		n, toEnd := introduction(lines[i:])
		switch quoted := l.depth > 0 || n > 0; {
		case quoted && start >= 0, size > enough:
			return lines[start:i]
		case toEnd:
			return nil
		case quoted:
			i += max(n, 1) - 1
		case start < 0:
			start = i
		}
		if start >= 0 {
			size += len(clutter.Strip(l.text))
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
