package imapd

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/emersion/go-imap/v2"
)

// limits bounds the size of one command.
type limits struct {
	line     int   // bytes outside literals
	literal  int64 // bytes in one literal
	literals int   // number of literals
	total    int64 // bytes in all literals
	depth    int   // nesting of parentheses
}

// maxKeptBuffer is the largest buffer that a scanner keeps between commands.
const maxKeptBuffer = 1024

// A scanner splits a stream into commands (RFC 3501 section 9, "command"). Any line that ends in
// {n} or {n+} outside quotes starts a literal, regardless of what precedes it, so literal data is
// never parsed as a command. An unmatched closing brace is part of a word, such as a password.
type scanner struct {
	br  *bufio.Reader
	max limits

	// sendContinuation sends the continuation request for a synchronizing literal.
	sendContinuation func() error

	// message reports whether the literal that follows text is message data. Such a literal is left
	// in the stream for the handler to read. The function may be nil.
	message func(text []byte) bool

	buf []byte
}

// A frame is one command as sent, with each literal converted to a quoted string that may contain
// any byte.
type frame struct {
	text    []byte      // valid until the next frame
	message *literal    // a message literal that follows text in the stream
	err     *imap.Error // why the command is rejected
	fatal   bool        // the scanner cannot find the next command, so the session must end
}

// A literal is a parsed literal prefix, such as {123}.
type literal struct {
	size    int64
	nonSync bool // {n+}: sent without waiting for a continuation request
	binary  bool // ~{n} (RFC 3516)
}

// next reads one command. It returns an error only if the connection fails.
func (s *scanner) next() (frame, error) {
	if cap(s.buf) > maxKeptBuffer {
		s.buf = nil
	}
	return s.rest(s.message)
}

// rest reads the remainder of a command, such as the text after a message literal.
func (s *scanner) rest(message func(text []byte) bool) (frame, error) {
	s.buf = s.buf[:0]
	c := frameState{max: s.max}
	for {
		part, err := s.line(func() int { return c.lineLimit(s.buf) })
		if errors.Is(err, errTooLong) {
			return frame{text: s.buf, err: bad(fmt.Sprintf("Command line too long (limit %d bytes)", c.max.line)), fatal: true}, nil
		} else if err != nil {
			return frame{}, err
		}
		lit := c.scan(part)
		s.buf = s.buf[:len(s.buf)-c.prefixLen]
		if lit == nil || c.fatal {
			return frame{text: s.buf, err: c.err, fatal: c.fatal}, nil
		}
		if c.err == nil && message != nil && message(s.buf) {
			return frame{text: s.buf, message: lit}, nil
		}
		c.admit(lit)
		if c.fatal || c.err != nil && !lit.nonSync {
			return frame{text: s.buf, err: c.err, fatal: c.fatal}, nil
		}
		if err := s.literal(lit, &c); err != nil {
			return frame{}, err
		}
	}
}

var errTooLong = errors.New("line too long")

// line appends the next line to s.buf and returns it without the line ending. The callback is
// called after each read and returns the maximum line length.
func (s *scanner) line(limit func() int) ([]byte, error) {
	start := len(s.buf)
	for {
		b, err := s.br.ReadSlice('\n')
		s.buf = append(s.buf, b...)
		if len(s.buf)-start > limit()+2 {
			return nil, errTooLong
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		} else if err != nil {
			return nil, midCommand(err, len(s.buf) > 0)
		}
		end := len(s.buf) - 1
		if end > start && s.buf[end-1] == '\r' {
			end--
		}
		s.buf = s.buf[:end]
		return s.buf[start:], nil
	}
}

// midCommand converts io.EOF to io.ErrUnexpectedEOF if a command has started.
func midCommand(err error, started bool) error {
	if started && errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// literal reads a literal that is within the limits and appends it to s.buf as a quoted string.
func (s *scanner) literal(lit *literal, c *frameState) error {
	if !lit.nonSync {
		if err := s.sendContinuation(); err != nil {
			return err
		}
	}
	b := make([]byte, lit.size)
	if _, err := io.ReadFull(s.br, b); err != nil {
		return midCommand(err, true)
	}
	if bytes.IndexByte(b, 0) >= 0 {
		c.reject(bad("NUL is not allowed here"))
	}
	s.buf = appendQuoted(s.buf, b)
	return nil
}

func appendQuoted[T string | []byte](b []byte, s T) []byte {
	b = append(b, '"')
	for i := range len(s) {
		if s[i] == '"' || s[i] == '\\' {
			b = append(b, '\\')
		}
		b = append(b, s[i])
	}
	return append(b, '"')
}

// A frameState tracks the command being scanned.
type frameState struct {
	max       limits
	line      int
	literals  int
	total     int64
	depth     int
	err       *imap.Error // the first error
	fatal     bool
	open      int // index of the line's last unquoted "{", or -1
	prefixLen int // length of the last literal prefix
}

func (c *frameState) reject(err *imap.Error) {
	if c.err == nil {
		c.err = err
	}
}

// scan checks one line of the command. If the line ends in a literal prefix, it returns the literal
// and sets prefixLen.
func (c *frameState) scan(part []byte) *literal {
	c.line += len(part)
	c.prefixLen = 0
	if c.checkChars(part) {
		// It is unclear whether a literal follows, so the rest of the stream cannot be trusted.
		c.reject(bad("Unterminated quoted string"))
		c.fatal = bytes.HasSuffix(part, []byte("}"))
		return nil
	}
	open := c.open
	if open < 0 || !bytes.HasSuffix(part, []byte("}")) {
		return nil
	}
	lit := parseLiteral(part[open+1 : len(part)-1])
	if lit == nil {
		c.reject(bad("Malformed literal"))
		c.fatal = bytes.HasSuffix(part, []byte("+}"))
		return nil
	}
	if open > 0 && part[open-1] == '~' {
		lit.binary = true
		open--
	}
	c.prefixLen = len(part) - open
	return lit
}

// checkChars checks the characters of a line and reports whether it ends inside quotes.
func (c *frameState) checkChars(part []byte) bool {
	quoted, escaped := false, false
	c.open = -1
	for i, b := range part {
		switch {
		case b >= 0x80 && !quoted: // tolerated in quotes, because clients send 8-bit passwords
			c.reject(bad("8-bit data is only allowed in strings"))
		case b == 0 || b == '\r':
			c.reject(bad("Stray control character"))
		case escaped:
			escaped = false
		case quoted && b == '\\':
			escaped = true
		case b == '"':
			quoted = !quoted
		case quoted:
		case b == '(':
			if c.depth++; c.depth > c.max.depth {
				c.reject(bad("Parentheses nested too deeply"))
			}
		case b == ')':
			c.depth--
		case b == '{':
			c.open = i
		}
	}
	return quoted
}

// lineLimit returns the maximum length of the next line. For an ID command it raises the limits to
// everything that RFC 2971 section 3.3 allows, even before login.
func (c *frameState) lineLimit(text []byte) int {
	if c.line == 0 && isID(text) {
		c.max = limits{line: 64 << 10, literal: 1 << 10, literals: 60, total: 32 << 10, depth: 2}
	}
	return c.max.line - c.line
}

func isID(text []byte) bool {
	at := bytes.IndexByte(text, ' ') + 1
	return at > 0 && len(text) >= at+3 && bytes.EqualFold(text[at:at+3], []byte("ID "))
}

// parseLiteral parses the text between "{" and "}". It returns nil unless the size is in canonical
// form.
func parseLiteral(b []byte) *literal {
	digits, nonSync := bytes.CutSuffix(b, []byte("+"))
	if len(digits) == 0 || len(digits) > 12 || digits[0] == '0' && len(digits) > 1 {
		return nil
	}
	var n int64
	for _, d := range digits {
		if d < '0' || d > '9' {
			return nil
		}
		n = 10*n + int64(d-'0')
	}
	return &literal{size: n, nonSync: nonSync}
}

// admit counts a literal that will be buffered, and rejects it if it exceeds the limits. A rejected
// non-synchronizing literal is fatal, because it could be too long to skip.
func (c *frameState) admit(lit *literal) {
	c.literals++
	over := true
	switch {
	case lit.size > c.max.literal:
		c.reject(no(imap.ResponseCodeTooBig, fmt.Sprintf("Literal too big for this command (limit %d bytes)", c.max.literal)))
	case c.literals > c.max.literals || c.total+lit.size > c.max.total:
		c.reject(no(imap.ResponseCodeLimit, fmt.Sprintf("Too many literals (limit %d, %d bytes in total)", c.max.literals, c.max.total)))
	default:
		over = false
	}
	c.total += lit.size
	c.fatal = over && lit.nonSync
	if lit.binary {
		c.reject(bad("Binary literal is not allowed here"))
	}
}
