package display

import (
	"errors"
	"io"
	"strings"

	"golang.org/x/net/html"
)

// A scanner is an HTML tokenizer that tracks offsets and can skip the content of an element.
type scanner struct {
	*html.Tokenizer
	input *tokenInput
	text  string
	from  int            // offset of the current token
	at    int            // offset of the next token
	last  map[string]int // caches the results of lastEnd
}

func newScanner(text string) scanner {
	input := &tokenInput{text: text}
	return scanner{Tokenizer: html.NewTokenizer(input), input: input, text: text, last: make(map[string]int)}
}

// next reads the next token. At the end of the input it keeps returning html.ErrorToken.
func (s *scanner) next() html.TokenType {
	s.input.token, s.input.weight = s.at, 0
	t := s.Next()
	s.from, s.at = s.at, s.at+len(s.Raw())
	return t
}

// truncated reports whether the scanner stopped at a token that needs too much memory.
func (s *scanner) truncated() bool { return errors.Is(s.Err(), errHeavyToken) }

// maxTokenWeight limits a token's weight: its number of memory-hungry bytes. These are separators
// that can start an attribute (each costs the tokenizer about 100 bytes) and NULs, which triple in
// size. For comparison, a data: URL of maxBody bytes has about 120,000 slashes and newlines.
const maxTokenWeight = 150_000

var errHeavyToken = errors.New("HTML token is too complex")

// A tokenInput feeds text to html.Tokenizer and enforces maxTokenWeight, because the tokenizer does
// not limit the attributes of a tag.
type tokenInput struct {
	text   string
	at     int // offset of the next byte
	token  int // offset of the token that is being read
	weight int // weight of that token, excluding the chunk in which it started
}

func (in *tokenInput) Read(p []byte) (int, error) {
	if in.at == len(in.text) {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), 16<<10)], in.text[in.at:])
	piece := in.text[in.at : in.at+n]
	in.weight += strings.Count(piece, "\x00")
	if in.at-in.token >= 4<<10 && in.text[in.token] == '<' { // ordinary tags are too short to be worth counting
		for _, separator := range [...]string{" ", "\t", "\n", "\r", "\f", "/", `"`, "'"} {
			in.weight += strings.Count(piece, separator)
		}
		in.weight -= strings.Count(piece, "\r\n")
	}
	if in.weight > maxTokenWeight {
		return 0, errHeavyToken
	}
	in.at += n
	return n, nil
}

// isRawText reports whether the content of an element is parsed as text up to its end tag.
func isRawText(name string) bool {
	switch name {
	case "iframe", "noembed", "noframes", "noscript", "script", "style", "textarea", "title", "xmp", "plaintext":
		return true
	}
	return false
}

// skip discards the content and end tag of the element that was just opened. If there is no end
// tag, it discards nothing, unless the element is a raw text element.
func (s *scanner) skip(name string) {
	if isRawText(name) {
		if s.next() == html.TextToken {
			s.next()
		}
		return
	}
	for depth := 1; depth > 0 && s.at <= s.lastEnd(name); {
		switch s.next() {
		case html.ErrorToken:
			return
		case html.StartTagToken:
			if tag, _ := s.TagName(); string(tag) == name {
				depth++
			}
		case html.EndTagToken:
			if tag, _ := s.TagName(); string(tag) == name {
				depth--
			}
		}
	}
}

// maxSearched limits the number of element names that lastEnd searches for, because each search
// scans the whole text.
const maxSearched = 64

// lastEnd returns the offset of the last end tag with the given name, or -1.
func (s *scanner) lastEnd(name string) int {
	if _, known := s.last[name]; !known {
		if len(s.last) >= maxSearched && !dropsContent(name) {
			return -1
		}
		tag := "</" + name
		at := len(s.text) - len(tag)
		for at >= 0 && (s.text[at] != '<' || !strings.EqualFold(s.text[at:at+len(tag)], tag)) {
			at--
		}
		s.last[name] = max(at, -1)
	}
	return s.last[name]
}
