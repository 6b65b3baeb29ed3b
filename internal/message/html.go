package message

import (
	"bytes"
	"html"
	"io"
	"slices"
	"strings"
)

// An htmlReader extracts the visible text of an HTML document, in source order. It removes tags,
// replacing block-level ones with a space. It treats malformed markup roughly as a browser would.
// It buffers no more than one tag name or character reference.
type htmlReader struct {
	src       io.Reader
	in        [4096]byte
	out       []byte // not yet read
	buf       []byte // backing array of out
	err       error
	state     htmlState
	word      []byte // a tag name or a character reference
	until     string // in hidden content: the string that ends it
	found     int    // how many bytes of that string have been matched so far
	quote     byte   // in a tag: the quote that ends the current attribute value
	value     bool   // in a tag: the previous character was =
	lines     bool   // replace block-level tags with a line feed instead of a space
	afterLink bool   // with shown: the last thing read was the end of a link
	shown     bool   // leave out what webmail does not display, such as the title
}

// ReadableText returns the text of a text part as UTF-8, with any HTML markup removed. The caller
// must already have decoded the body's transfer encoding. The reader uses constant memory.
func (p *Part) ReadableText(body io.Reader) io.Reader {
	r := charsetReader(p, body)
	if p.Media == "text/html" {
		return &htmlReader{src: r, lines: true}
	}
	return r
}

// An htmlState is the state of an htmlReader's scanner.
type htmlState uint8

const (
	htmlText      htmlState = iota
	htmlOpen                // after <
	htmlName                // in a tag name
	htmlTag                 // after a tag name
	htmlDeclared            // after <!
	htmlHidden              // in a comment, script or style element; htmlReader.until holds its terminator
	htmlReference           // after &
)

// maxReference is longer than any character reference.
const maxReference = 34

func (h *htmlReader) Read(p []byte) (int, error) {
	for len(h.out) == 0 && h.err == nil {
		n, err := h.src.Read(h.in[:])
		h.buf = slices.Grow(h.buf[:0], len(h.in))
		for b := h.in[:n]; len(b) > 0; {
			b = h.step(b)
		}
		if err != nil {
			h.end()
		}
		h.out, h.err = h.buf, err
	}
	if len(h.out) == 0 && len(p) > 0 {
		return 0, h.err
	}
	n := copy(p, h.out)
	h.out = h.out[n:]
	return n, nil
}

// end flushes an unfinished construct at the end of the document.
func (h *htmlReader) end() {
	switch h.state {
	case htmlOpen:
		h.buf = append(h.buf, '<')
	case htmlReference:
		h.flushReference()
	}
	h.state = htmlText
}

// step consumes a prefix of b and returns the rest.
func (h *htmlReader) step(b []byte) []byte {
	c := b[0]
	switch h.state {
	case htmlText:
		n := bytes.IndexAny(b, "<&")
		if n < 0 {
			n = len(b)
		}
		h.buf = append(h.buf, b[:n]...)
		h.afterLink = h.afterLink && n == 0
		if b = b[n:]; len(b) == 0 {
			return nil
		}
		h.state, h.word = htmlOpen, h.word[:0]
		if b[0] == '&' {
			h.state, h.word = htmlReference, append(h.word, '&')
		}
	case htmlOpen:
		switch {
		case isLetter(c) || c == '/':
			h.state = htmlName
			return b
		case c == '!':
			h.state = htmlDeclared
		case c == '?':
			h.begin(htmlTag)
		default:
			h.buf = append(h.buf, '<')
			h.state = htmlText
			return b
		}
	case htmlName:
		if isLetter(c) || c == '/' && len(h.word) == 0 || c >= '0' && c <= '9' {
			if len(h.word) < maxReference {
				h.word = append(h.word, lowerASCII(c))
			}
			return b[1:]
		}
		h.begin(htmlTag)
		return b
	case htmlTag:
		return h.tag(b)
	case htmlDeclared:
		switch h.word = append(h.word, c); {
		case string(h.word) == "--":
			h.begin(htmlHidden)
			h.until = "-->"
		case string(h.word) != "-":
			h.begin(htmlTag)
			return b
		}
	case htmlHidden:
		return h.skip(b)
	case htmlReference:
		if isLetter(c) || c >= '0' && c <= '9' || c == '#' && len(h.word) == 1 {
			if h.word = append(h.word, c); len(h.word) < maxReference {
				return b[1:]
			}
		}
		if c == ';' {
			h.word = append(h.word, c)
			b = b[1:]
		} else if len(h.word) == maxReference {
			b = b[1:]
		}
		h.flushReference()
		h.state = htmlText
		return b
	}
	return b[1:]
}

// begin enters a tag or hidden content.
func (h *htmlReader) begin(s htmlState) { h.state, h.quote, h.value, h.found = s, 0, false, 0 }

// skip skips hidden content.
func (h *htmlReader) skip(b []byte) []byte {
	for i, c := range b {
		switch {
		case lowerASCII(c) == h.until[h.found]:
			h.found++
		case c == '-' && h.found == 2: // as in --->
		case c == h.until[0]:
			h.found = 1
		default:
			h.found = 0
		}
		if h.found == len(h.until) {
			if h.state = htmlText; h.until[0] == '<' {
				h.begin(htmlTag)
				h.word = append(h.word[:0], '/')
			}
			return b[i+1:]
		}
	}
	return nil
}

func (h *htmlReader) flushReference() { h.buf = append(h.buf, html.UnescapeString(string(h.word))...) }

// tag skips the rest of a tag after its name. A > in a quoted value does not end it.
func (h *htmlReader) tag(b []byte) []byte {
	for i, c := range b {
		switch {
		case h.quote != 0:
			if c == h.quote {
				h.quote = 0
			}
		case c == '>':
			h.state = htmlText
			if name := string(h.word); name == "style" || name == "script" || h.shown && isUndisplayed(name) {
				h.begin(htmlHidden)
				h.until = "</" + name
			} else if h.shown {
				h.separate(name)
			} else if h.lines && !inline(name) {
				h.buf = append(h.buf, '\n')
			} else if !inline(name) {
				h.buf = append(h.buf, ' ')
			}
			return b[i+1:]
		case (c == '"' || c == '\'') && h.value:
			h.quote, h.value = c, false
		case c != ' ' && c != '\t' && c != '\r' && c != '\n':
			h.value = c == '='
		}
	}
	return nil
}

// inline reports whether a tag can occur inside a word.
func inline(name string) bool {
	switch strings.TrimPrefix(name, "/") {
	case "a", "abbr", "b", "bdi", "bdo", "big", "cite", "code", "del", "dfn", "em", "font", "i", "ins", "kbd", "label", "mark",
		"q", "s", "samp", "small", "span", "strike", "strong", "sub", "sup", "tt", "u", "var", "wbr":
		return true
	}
	return false
}
