package display

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxMedia limits the nesting of @media rules.
const maxMedia = 8

// A grammar lists the tokens allowed in one context. Identifiers, strings, white space and comments
// are always allowed.
type grammar struct {
	chars     string
	functions map[string]string // nil allows all
	units     map[string]string // nil allows only An+B notation
}

var (
	selectors = grammar{chars: "()[]:,.*>+~=|^$"} // selectors cannot fetch anything
	queries   = grammar{chars: "():,/", functions: map[string]string{}, units: units}
	values    = grammar{chars: "(),/+-*!", functions: functions, units: units}

	// functions lists the functions allowed in a value. None of them accepts a URL, or a string
	// that could be used as one.
	functions = allowlist(`blur brightness calc circle clamp conic-gradient contrast cubic-bezier drop-shadow ellipse fit-content
		grayscale hsl hsla hue-rotate hwb inset invert lab lch linear-gradient matrix max min minmax oklab oklch opacity radial-gradient rect
		repeat repeating-conic-gradient repeating-linear-gradient repeating-radial-gradient rgb rgba rotate saturate scale scalex scaley sepia
		skew skewx skewy steps translate translatex translatey -moz-linear-gradient -webkit-linear-gradient`, nil)

	// units lists the allowed units. Units relative to the viewport height are excluded: the frame
	// is resized to fit its content, so it would grow without end.
	units = allowlist(`% ch cm deg dpcm dpi dppx em ex fr grad in lh mm ms pc pt px q rad rem rlh s turn vw x`, nil)
)

// A cssCleaner sanitizes CSS in one pass.
type cssCleaner struct {
	cssLexer
	out  []byte
	held *cssToken // a token that was pushed back with the unread method
	open []rune    // the closing character of each open bracket
	dark bool      // there are rules for prefers-color-scheme: dark
	page bool      // the declarations apply to html or body
}

// styleSheet sanitizes a style sheet. It keeps only style rules and @media rules, and reports
// whether any of them are for a dark color scheme.
func styleSheet(css string) (out string, dark bool) {
	s := cssCleaner{cssLexer: newCSSLexer(css)}
	s.rules(0)
	return string(s.out), s.dark
}

// declarations sanitizes a style attribute. The page flag means that the attribute belongs to the
// html or body element, whose height must not depend on the frame's.
func declarations(css string, page bool) string {
	s := cssCleaner{cssLexer: newCSSLexer(css), page: page}
	s.block(false)
	return strings.TrimSuffix(string(s.out), ";")
}

func (s *cssCleaner) read() cssToken {
	if t := s.held; t != nil {
		s.held = nil
		return *t
	}
	return s.next()
}

func (s *cssCleaner) unread(t cssToken) { s.held = &t }

// rules reads rules until the end of the input or of the enclosing @media block.
func (s *cssCleaner) rules(depth int) {
	for {
		switch t := s.read(); {
		case t.kind == cssEnd, t.kind == '}' && depth > 0:
			return
		case t.kind == cssSpace, t.kind == cssComment, t.kind == cssMarkup:
		case t.kind == cssAt:
			s.atRule(strings.ToLower(t.text), depth)
		default:
			s.unread(t)
			s.rule(depth)
		}
	}
}

// atRule reads an at-rule and keeps it only if it is @media. The others fetch resources or are not
// useful in mail.
func (s *cssCleaner) atRule(name string, depth int) {
	start, dark := len(s.out), false
	ok := name == "media" && depth < maxMedia
	s.out = append(s.out, "@media"...)
	t := s.until(func(t cssToken) bool { return t.kind == '{' || t.kind == ';' || t.kind == '}' && depth > 0 }, func(t cssToken) {
		dark = dark || t.kind == cssName && strings.EqualFold(t.text, "dark")
		ok = ok && s.write(t, queries)
	})
	switch {
	case t.kind == '{' && ok:
		s.out = append(s.trimmed(), '{')
		before := len(s.out)
		s.rules(depth + 1)
		ok = len(s.out) > before
		s.out = append(s.out, '}')
	case t.kind == '{':
		s.until(func(t cssToken) bool { return t.kind == '}' }, func(cssToken) {})
		ok = false
	default:
		if t.kind == '}' {
			s.unread(t)
		}
		ok = false
	}
	if !ok {
		s.out = s.out[:start]
		return
	}
	s.dark = s.dark || dark // no other media feature has the value "dark"
}

// The until method passes tokens to each(t) until it finds one outside brackets for which ends(t)
// is true. It returns that final token.
func (s *cssCleaner) until(ends func(cssToken) bool, each func(cssToken)) cssToken {
	for s.open = s.open[:0]; ; {
		t := s.read()
		if t.kind == cssEnd || len(s.open) == 0 && ends(t) {
			return t
		}
		switch t.kind {
		case '(', cssFunction:
			s.open = append(s.open, ')')
		case '[':
			s.open = append(s.open, ']')
		case '{':
			s.open = append(s.open, '}')
		case ')', ']', '}':
			if n := len(s.open); n > 0 && s.open[n-1] == t.kind {
				s.open = s.open[:n-1]
			}
		}
		each(t)
	}
}

// rule reads a style rule: selectors and a declaration block.
func (s *cssCleaner) rule(depth int) {
	start, ok := len(s.out), true
	t := s.until(func(t cssToken) bool { return t.kind == '{' || t.kind == '}' && depth > 0 }, func(t cssToken) {
		ok = ok && s.write(t, selectors)
	})
	if t.kind != '{' {
		s.unread(t)
		s.out = s.out[:start]
		return
	}
	s.out = append(s.trimmed(), '{')
	before := len(s.out)
	s.block(true)
	if !ok || len(s.out) == before {
		s.out = s.out[:start]
		return
	}
	s.out[len(s.out)-1] = '}' // replaces the last semicolon
}

// block reads declarations until the end of the input or, in a rule, until the closing brace.
func (s *cssCleaner) block(rule bool) {
	for {
		switch t := s.read(); {
		case t.kind == cssEnd, t.kind == '}' && rule:
			return
		case t.kind == cssSpace, t.kind == cssComment, t.kind == ';':
		default:
			start := len(s.out)
			s.unread(t)
			if !s.declaration(rule) {
				s.out = s.out[:start]
			}
		}
	}
}

// declaration reads one declaration and its semicolon, and returns false if it must be dropped. A
// background loses only its image: the color must stay, because newsletters put white text on it.
func (s *cssCleaner) declaration(rule bool) bool {
	ok, colon, start := true, false, 0
	background, urlDepth := false, 0 // urlDepth is the bracket depth of the url() being skipped, or 0
	t := s.until(func(t cssToken) bool { return t.kind == ';' || t.kind == '}' && rule }, func(t cssToken) {
		switch {
		case urlDepth > 0:
			if len(s.open) < urlDepth {
				urlDepth = 0
			}
		case colon && background && t.isURL():
			s.out = append(s.out, noBackground+" "...)
			if t.kind == cssFunction {
				urlDepth = len(s.open)
			}
		case colon:
			ok = ok && s.write(t, values)
		case t.kind == ':':
			colon, ok = true, ok && start > 0
			s.out = append(s.out, ':')
			start = len(s.out)
		case start == 0 && t.kind == cssName && s.property(strings.ToLower(t.text)):
			s.out = append(s.out, strings.ToLower(t.text)...)
			start, background = len(s.out), strings.EqualFold(t.text, "background")
		case t.kind != cssSpace && t.kind != cssComment:
			ok = false
		}
	})
	if t.kind == '}' {
		s.unread(t)
	}
	ok = ok && colon && len(s.open) == 0 && len(s.out) > start && string(s.out[start:]) != noBackground+" "
	s.out = append(s.trimmed(), ';')
	return ok
}

// noBackground replaces a background image.
const noBackground = "none"

// isURL reports whether a token is a URL or starts one.
func (t cssToken) isURL() bool {
	return t.kind == cssURL || t.kind == cssFunction && strings.EqualFold(t.text, "url")
}

// trimmed returns the output without a trailing space.
func (s *cssCleaner) trimmed() []byte { return bytes.TrimSuffix(s.out, []byte(" ")) }

// property reports whether a property is allowed. Safety mostly depends on the value, so only
// properties that run code, are useless or break the frame's sizing are rejected.
func (s *cssCleaner) property(name string) bool {
	switch name {
	case "behavior", "-moz-binding":
		return false
	case "height", "min-height", "max-height":
		return !s.page
	}
	return isPlain(name) && !strings.HasPrefix(name, "mso-")
}

// isPlain reports whether s is an identifier that needs no escapes.
func isPlain(s string) bool {
	for i := 0; i < len(s); i++ {
		if !isNameByte(s[i]) {
			return false
		}
	}
	rest := strings.TrimPrefix(s, "-")
	return rest != "" && isNameStart(rest[0])
}

// write appends a token so that a browser will read back the same token. It returns false for a
// token that g does not allow, and for an identifier that would need escapes.
func (s *cssCleaner) write(t cssToken, g grammar) bool {
	switch t.kind {
	case cssComment:
		s.out = append(s.out, "/**/"...)
	case cssSpace:
		if last := s.out[max(0, len(s.out)-1):]; string(last) != " " && string(last) != ":" {
			s.out = append(s.out, ' ')
		}
	case cssName:
		s.out = append(s.out, t.text...)
		return isPlain(t.text)
	case cssHash:
		s.out = append(append(s.out, '#'), t.text...)
		return isPlain("x" + t.text)
	case cssFunction:
		s.out = append(append(s.out, t.text...), '(')
		_, ok := g.functions[strings.ToLower(t.text)]
		return isPlain(t.text) && (ok || g.functions == nil)
	case cssString:
		s.string(t.text)
	case cssNumber:
		s.out = append(append(s.out, t.text...), t.unit...)
		_, ok := g.units[strings.ToLower(t.unit)]
		return ok || t.unit == "" || g.units == nil && t.unit[0]|0x20 == 'n' && isPlain(t.unit) // :nth-child(2n+1)
	default:
		if t.kind < 0 || !strings.ContainsRune(g.chars, t.kind) {
			return false
		}
		s.out = append(s.out, byte(t.kind))
	}
	return true
}

// string appends a string. It escapes any character that could end the string or the enclosing
// style element.
func (s *cssCleaner) string(text string) {
	s.out = append(s.out, '\'')
	for _, r := range text {
		if r < ' ' || r == 0x7f || r == '\'' || r == '\\' || r == '<' {
			s.out = fmt.Appendf(s.out, "\\%x ", r)
			continue
		}
		s.out = utf8.AppendRune(s.out, r)
	}
	s.out = append(s.out, '\'')
}
