package message

import (
	"bufio"
	"bytes"
	"io"
	"strings"

	"golang.org/x/text/transform"

	"github.com/covey-mail/covey/internal/charset"
)

// DisplayedText is like ReadableText, but returns the words as webmail shows them. HTML loses its title.
// Plain text loses the quote marks at the start of its lines, so that a phrase continues across them.
func (p *Part) DisplayedText(body io.Reader) io.Reader {
	r := displayedCharsetReader(p, body)
	if p.Media == "text/html" {
		return &htmlReader{src: r, shown: true}
	}
	if p.delSp() {
		r = transform.NewReader(r, new(flowedJoiner))
	}
	return &unquoter{src: r}
}

// displayedCharsetReader is like charsetReader, but also recognizes charsets by their first bytes, as
// webmail does. Summaries are replicated, so charsetReader itself cannot learn that.
func displayedCharsetReader(p *Part, body io.Reader) io.Reader {
	r := bufio.NewReaderSize(body, charsetSample)
	start, _ := r.Peek(charsetSample) // a read error recurs on the next read
	name := ""
	switch {
	case bytes.HasPrefix(start, []byte("\xff\xfe")):
		name = "utf-16le"
	case bytes.HasPrefix(start, []byte("\xfe\xff")):
		name = "utf-16be"
	case bytes.Contains(start, []byte("\x1b$")) && charset.NewDecoder(p.Param("charset")) == nil:
		name = "iso-2022-jp"
	default:
		return charsetReader(p, r)
	}
	return transform.NewReader(r, charset.NewDecoder(name))
}

// isUndisplayed reports whether an element's content is text that is never displayed.
func isUndisplayed(name string) bool {
	switch name {
	case "title", "iframe", "noembed", "noframes", "noscript":
		return true
	}
	return false
}

// separatesWords reports whether a tag ends a word. Unlike inline, it assumes that an unknown tag does
// not, as a browser does.
func separatesWords(name string) bool {
	switch strings.TrimPrefix(name, "/") {
	case "address", "article", "aside", "blockquote", "body", "br", "button", "caption", "center", "dd", "details", "dir", "div", "dl", "dt",
		"fieldset", "figcaption", "figure", "footer", "form", "h1", "h2", "h3", "h4", "h5", "h6", "header", "hgroup", "hr", "image", "img",
		"input", "legend", "li", "listing", "main", "menu", "nav", "ol", "option", "p", "pre", "rp", "rt", "section", "select", "summary",
		"table", "tbody", "td", "textarea", "tfoot", "th", "thead", "tr", "ul", "xmp":
		return true
	}
	return false
}

// An unquoter replaces the ">" marks at the start of each line with spaces.
type unquoter struct {
	src    io.Reader
	inText bool // past the marks of the current line
}

func (u *unquoter) Read(p []byte) (int, error) {
	n, err := u.src.Read(p)
	for rest := p[:n]; len(rest) > 0; rest = rest[1:] {
		if !u.inText && (rest[0] == '>' || rest[0] == ' ') {
			rest[0] = ' '
			continue
		}
		end := bytes.IndexByte(rest, '\n')
		u.inText = end < 0
		if u.inText {
			break
		}
		rest = rest[end:]
	}
	return n, err
}
