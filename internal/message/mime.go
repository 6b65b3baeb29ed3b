package message

import (
	"bytes"
	"strings"
)

// contentType parses Content-Type. An invalid value means text/plain (RFC 2045 section 5.2). If the
// media type does not fit in the text budget, the part becomes application/octet-stream.
func (p *parser) contentType(n *node, value []byte) {
	l := &p.lex
	l.s, l.i = value, 0
	l.skip()
	media := l.until(";( \t")
	l.skip()
	if !validMedia(media) {
		n.part.Media = "text/plain"
		p.noteUnlisted(value)
		return
	}
	if n.part.Media = p.known(media, mediaTypes[:]); n.part.Media == "" {
		n.part.Media = octetStream
		p.truncate(isMultipart(string(media)))
	}
	params := p.params(l)
	if b := strings.TrimRight(param(params, "boundary"), " \t"); len(b) <= maxBoundary {
		n.boundaryParam = b
	} else {
		p.summary.Unlisted.Lost = true
	}
	n.part.Params = p.chargeParams(params)
}

func validMedia(media []byte) bool {
	slash := bytes.IndexByte(media, '/')
	return slash > 0 && isToken(media[:slash]) && isToken(media[slash+1:]) && len(media) < 256
}

// isToken reports whether b is a token (RFC 2045 section 5.1).
func isToken(b []byte) bool {
	for _, c := range b {
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`()<>@,;:\"/[]?=`, c) >= 0 {
			return false
		}
	}
	return len(b) > 0
}

// known returns b in lower case. A value that is not in the list of known ones counts against the
// text budget, and becomes "" if it does not fit.
func (p *parser) known(b []byte, list []string) string {
	for i, c := range b {
		b[i] = lowerASCII(c)
	}
	for _, s := range list {
		if s == string(b) {
			return s
		}
	}
	return p.charge(string(b))
}

// token returns the first word of a field in lower case, or "" if it is not a token.
func (p *parser) token(value []byte) string {
	l := lexer{s: value}
	l.skip()
	t := l.until("; \t(")
	if !isToken(t) || len(t) > 80 {
		return ""
	}
	return p.known(t, encodings[:])
}

// disposition parses Content-Disposition (RFC 2183).
func (p *parser) disposition(r *Rare, value []byte) {
	l := &p.lex
	l.s, l.i = value, 0
	l.skip()
	t := l.until("; \t(")
	l.skip()
	if !isToken(t) || len(t) > 80 {
		p.noteUnlisted(value)
		return
	}
	for i, c := range t {
		t[i] = lowerASCII(c)
	}
	if r.Disposition = p.charge(intern(t)); r.Disposition != "" {
		r.DispositionParams = p.chargeParams(p.params(l))
	} else {
		p.truncate(l.i < len(l.s))
	}
}

// languages parses Content-Language (RFC 3282).
func (p *parser) languages(r *Rare, value []byte) {
	l := lexer{s: value}
	for l.skip(); l.i < len(l.s) && len(r.Language) < MaxParams; l.skip() {
		tag := l.until(", \t(")
		if isToken(tag) && len(tag) <= 80 {
			if s := p.charge(string(tag)); s != "" {
				r.Language = append(r.Language, s)
			}
		}
		l.skip()
		l.accept(',')
	}
}

// A lexer scans the value of a structured field. It never backtracks.
type lexer struct {
	s   []byte
	i   int
	buf []byte // reused by the method value
}

// skip skips white space and comments. It returns the text of the last comment, or nil.
func (l *lexer) skip() (comment []byte) {
	for l.i < len(l.s) {
		switch l.s[l.i] {
		case ' ', '\t', '\r', '\n':
			l.i++
		case '(':
			comment = l.comment()
		default:
			return comment
		}
	}
	return comment
}

// comment skips a comment and returns its text. An unclosed comment extends to the end.
func (l *lexer) comment() []byte {
	start, depth := l.i+1, 0
	for ; l.i < len(l.s); l.i++ {
		switch l.s[l.i] {
		case '\\':
			l.i++
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				l.i++
				return l.s[start : l.i-1]
			}
		}
	}
	l.i = len(l.s)
	return l.s[min(start, len(l.s)):]
}

// accept consumes c if it is the next byte.
func (l *lexer) accept(c byte) bool {
	if l.i < len(l.s) && l.s[l.i] == c {
		l.i++
		return true
	}
	return false
}

// until consumes and returns the input up to the first of the given stop bytes, or to the end.
func (l *lexer) until(stop string) []byte {
	start := l.i
	for l.i < len(l.s) && strings.IndexByte(stop, l.s[l.i]) < 0 {
		l.i++
	}
	return l.s[start:l.i]
}

// value returns a parameter value, which is valid until the next call. An unquoted value ends at a
// semicolon or white space.
func (l *lexer) value() []byte {
	if l.i < len(l.s) && l.s[l.i] == '"' {
		l.buf = l.quoted(l.buf[:0])
		return l.buf
	}
	return l.until("; \t")
}

// valueWithSpaces extends the value that begins at the given offset up to the next parameter,
// because many senders do not quote file names that contain spaces.
func (l *lexer) valueWithSpaces(start int) []byte {
	end := len(l.s)
	if i := bytes.IndexByte(l.s[l.i:], ';'); i >= 0 {
		end = l.i + i
	}
	if !bytes.ContainsAny(l.s[l.i:end], `="(`) {
		l.i = end
	}
	return bytes.TrimRight(l.s[start:l.i], " \t")
}

// quoted appends the content of the next quoted string to dst. An unclosed string extends to the
// end.
func (l *lexer) quoted(dst []byte) []byte {
	for l.i++; l.i < len(l.s); l.i++ {
		c := l.s[l.i]
		if c == '"' {
			l.i++
			return dst
		}
		if c == '\\' && l.i+1 < len(l.s) {
			l.i++
			c = l.s[l.i]
		}
		dst = append(dst, c)
	}
	return dst
}
