package display

import (
	"regexp"
	"strings"
	"unicode"
)

const (
	maxSupSubs    = 4  // nesting depth up to which superscripts and subscripts get a marker
	maxSupSubText = 64 // leading bytes of a superscript or subscript that determine its marker
)

// A supSub is an open superscript or subscript. Plain text needs a marker, or 10³ would become
// 103.
type supSub struct {
	mark     string
	depth    int
	from, to int    // offsets of its text in the output, without surrounding spaces
	text     string // the start of that text
}

var (
	verticalAlign = regexp.MustCompile(`(?:^|;)\s*vertical-align:\s*(super|sub)\b`)
	plainSupSub   = regexp.MustCompile(`^(?:st|nd|rd|th|[®™©°*†‡]+)$`) // needs no marker
	singleTerm    = regexp.MustCompile(`^(?:[-+−]?[\pL\pN]*(?:[.,]\d+)?|\[[^\]]*\]|\([^)]*\))$`)
	digitFollows  = regexp.MustCompile(`^(?:</?(?:a|b|i|u|font|span)\b[^>]*>)*\d`)
)

func (f *flattener) beginSupSub(name, style string) {
	if m := verticalAlign.FindStringSubmatch(style); m != nil && blockBreaks(name) == 0 && name != "td" && name != "th" {
		name = m[1][:len("sup")]
	}
	if len(f.supSubs) == maxSupSubs {
		return
	}
	switch name {
	case "sup":
		f.supSubs = append(f.supSubs, supSub{mark: "^", depth: f.depth})
	case "sub":
		f.supSubs = append(f.supSubs, supSub{mark: "_", depth: f.depth})
	}
}

// extendSupSubs adds text that is about to be written to each open superscript or subscript.
func (f *flattener) extendSupSubs(escaped string) {
	for i := range f.supSubs {
		s, text := &f.supSubs[i], escaped
		if s.text == "" {
			text = strings.TrimLeftFunc(text, unicode.IsSpace)
			s.from = f.out.Len() + len(escaped) - len(text)
		}
		s.to = f.out.Len() + len(strings.TrimRightFunc(escaped, unicode.IsSpace))
		s.text += text[:min(len(text), maxSupSubText-len(s.text))]
	}
}

// endSupSub adds the marker if the current end tag closes a superscript or subscript. The argument
// is the remaining HTML.
func (f *flattener) endSupSub(rest string) {
	const lookahead = 256
	n := len(f.supSubs) - 1
	if n < 0 || f.supSubs[n].depth != f.depth {
		return
	}
	s := f.supSubs[n]
	f.supSubs = f.supSubs[:n]
	text := strings.TrimSpace(s.text)
	if text == "" || plainSupSub.MatchString(text) {
		return
	}
	before, after := s.mark, ""
	if !singleTerm.MatchString(text) || digitFollows.MatchString(rest[:min(len(rest), lookahead)]) {
		before, after = s.mark+"(", ")"
	}
	tail := string(f.out.Bytes()[s.from:])
	f.out.Truncate(s.from)
	f.out.WriteString(before + tail[:s.to-s.from] + after + tail[s.to-s.from:])
	for i := range f.supSubs {
		f.supSubs[i].to += len(before) + len(after)
		if outer := &f.supSubs[i]; len(outer.text) < maxSupSubText {
			outer.text += s.mark // the outer text is no longer a single term
		}
	}
}
