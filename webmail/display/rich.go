package display

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

const (
	// maxRichSource limits the bytes read for a quote, across all parts of a message. It exceeds
	// maxQuote because HTML from word processors is mostly markup that gets dropped.
	maxRichSource = 2 << 20

	// quoteHeadroom is the number of nesting levels left free for the reply around a quote.
	quoteHeadroom = 20
)

// Rich is like RichBody but does not report whether the result was truncated.
func Rich(s *Shown, src message.Source) (string, error) {
	rich, _, err := RichBody(s, src)
	return rich, err
}

// RichBody returns the body of a message, sanitized as by CleanRich, for quoting or forwarding.
// Style sheets become style attributes. Inline images get cid: URLs (RFC 2392) that match the keys
// of InlineImages. Remote images and hidden elements are omitted. The result is empty for a plain
// text message. It is limited to about 256 KiB, and cut reports whether it was truncated. RichBody
// fails only if reading src fails.
func RichBody(s *Shown, src message.Source) (rich string, cut bool, err error) {
	attached := make(map[*message.Part]bool, len(s.Files))
	for _, f := range s.Files {
		attached[f.Part] = true
	}
	inlineOnly := func(l Leaf) bool { return isImageType(l.Part.Media) && !attached[l.Part] }
	if !s.HTML && !slices.ContainsFunc(s.Body, inlineOnly) {
		return "", false, nil
	}
	used := make(map[*message.Part]bool)
	w := richWriter{maxDepth: maxRichDepth - quoteHeadroom, RichOptions: RichOptions{Max: maxQuote, Image: func(src string) string {
		name := src
		if scheme, id, _ := strings.Cut(src, ":"); strings.EqualFold(scheme, "cid") {
			if exact, err := url.PathUnescape(id); err == nil {
				id = exact
			}
			name = "cid:" + id
		}
		l, ok := s.named[name]
		if !ok || !isImageType(l.Part.Media) {
			return ""
		}
		used[l.Part] = true
		return "cid:" + url.PathEscape(imageID(name))
	}}}
	if err := w.parts(s.Body, src); err != nil {
		return "", false, err
	}
	for _, l := range s.Body { // Frame shows these below the text
		if inlineOnly(l) && !used[l.Part] {
			w.write(`<div><img src="` + html.EscapeString(imageURL(l.Part)) + `"></div>`)
		}
	}
	return w.result(), w.cut, nil
}

// parts writes the text parts of a message.
func (w *richWriter) parts(list []Leaf, src message.Source) error {
	left := int64(maxRichSource)
	for _, l := range list {
		if isImageType(l.Part.Media) {
			continue
		}
		b := body{src: src}
		r, o := b.open(l)
		if b.err != nil {
			return b.err
		}
		declared := charset.FromHTML
		if l.Part.Media != "text/html" {
			declared = nil
		}
		limited := &io.LimitedReader{R: r, N: left}
		text, _, err := readText(limited, o, declared)
		if err != nil {
			return err
		}
		if declared == nil {
			w.lines(text, o)
		} else {
			text = w.dropLargeData(text)
			w.sheet = parseSheets(text)
			w.write(text)
		}
		if left = limited.N; left == 0 || w.full() {
			w.cut = true
			break
		}
	}
	return nil
}

// dropLargeData empties large data: URLs, so that an image does not crowd out the text after it.
func (w *richWriter) dropLargeData(source string) string {
	const marker = ";base64,"
	if len(source) <= w.Max {
		return source
	}
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(source, marker)
		if b.WriteString(before); !found {
			return b.String()
		}
		b.WriteString(marker)
		n := strings.IndexAny(rest, `"'<>);`)
		if n < 0 {
			n = len(rest)
		}
		if source = rest; n > w.Max/2 {
			source, w.cut = rest[n:], true
		}
	}
}

// lines writes a plain-text part that appears between HTML parts.
func (w *richWriter) lines(text string, o Options) {
	list, cut := textLines(text, o)
	w.cut = w.cut || cut
	var b strings.Builder
	escaped := bufio.NewWriter(&b)
	for _, line := range trimLines(list) {
		if b.Len() > w.Max {
			break // the write method will detect that the text is too long
		}
		escaped.WriteString("<div>" + strings.Repeat("&gt; ", line.depth))
		if escape(escaped, line.text[:min(len(line.text), w.Max)]); line.text == "" {
			escaped.WriteString("<br>")
		}
		escaped.WriteString("</div>")
	}
	_ = escaped.Flush() // writing to a buffer cannot fail
	w.sheet = nil
	w.write(b.String())
}

// Related returns the inline image (a multipart/related part) with the given Content-ID.
func (s *Shown) Related(id string) (f File, ok bool) {
	f, ok = s.InlineImages()[id]
	return f, ok
}

// InlineImages returns the images that the message's HTML can refer to, by Content-ID. If an image
// has only a Content-Location, or an ID that is not valid in a header, it gets a derived ID.
func (s *Shown) InlineImages() map[string]File {
	images := make(map[string]File)
	for name, l := range s.named {
		if isImageType(l.Part.Media) {
			images[imageID(name)] = File{Leaf: l, Name: fileName(l), Size: l.size()}
		}
	}
	return images
}

// imageURL returns the URL with which HTML refers to a part: its Content-ID or Content-Location.
func imageURL(p *message.Part) string {
	if id := strings.Trim(p.Rare.ID, "<> "); id != "" {
		return "cid:" + url.PathEscape(id)
	}
	return strings.TrimSpace(p.Rare.Location)
}

// imageID returns the Content-ID for a key of Shown.named.
func imageID(name string) string {
	const maxID = 250
	id, ok := strings.CutPrefix(name, "cid:")
	if ok && len(id) <= maxID && !strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c > '~' || c == '<' || c == '>' }) {
		return id
	}
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:16]) + "@image.invalid"
}
