package imapd

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
)

// A cursor parses the arguments of a command. Errors are sticky: after the first one, all methods
// return zero values.
type cursor struct {
	enabled
	s           []byte
	usesSeqNums bool   // a SEARCH used sequence numbers
	given       string // the last mailbox name as sent, if it differs from its canonical form
	err         *imap.Error
}

func (c *cursor) fail(err *imap.Error) {
	if c.err == nil {
		c.err = err
	}
	c.s = nil
}

func (c *cursor) want(what string) { c.fail(bad("Syntax error: expected " + what)) }

// peek returns the next byte, or 0 at the end.
func (c *cursor) peek() byte {
	if len(c.s) == 0 {
		return 0
	}
	return c.s[0]
}

// accept consumes b if it is next, and reports whether it was.
func (c *cursor) accept(b byte) bool {
	if c.peek() != b || len(c.s) == 0 {
		return false
	}
	c.s = c.s[1:]
	return true
}

func (c *cursor) expect(b byte) {
	if !c.accept(b) {
		c.want("'" + string(b) + "'")
	}
}

// sp consumes a required space. Extra spaces are allowed, because some clients send them.
func (c *cursor) sp() {
	if !c.more() {
		c.want("a space")
	}
}

// more consumes any spaces and reports whether it found at least one.
func (c *cursor) more() bool {
	n := len(c.s)
	c.s = bytes.TrimLeft(c.s, " ")
	return len(c.s) < n
}

// end checks that no input remains, and returns the first error.
func (c *cursor) end() error {
	if len(c.s) > 0 {
		c.want("end of line")
	}
	if c.err != nil {
		return c.err
	}
	return nil
}

// run consumes the longest nonempty run of bytes that satisfy ok.
func (c *cursor) run(what string, ok func(byte) bool) string {
	i := 0
	for i < len(c.s) && ok(c.s[i]) {
		i++
	}
	if i == 0 {
		c.want(what)
		return ""
	}
	s := string(c.s[:i])
	c.s = c.s[i:]
	return s
}

// isAtom reports whether b is an ATOM-CHAR (RFC 3501).
func isAtom(b byte) bool {
	switch b {
	case '(', ')', '{', '%', '*', '"', '\\', ']':
		return false
	}
	return b > ' ' && b < 0x7f
}

func isAString(b byte) bool { return isAtom(b) || b == ']' }

func isTag(b byte) bool { return isAString(b) && b != '+' }

func isPattern(b byte) bool { return isAString(b) || b == '%' || b == '*' }

func (c *cursor) atom() string { return c.run("an atom", isAtom) }

// keyword parses a case-insensitive atom that must be one of allowed, and returns it in upper case.
func (c *cursor) keyword(allowed ...string) string {
	s := strings.ToUpper(c.atom())
	if slices.Contains(allowed, s) {
		return s
	}
	if c.err == nil {
		c.fail(bad("Unknown item"))
	}
	return ""
}

// astring parses a quoted or unquoted string. It accepts unquoted wildcards, which the grammar
// forbids but which are unambiguous.
func (c *cursor) astring() string {
	if c.peek() == '"' {
		return c.quoted()
	}
	return c.run("a string", isPattern)
}

// quoted parses a quoted string. The scanner has already converted literals to this form.
func (c *cursor) quoted() string {
	if !c.accept('"') {
		c.want("a string")
		return ""
	}
	var out []byte
	for i := 0; i < len(c.s); i++ {
		b := c.s[i]
		if b == '"' {
			if c.s = c.s[i+1:]; c.utf8 && !utf8.Valid(out) { // RFC 6855 section 3
				break
			}
			return string(out)
		}
		if b == '\\' {
			if i++; i == len(c.s) || c.s[i] != '"' && c.s[i] != '\\' {
				break
			}
			b = c.s[i]
		}
		out = append(out, b)
	}
	c.want("a well-formed quoted string")
	return ""
}

// number parses an unsigned decimal number no greater than limit.
func (c *cursor) number(limit int64) int64 {
	s := c.run("a number", func(b byte) bool { return '0' <= b && b <= '9' })
	n, err := strconv.ParseInt(s, 10, 64)
	if c.err == nil && (err != nil || n > limit) {
		c.fail(bad("Number out of range"))
		return 0
	}
	return n
}

// nonZero parses a number from 1 to limit.
func (c *cursor) nonZero(limit int64) int64 {
	n := c.number(limit)
	if c.err == nil && n == 0 {
		c.fail(bad("Number out of range"))
	}
	return n
}

// nzNumber parses a number from 1 to 4,294,967,295.
func (c *cursor) nzNumber() uint32 { return uint32(c.nonZero(math.MaxUint32)) }

// modSeq parses a mod-sequence-valzer (RFC 7162 section 7).
func (c *cursor) modSeq() covey.ModSeq { return covey.ModSeq(c.number(math.MaxInt64)) }

// list parses a parenthesized list of up to limit items.
func (c *cursor) list(limit int, item func()) {
	c.expect('(')
	c.more()
	for n := 1; c.err == nil && !c.accept(')'); n++ {
		if n > limit {
			c.fail(overLimit("Too many items", int64(limit)))
			return
		}
		item()
		if c.peek() != ')' {
			c.sp()
		}
	}
}
