package display

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// A cssToken is a token as defined in CSS Syntax Module Level 3, section 4. Escapes are decoded, so
// the sanitizer sees the same names as a browser.
type cssToken struct {
	kind rune   // one of the constants below, or a delimiter character
	text string // the decoded name or string, or the number as written
	unit string // the unit of a number; "%" for a percentage
}

const (
	cssEnd rune = -1 - iota
	cssBad      // a string with an unescaped newline
	cssURL      // an unquoted url(), valid or not
	cssComment
	cssSpace
	cssName
	cssFunction // a name followed by "("
	cssAt       // @name
	cssHash     // #name
	cssString
	cssNumber
	cssMarkup // <!-- or -->
)

// A cssLexer splits CSS into tokens in a single pass. FuzzCSSLexer checks it against
// github.com/tdewolff/parse. That library is not used directly because it does not decode escapes,
// and so does not recognize a disguised URL such as \75rl(x).
type cssLexer struct {
	s string
	i int
}

func newCSSLexer(s string) cssLexer { return cssLexer{s: strings.ReplaceAll(s, "\x00", "\ufffd")} }

// at returns the byte n positions ahead, or 0 past the end.
func (l *cssLexer) at(n int) byte {
	if l.i+n < len(l.s) {
		return l.s[l.i+n]
	}
	return 0
}

func isCSSSpace(c byte) bool { return c == ' ' || c == '\t' || isCSSNewline(c) }

func isCSSNewline(c byte) bool { return c == '\n' || c == '\r' || c == '\f' }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isNameStart(c byte) bool {
	return c|0x20 >= 'a' && c|0x20 <= 'z' || c == '_' || c >= utf8.RuneSelf
}

func isNameByte(c byte) bool { return isNameStart(c) || isDigit(c) || c == '-' }

// startsEscape reports whether an escape begins n bytes ahead.
func (l *cssLexer) startsEscape(n int) bool { return l.at(n) == '\\' && !isCSSNewline(l.at(n+1)) }

// startsName reports whether an identifier begins n bytes ahead.
func (l *cssLexer) startsName(n int) bool {
	if l.at(n) == '-' {
		n++
		if l.at(n) == '-' {
			return true
		}
	}
	return isNameStart(l.at(n)) || l.startsEscape(n)
}

// startsNumber reports whether a number begins at the current position.
func (l *cssLexer) startsNumber() bool {
	n := 0
	if c := l.at(0); c == '+' || c == '-' {
		n++
	}
	return isDigit(l.at(n)) || l.at(n) == '.' && isDigit(l.at(n+1))
}

func (l *cssLexer) next() cssToken {
	if l.i >= len(l.s) {
		return cssToken{kind: cssEnd}
	}
	c := l.s[l.i]
	rest := l.s[l.i:]
	switch {
	case isCSSSpace(c):
		for isCSSSpace(l.at(0)) {
			l.i++
		}
		return cssToken{kind: cssSpace}
	case strings.HasPrefix(rest, "/*"):
		if end := strings.Index(rest[2:], "*/"); end >= 0 {
			l.i += end + 4
		} else {
			l.i = len(l.s)
		}
		return cssToken{kind: cssComment}
	case c == '"' || c == '\'':
		return l.string(c)
	case l.startsNumber():
		return l.number()
	case strings.HasPrefix(rest, "<!--"):
		l.i += 4
		return cssToken{kind: cssMarkup}
	case strings.HasPrefix(rest, "-->"):
		l.i += 3
		return cssToken{kind: cssMarkup}
	case c == '#' && (isNameByte(l.at(1)) || l.startsEscape(1)):
		l.i++
		return cssToken{kind: cssHash, text: l.name()}
	case c == '@' && l.startsName(1):
		l.i++
		return cssToken{kind: cssAt, text: l.name()}
	case l.startsName(0):
		return l.identLike()
	}
	l.i++
	return cssToken{kind: rune(c)}
}

// name reads an identifier and decodes its escapes.
func (l *cssLexer) name() string {
	start := l.i
	for isNameByte(l.at(0)) {
		l.i++
	}
	if !l.startsEscape(0) || l.i >= len(l.s) {
		return l.s[start:l.i]
	}
	b := []byte(l.s[start:l.i])
	for l.i < len(l.s) {
		switch {
		case isNameByte(l.s[l.i]):
			b = append(b, l.s[l.i])
			l.i++
		case l.startsEscape(0):
			b = utf8.AppendRune(b, l.escaped())
		default:
			return string(b)
		}
	}
	return string(b)
}

// escaped decodes an escape: a backslash followed either by up to six hexadecimal digits and an
// optional space, or by any other character.
func (l *cssLexer) escaped() rune {
	l.i++
	n := 0
	for n < 6 && strings.IndexByte("0123456789abcdefABCDEF", l.at(n)) >= 0 {
		n++
	}
	if n == 0 {
		r, size := utf8.DecodeRuneInString(l.s[l.i:])
		l.i += size
		return r
	}
	code, _ := strconv.ParseUint(l.s[l.i:l.i+n], 16, 32)
	l.i += n
	if l.at(0) == '\r' && l.at(1) == '\n' {
		l.i++
	}
	if isCSSSpace(l.at(0)) {
		l.i++
	}
	if r := rune(code); r != 0 && utf8.ValidRune(r) {
		return r
	}
	return utf8.RuneError
}

// string reads a string up to the given closing quote. An unescaped newline yields cssBad.
func (l *cssLexer) string(quote byte) cssToken {
	var b []byte
	for l.i++; l.i < len(l.s); {
		switch c := l.s[l.i]; {
		case c == quote:
			l.i++
			return cssToken{kind: cssString, text: string(b)}
		case isCSSNewline(c):
			return cssToken{kind: cssBad}
		case l.startsEscape(0):
			if l.i+1 == len(l.s) {
				l.i++
				break
			}
			b = utf8.AppendRune(b, l.escaped())
		case c == '\\': // an escaped newline, which is dropped
			if l.i++; l.at(0) == '\r' && l.at(1) == '\n' {
				l.i++
			}
			l.i++
		default:
			b = append(b, c)
			l.i++
		}
	}
	return cssToken{kind: cssString, text: string(b)}
}

// number reads a number with its unit.
func (l *cssLexer) number() cssToken {
	start := l.i
	if c := l.at(0); c == '+' || c == '-' {
		l.i++
	}
	l.digits()
	if l.at(0) == '.' && isDigit(l.at(1)) {
		l.i++
		l.digits()
	}
	if l.at(0)|0x20 == 'e' {
		if isDigit(l.at(1)) {
			l.i++
			l.digits()
		} else if (l.at(1) == '+' || l.at(1) == '-') && isDigit(l.at(2)) {
			l.i += 2
			l.digits()
		}
	}
	t := cssToken{kind: cssNumber, text: l.s[start:l.i]}
	switch {
	case l.startsName(0):
		t.unit = l.name()
	case l.at(0) == '%':
		l.i++
		t.unit = "%"
	}
	return t
}

func (l *cssLexer) digits() {
	for isDigit(l.at(0)) {
		l.i++
	}
}

// identLike reads an identifier, a function name or an unquoted URL. It discards the content of a
// URL, because the sanitizer allows none.
func (l *cssLexer) identLike() cssToken {
	t := cssToken{kind: cssName, text: l.name()}
	if l.at(0) != '(' {
		return t
	}
	l.i++
	t.kind = cssFunction
	if !strings.EqualFold(t.text, "url") {
		return t
	}
	start := l.i
	for isCSSSpace(l.at(0)) {
		l.i++
	}
	if c := l.at(0); c == '"' || c == '\'' {
		l.i = start
		return t
	}
	for l.i < len(l.s) && l.s[l.i] != ')' { // a valid URL (section 4.3.6) and a bad one (4.3.14) end at the same place
		if l.startsEscape(0) {
			l.i++
			_, size := utf8.DecodeRuneInString(l.s[l.i:])
			l.i += size
			continue
		}
		l.i++
	}
	l.i = min(l.i+1, len(l.s))
	return cssToken{kind: cssURL}
}
