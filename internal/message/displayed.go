package message

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"unicode/utf8"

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

// japaneseEscape starts the Japanese characters in ISO-2022-JP.
const japaneseEscape = "\x1b$"

// displayedCharsetReader is like charsetReader, but also recognizes charsets by their first bytes, as
// webmail does. Summaries are replicated, so charsetReader itself cannot learn that.
func displayedCharsetReader(p *Part, body io.Reader) io.Reader {
	r := bufio.NewReaderSize(body, charsetSample)
	start, _ := r.Peek(charsetSample) // a read error recurs on the next read
	label := p.Param("charset")
	isLabeled := charset.NewDecoder(label) != nil
	startsWithASCII := len(start) == charsetSample && asciiLength(start) == len(start)
	name := ""
	switch {
	case bytes.HasPrefix(start, []byte("\xff\xfe")):
		name = "utf-16le"
	case bytes.HasPrefix(start, []byte("\xfe\xff")):
		name = "utf-16be"
	case !isLabeled && bytes.Contains(start, []byte(japaneseEscape)):
		name = "iso-2022-jp"
	case p.Media == "text/html" && startsWithASCII && (!isLabeled || charset.ExtendsASCII(label)):
		return &lateDecoder{part: p, start: bytes.Clone(start), src: r}
	default:
		return charsetReader(p, r)
	}
	return transform.NewReader(r, charset.NewDecoder(name))
}

// A lateDecoder decodes HTML that starts with much ASCII, such as a style sheet. It chooses the charset
// when it reaches the first byte that depends on it.
type lateDecoder struct {
	part    *Part
	start   []byte // of the document, which may declare its charset
	src     *bufio.Reader
	decoded io.Reader // nil until the charset is chosen
}

func (d *lateDecoder) Read(p []byte) (int, error) {
	if d.decoded != nil {
		return d.decoded.Read(p)
	}
	sample, _ := d.src.Peek(charsetSample) // a read error recurs on the next read
	if n := asciiLength(sample); n > 0 {
		return d.src.Read(p[:min(len(p), n)])
	}
	d.decoded = d.src
	name := charsetOf(d.part, append(d.start, sample...))
	if charset.NewDecoder(name) == nil && bytes.HasPrefix(sample, []byte(japaneseEscape)) {
		name = "iso-2022-jp"
	}
	if decoder := charset.NewDecoder(name); decoder != nil {
		d.decoded = transform.NewReader(d.src, decoder)
	}
	return d.decoded.Read(p)
}

// asciiLength returns the length of the start of b that is ASCII, without escape sequences and NULs.
func asciiLength(b []byte) int {
	for i, c := range b {
		if c >= utf8.RuneSelf || c == 0 || c == '\x1b' {
			return i
		}
	}
	return len(b)
}

// isUndisplayed reports whether an element's content is text that is never displayed.
func isUndisplayed(name string) bool {
	switch name {
	case "title", "iframe", "noembed", "noframes", "noscript":
		return true
	}
	return false
}

// separate adds a space for a tag that ends a word. So does a link directly after another, because buttons
// and menus are laid out by style sheets.
func (h *htmlReader) separate(name string) {
	if separatesWords(name) || name == "a" && h.afterLink {
		h.buf = append(h.buf, ' ')
	}
	h.afterLink = h.afterLink || name == "/a"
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
