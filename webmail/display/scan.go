package display

import (
	"errors"
	"io"
	"strings"

	"golang.org/x/net/html"
)

// A scanner reads the tokens of an HTML text and can go over what is in an element.
type scanner struct {
	*html.Tokenizer
	input *tokenInput
	text  string
	from  int            // where the token begins that was read last
	at    int            // where the next one begins
	last  map[string]int // where the last end tag of a name is, -1 for none; filled when asked for
}

func newScanner(text string) scanner {
	input := &tokenInput{text: text}
	return scanner{Tokenizer: html.NewTokenizer(input), input: input, text: text, last: make(map[string]int)}
}

// next reads a token. At the end it is html.ErrorToken, again and again.
func (s *scanner) next() html.TokenType {
	s.input.token, s.input.weight = s.at, 0
	t := s.Next()
	s.from, s.at = s.at, s.at+len(s.Raw())
	return t
}

// truncated reports whether the scanner stopped at a token that needs too much memory.
func (s *scanner) truncated() bool { return errors.Is(s.Err(), errHeavyToken) }

// maxTokenWeight bounds the bytes of one token that cost the tokenizer more memory than their own
// size: those that can begin an attribute, which takes about 100 bytes, and NULs, which triple.
// An image of maxBody bytes in a data: URL has about 120,000 slashes and line ends.
const maxTokenWeight = 150_000

var errHeavyToken = errors.New("HTML token is too complex")

// A tokenInput feeds a text to html.Tokenizer, which has no limit on the attributes of a tag.
type tokenInput struct {
	text   string
	at     int // of the next byte
	token  int // where the token begins that is being read
	weight int // of that token, not counting the piece in which it began
}

// Read implements io.Reader.
func (in *tokenInput) Read(p []byte) (int, error) {
	if in.at == len(in.text) {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), 16<<10)], in.text[in.at:])
	piece := in.text[in.at : in.at+n]
	in.weight += strings.Count(piece, "\x00")
	if in.at-in.token >= 4<<10 && in.text[in.token] == '<' { // ordinary tags are not worth counting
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

// raw reports whether nothing in an element is a tag but its end.
func raw(name string) bool {
	switch name {
	case "iframe", "noembed", "noframes", "noscript", "script", "style", "textarea", "title", "xmp", "plaintext":
		return true
	}
	return false
}

// skip goes over the content of the element that has just begun, and its end tag. Without
// one it stays, unless the tokenizer takes all that follows for content.
func (s *scanner) skip(name string) {
	if raw(name) {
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

// maxSearched bounds the names of elements whose end tag is searched for: each takes a pass over
// the text.
const maxSearched = 64

// lastEnd returns where the last end tag of that name begins.
func (s *scanner) lastEnd(name string) int {
	if _, known := s.last[name]; !known {
		if len(s.last) >= maxSearched && !withContent(name) {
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
