package display

import (
	"regexp"
	"strings"
	"unicode"
)

const (
	maxScripts    = 4  // nesting depth up to which superscripts and subscripts get a marker
	maxScriptText = 64 // leading bytes of a superscript or subscript that determine its marker
)

// A script is an open superscript or subscript. Plain text needs a marker, or 10³ would become
// 103.
type script struct {
	mark     string
	depth    int
	from, to int    // offsets of its text in the output, without surrounding spaces
	text     string // the start of that text
}

var (
	verticalAlign = regexp.MustCompile(`(?:^|;)\s*vertical-align:\s*(super|sub)\b`)
	plainScript   = regexp.MustCompile(`^(?:st|nd|rd|th|[®™©°*†‡]+)$`) // needs no marker
	singleTerm    = regexp.MustCompile(`^(?:[-+−]?[\pL\pN]*(?:[.,]\d+)?|\[[^\]]*\]|\([^)]*\))$`)
	digitFollows  = regexp.MustCompile(`^(?:</?(?:a|b|i|u|font|span)\b[^>]*>)*\d`)
)

func (f *flattener) beginScript(name, style string) {
	if m := verticalAlign.FindStringSubmatch(style); m != nil && blockBreaks(name) == 0 && name != "td" && name != "th" {
		name = m[1][:len("sup")]
	}
	if len(f.scripts) == maxScripts {
		return
	}
	switch name {
	case "sup":
		f.scripts = append(f.scripts, script{mark: "^", depth: f.depth})
	case "sub":
		f.scripts = append(f.scripts, script{mark: "_", depth: f.depth})
	}
}

// extendScripts adds text that is about to be written to each open superscript or subscript.
func (f *flattener) extendScripts(escaped string) {
	for i := range f.scripts {
		s, text := &f.scripts[i], escaped
		if s.text == "" {
			text = strings.TrimLeftFunc(text, unicode.IsSpace)
			s.from = f.out.Len() + len(escaped) - len(text)
		}
		s.to = f.out.Len() + len(strings.TrimRightFunc(escaped, unicode.IsSpace))
		s.text += text[:min(len(text), maxScriptText-len(s.text))]
	}
}

// endScript adds the marker if the current end tag closes a superscript or subscript. The argument
// is the remaining HTML.
func (f *flattener) endScript(rest string) {
	const lookahead = 256
	n := len(f.scripts) - 1
	if n < 0 || f.scripts[n].depth != f.depth {
		return
	}
	s := f.scripts[n]
	f.scripts = f.scripts[:n]
	text := strings.TrimSpace(s.text)
	if text == "" || plainScript.MatchString(text) {
		return
	}
	before, after := s.mark, ""
	if !singleTerm.MatchString(text) || digitFollows.MatchString(rest[:min(len(rest), lookahead)]) {
		before, after = s.mark+"(", ")"
	}
	tail := string(f.out.Bytes()[s.from:])
	f.out.Truncate(s.from)
	f.out.WriteString(before + tail[:s.to-s.from] + after + tail[s.to-s.from:])
	for i := range f.scripts {
		f.scripts[i].to += len(before) + len(after)
		if outer := &f.scripts[i]; len(outer.text) < maxScriptText {
			outer.text += s.mark // the outer text is no longer a single term
		}
	}
}
