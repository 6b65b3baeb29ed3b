package message

import (
	"bytes"
	"strings"

	"github.com/covey-mail/covey"
)

// Placeholders for the missing half of an address, as in Dovecot.
const (
	missingMailbox = "MISSING_MAILBOX"
	missingHost    = "MISSING_DOMAIN"
)

// maxLooseWord limits an encoded word with unencoded commas (see looseWord) to one line's length.
const maxLooseWord = 998

// From returns the addresses in all From fields, and whether every parser would read them the same
// way: there is one field, and each element is a plain address that cannot be mistaken for another.
// A caller that authorizes the sender must reject an ambiguous From.
func (s *Summary) From() (authors []covey.Address, unambiguous bool) {
	unambiguous = s.FromFields == 1 && s.Flags&AmbiguousFrom == 0
	for _, a := range s.Header.From {
		addr, err := a.address()
		if err != nil {
			unambiguous = false
			continue
		}
		authors = append(authors, addr)
	}
	return authors, unambiguous && len(authors) > 0
}

// address converts a to a covey.Address. It returns covey.Invalid if a is not a valid mailbox.
func (a *Address) address() (covey.Address, error) {
	if a.Mailbox == "" || a.Host == "" || len(a.Mailbox) > covey.MaxLocalPart {
		return covey.Address{}, covey.Errorf(covey.Invalid, "no address")
	}
	domain, err := covey.ParseDomain(a.Host)
	if err != nil {
		return covey.Address{}, err
	}
	return covey.Address{Local: a.Mailbox, Domain: domain}, nil
}

// A rawAddress is an Address as the scanner finds it. Its slices are valid only until the scanner
// continues.
type rawAddress struct{ name, route, mailbox, host []byte }

// size returns an upper bound on the bytes needed to store the address.
func (a rawAddress) size() int {
	return 3*(min(len(a.name), maxString)+min(len(a.mailbox), maxString)+min(len(a.host), maxString)) + 12
}

// scan calls emit for each element of an address list (RFC 5322 section 3.4) until emit returns
// false. It continues after syntax errors, and returns true if there was one or if other parsers
// might read the list differently. It runs in linear time and reuses the previous scan's buffers.
func (s *addressScanner) scan(value []byte, emit func(rawAddress) bool) (ambiguous bool) {
	s.l.s, s.l.i, s.emit = value, 0, emit
	s.stopped, s.inGroup, s.ambiguous = false, false, false
	for s.l.i < len(value) && !s.stopped {
		s.element()
	}
	if s.inGroup { // close the group even if the caller stopped inside it
		s.emit(rawAddress{})
	}
	return s.ambiguous
}

type addressScanner struct {
	l         lexer
	emit      func(rawAddress) bool
	stopped   bool
	inGroup   bool
	ambiguous bool
	words     []byte // phrase or local part before the address
	route     []byte
	local     []byte
	domain    []byte
	gap       bool // white space precedes the next word
	comment   []byte
}

func (s *addressScanner) send(a rawAddress) {
	if !s.stopped && !s.emit(a) {
		s.stopped = true
	}
}

// cfws skips white space and comments.
func (s *addressScanner) cfws() {
	before := s.l.i
	if c := s.l.skip(); c != nil {
		s.comment = c
	}
	s.gap = s.gap || s.l.i > before
}

// element scans up to the next comma, semicolon or colon.
func (s *addressScanner) element() {
	s.words, s.route, s.local, s.domain = s.words[:0], s.route[:0], s.local[:0], s.domain[:0]
	s.comment, s.gap = nil, false
	bare, angle := false, false // the address has the form user@host (bare) or <user@host> (angle)
	for {
		s.cfws()
		if s.l.i >= len(s.l.s) {
			break
		}
		c := s.l.s[s.l.i]
		switch {
		case c == ',' || c == ';':
			s.l.i++
			s.endElement(bare, angle)
			s.endGroup(c)
			return
		case c == ':' && !s.inGroup && !bare && !angle:
			s.l.i++
			s.inGroup, s.ambiguous = true, true
			s.send(rawAddress{mailbox: s.groupName()})
			return
		case c == '<':
			s.ambiguous = s.ambiguous || bare || angle
			if bare { // an address used as the display name
				s.words = append(append(append(s.words[:0], s.local...), '@'), s.domain...)
			}
			bare, angle = false, true
			s.angle()
		case c == '@' && !bare && !angle:
			s.l.i++
			bare = true
			s.local = append(s.local[:0], s.words...)
			s.domain = s.domainText(s.domain[:0])
		default:
			s.ambiguous = s.ambiguous || bare || angle // words after an address
			s.word(c)
		}
	}
	s.endElement(bare, angle)
}

// groupName returns the name of a group. It is never empty, because in IMAP an empty name ends a
// group.
func (s *addressScanner) groupName() []byte {
	if len(s.words) == 0 {
		return []byte("unnamed")
	}
	return s.words
}

// endElement emits the element's address, if it has one.
func (s *addressScanner) endElement(bare, angle bool) {
	a := rawAddress{name: s.words, route: s.route, mailbox: s.local, host: s.domain}
	switch {
	case bare:
		a.name = s.comment
	case !angle && len(s.words) > 0: // only a local part
		a.name, a.mailbox = s.comment, s.words
	case !angle:
		return
	case len(a.name) == 0:
		a.name = s.comment
	}
	if len(a.mailbox) == 0 {
		a.mailbox = []byte(missingMailbox)
		s.ambiguous = true
	}
	if len(a.host) == 0 {
		a.host = []byte(missingHost)
		s.ambiguous = true
	}
	s.send(a)
}

func (s *addressScanner) endGroup(c byte) {
	if c == ';' {
		s.ambiguous = true
		if s.inGroup {
			s.inGroup = false
			s.send(rawAddress{})
		}
	}
}

// word scans a quoted string, an atom, or one unexpected byte.
func (s *addressScanner) word(c byte) {
	if s.gap && len(s.words) > 0 {
		s.words = append(s.words, ' ')
	}
	s.gap = false
	if c == '"' {
		s.words = s.l.quoted(s.words)
		return
	}
	start := s.l.i
	atom := s.l.until(" \t\r\n(<>,;:@\"")
	if len(atom) == 0 {
		s.ambiguous = true
		s.l.i++
	}
	if bytes.HasPrefix(atom, []byte("=?")) && !bytes.HasSuffix(atom, []byte("?=")) {
		atom = s.looseWord(start, atom)
	}
	s.words = append(s.words, atom...)
}

// looseWord extends the atom to the end of an encoded word that contains unencoded special
// characters. RFC 2047 section 5 forbids those, but many senders write "=?utf-8?Q?Doe, John?=". If
// the atom starts no such word, it is returned unchanged.
func (s *addressScanner) looseWord(start int, atom []byte) []byte {
	rest := s.l.s[start:min(len(s.l.s), start+maxLooseWord)]
	w, size := parseWord(string(rest))
	if size == 0 || strings.ContainsAny(w.text, "<>\"") || strings.Contains(w.text, "=?") {
		return atom
	}
	s.ambiguous = s.ambiguous || strings.ContainsAny(w.text, "(,;:@")
	s.l.i = start + size
	return rest[:size]
}

// angle scans <route:local@domain>.
func (s *addressScanner) angle() {
	s.l.i++
	s.local, s.domain = s.local[:0], s.domain[:0]
	s.l.skip()
	for s.l.i < len(s.l.s) && s.l.s[s.l.i] == '@' { // obsolete route
		s.ambiguous = true
		if len(s.route) > 0 {
			s.route = append(s.route, ',')
		}
		s.route = append(s.route, bytes.TrimSpace(s.l.until(",:>"))...)
		if s.l.accept('>') {
			return
		}
		s.l.i++
		s.l.skip()
	}
	for s.l.i < len(s.l.s) {
		switch c := s.l.s[s.l.i]; c {
		case '"':
			s.local = s.l.quoted(s.local)
		case '@':
			s.ambiguous = s.ambiguous || len(s.domain) > 0
			s.l.i++
			s.domain = s.domainText(s.domain[:0])
			if s.l.i < len(s.l.s) && strings.IndexByte(",;<", s.l.s[s.l.i]) >= 0 {
				s.ambiguous = true // ">" is missing, and another address may follow
				return
			}
		case '>':
			s.l.i++
			return
		case ' ', '\t', '\r', '\n', '(':
			s.l.skip()
		default:
			s.strayInAngle(c)
		}
	}
	s.ambiguous = true
}

// strayInAngle scans local part characters, or skips an unexpected byte.
func (s *addressScanner) strayInAngle(c byte) {
	if len(s.domain) > 0 || strings.IndexByte("<,;:)", c) >= 0 {
		s.ambiguous = true
		s.l.i++
		return
	}
	s.local = append(s.local, s.l.until(" \t\r\n(<>,;:@\")")...)
}

// domainText appends a domain or address literal to dst.
func (s *addressScanner) domainText(dst []byte) []byte {
	for s.l.i < len(s.l.s) {
		s.cfws()
		if s.l.i >= len(s.l.s) || strings.IndexByte("<>,;:@\")", s.l.s[s.l.i]) >= 0 {
			break
		}
		if s.gap && len(dst) > 0 && dst[len(dst)-1] != '.' && s.l.s[s.l.i] != '.' {
			break // "user@host word"
		}
		s.gap = false
		if s.l.s[s.l.i] == '[' {
			dst = append(dst, s.l.until("]")...)
			if s.l.accept(']') {
				dst = append(dst, ']')
			}
			continue
		}
		dst = append(dst, s.l.until(" \t\r\n(<>,;:@\"[)")...)
	}
	return dst
}
