package message

import (
	"bytes"
	"html"
	"io"
	"slices"
	"strings"
)

// An htmlReader reads the text of an HTML document: what a reader of the message sees, in
// the order of the source. Tags go; those that begin something new leave a space. Of what
// is malformed as much is text as a browser would show, more or less. It holds no more
// than one tag's name or one character reference.
type htmlReader struct {
	src   io.Reader
	in    [4096]byte
	out   []byte // not yet read
	buf   []byte // what out lies in
	err   error
	state htmlState
	word  []byte // a tag's name, or a character reference
	until string // in what is not shown: what ends it
	found int    // how much of that came last
	quote byte   // in a tag: what the value of an attribute ends with
	value bool   // in a tag: there was = before
	lines bool   // tags that begin something new leave a line feed instead of a space
}

// ReadableText returns the text of a text part as UTF-8, HTML without its markup. body has the part's
// content without transfer encoding. The reader needs constant memory.
func (p *Part) ReadableText(body io.Reader) io.Reader {
	r := charsetReader(p, body)
	if p.Media == "text/html" {
		return &htmlReader{src: r, lines: true}
	}
	return r
}

// An htmlState is where in a document an htmlReader is.
type htmlState uint8

const (
	htmlText      htmlState = iota
	htmlOpen                // behind <
	htmlName                // in a tag's name
	htmlTag                 // behind it
	htmlDeclared            // behind <!
	htmlHidden              // up to what until has
	htmlReference           // behind &
)

// maxReference is longer than the name of any character.
const maxReference = 34

// Read implements io.Reader.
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

// end takes in what the document ended within.
func (h *htmlReader) end() {
	switch h.state {
	case htmlOpen:
		h.buf = append(h.buf, '<')
	case htmlReference:
		h.refer()
	}
	h.state = htmlText
}

// step takes what b begins with and returns the rest.
func (h *htmlReader) step(b []byte) []byte {
	c := b[0]
	switch h.state {
	case htmlText:
		n := bytes.IndexAny(b, "<&")
		if n < 0 {
			n = len(b)
		}
		h.buf = append(h.buf, b[:n]...)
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
		h.refer()
		h.state = htmlText
		return b
	}
	return b[1:]
}

// begin enters a tag or what is not shown.
func (h *htmlReader) begin(s htmlState) { h.state, h.quote, h.value, h.found = s, 0, false, 0 }

// skip goes over what is not shown.
func (h *htmlReader) skip(b []byte) []byte {
	for i, c := range b {
		switch {
		case lowerASCII(c) == h.until[h.found]:
			h.found++
		case c == '-' && h.found == 2: // of --->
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

func (h *htmlReader) refer() { h.buf = append(h.buf, html.UnescapeString(string(h.word))...) }

// tag goes over a tag behind its name. A > in a quoted value does not end it.
func (h *htmlReader) tag(b []byte) []byte {
	for i, c := range b {
		switch {
		case h.quote != 0:
			if c == h.quote {
				h.quote = 0
			}
		case c == '>':
			h.state = htmlText
			if name := string(h.word); name == "style" || name == "script" {
				h.begin(htmlHidden)
				h.until = "</" + name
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

// inline reports whether a tag stands within words.
func inline(name string) bool {
	switch strings.TrimPrefix(name, "/") {
	case "a", "abbr", "b", "bdi", "bdo", "big", "cite", "code", "del", "dfn", "em", "font", "i", "ins", "kbd", "label", "mark",
		"q", "s", "samp", "small", "span", "strike", "strong", "sub", "sup", "tt", "u", "var", "wbr":
		return true
	}
	return false
}
