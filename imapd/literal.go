package imapd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey/mailbox"
)

// A literalReader streams a message literal from the client. It sends the continuation request on
// the first read.
type literalReader struct {
	literal
	s         *session
	requested bool
	remaining int64
}

func (s *session) newLiteralReader(lit *literal) *literalReader {
	if lit == nil {
		return nil
	}
	return &literalReader{literal: *lit, s: s, remaining: lit.size}
}

func (a *literalReader) request() {
	if !a.requested && !a.nonSync {
		_ = a.s.sendContinuation()
	}
	a.requested = true
}

func (a *literalReader) Read(p []byte) (int, error) {
	a.request()
	switch {
	case a.s.readErr != nil:
		return 0, a.s.readErr
	case a.remaining == 0:
		return 0, io.EOF
	}
	a.s.setReadTimeout(a.s.server.cfg.ReadTime)
	n, err := a.s.in.br.Read(p[:min(int64(len(p)), a.remaining)])
	a.remaining -= int64(n)
	if err != nil {
		a.s.readErr = midCommand(err, true)
	}
	return n, a.s.readErr
}

// isMessage reports whether the next literal is message data for APPEND or REPLACE, as opposed to a
// mailbox name or URL. The argument is the command up to that literal.
func isMessage(text []byte) bool {
	cmd := parseCommand(text)
	cmd.more()
	switch cmd.name {
	case "APPEND":
	case "REPLACE", "UID REPLACE":
		_, cmd.s, _ = bytes.Cut(cmd.s, []byte(" "))
		cmd.more()
	default:
		return false
	}
	inList := bytes.IndexByte(cmd.s, '(') >= 0
	return cmd.err == nil && len(cmd.s) > 0 && !(inList && endsWithURL(text))
}

func endsWithURL(text []byte) bool {
	const word = "URL "
	return len(text) >= len(word) && strings.EqualFold(string(text[len(text)-len(word):]), word)
}

// readAfterLiteral reads the text after a message literal, up to the next message literal or the
// end of the command.
func (c *command) readAfterLiteral(s *session) error {
	c.literal = nil
	s.setReadTimeout(s.server.cfg.ReadTime)
	f, err := s.in.rest(func(text []byte) bool { return !endsWithURL(text) })
	if err != nil {
		s.readErr = midCommand(err, true)
		return s.readErr
	}
	if f.fatal {
		s.pendingBye = bye("", "Literal rejected")
	}
	if c.s = f.text; f.message == nil {
		c.s = bytes.TrimRight(c.s, " ")
	}
	if f.err != nil {
		c.fail(f.err)
	}
	c.literal = s.newLiteralReader(f.message)
	return nil
}

// skipLiterals discards the command's remaining literals, so that their content is never parsed as
// commands.
func (c *command) skipLiterals(s *session) {
	for c.literal != nil && (c.literal.requested || c.literal.nonSync) && s.readErr == nil { // otherwise the client will not send it
		if c.literal.size > s.server.cfg.AppendLimit {
			s.pendingBye = bye(imap.ResponseCodeTooBig, "Message too big")
			return
		}
		if _, err := io.Copy(io.Discard, c.literal); err == nil {
			_ = c.readAfterLiteral(s) // the error is recorded in s.readErr
		}
	}
}

// An incomingMessage reads a message that a command uploads, either as a literal or as CATENATE
// parts (RFC 4469). It returns io.EOF only once it has also read what follows the message: the end
// of the line, or the start of the next message.
//
// NUL is accepted in any literal, although IMAP allows it only in a literal8. Old mail contains
// NULs, and clients that copy such mail use ordinary literals.
type incomingMessage struct {
	s    *session
	c    *command
	meta mailbox.AppendMessage

	catenate  bool
	started   bool             // at least one part was opened
	needParen bool             // a ")" must follow the literal
	part      io.Reader        // the current part; nil between parts
	size      int64            // total of the parts so far
	single    bool             // no further message is allowed (REPLACE)
	err       error            // io.EOF or the error that ended the message
	next      *incomingMessage // the following message of a MULTIAPPEND
}

func (m *incomingMessage) Read(p []byte) (n int, err error) {
	for n == 0 && m.err == nil && len(p) > 0 {
		if m.part == nil {
			m.part, m.err = m.nextPart()
			continue
		}
		n, err = m.part.Read(p)
		switch {
		case errors.Is(err, io.EOF):
			if m.part = nil; m.c.literal != nil && m.c.literal.requested {
				m.err = m.c.readAfterLiteral(m.s)
			}
		case err != nil:
			m.err = err
		}
	}
	if n > 0 {
		return n, nil // the next call returns m.err
	}
	return 0, m.err
}

// parseMessage parses the flags, date and data format of the next message in a command.
func (s *session) parseMessage(c *command) (*incomingMessage, error) {
	m := &incomingMessage{s: s, c: c}
	var flags []imap.Flag
	if c.peek() == '(' {
		flags = c.flags()
		c.sp()
	}
	if c.peek() == '"' {
		m.meta.Date = c.dateTime()
		c.sp()
	}
	switch c.peek() | 0x20 {
	case 'c':
		c.keyword("CATENATE")
		c.sp()
		c.expect('(')
		m.catenate = true
	case 'u': // RFC 6855 section 4
		c.keyword("UTF8")
		c.sp()
		c.expect('(')
		m.needParen = true
	}
	if !m.catenate {
		m.part, _ = m.literal() // any error is in c.err
		m.started, m.meta.Size = true, m.size
	}
	if c.err != nil {
		return nil, c.err
	}
	var err error
	m.meta.Flags, err = storedFlags(flags)
	return m, err
}

// nextPart returns the next part, or io.EOF after the last one.
func (m *incomingMessage) nextPart() (io.Reader, error) {
	c := m.c
	if m.needParen {
		c.expect(')')
		m.needParen = false
	}
	c.more()
	if m.started && (!m.catenate || c.accept(')')) {
		return nil, m.finish()
	}
	m.started = true
	switch c.keyword("TEXT", "URL", "UTF8") {
	case "URL":
		c.sp()
		url := c.astring()
		if c.err != nil {
			return nil, c.err
		}
		r, size, err := m.s.openURL(url)
		if err == nil {
			err = m.grow(size)
		}
		return r, err
	case "UTF8":
		c.sp()
		c.expect('(')
		m.needParen = true
	case "TEXT":
		c.sp()
	}
	return m.literal()
}

// literal returns the next literal as a part.
func (m *incomingMessage) literal() (io.Reader, error) {
	c := m.c
	if len(c.s) > 0 || c.literal == nil {
		c.want("a literal")
	}
	if c.err != nil {
		return nil, c.err
	}
	return c.literal, m.grow(c.literal.size)
}

// grow adds size to the message's length and enforces the size limit.
func (m *incomingMessage) grow(size int64) error {
	s := m.s
	limit := s.server.cfg.AppendLimit
	if m.size += size; m.size <= limit {
		return nil
	}
	s.server.notices.Exceeded(s.server.cfg.Logger, "[limits] message_size", limit, "session", s.login.Session, "account", s.login.Account.Address)
	m.c.fail(no(imap.ResponseCodeTooBig, fmt.Sprintf("Message too big (limit %d bytes)", limit)))
	return m.c.err
}

// finish parses what follows the message, so that a syntax error is found before the message is
// stored.
func (m *incomingMessage) finish() (err error) {
	c := m.c
	if c.more(); len(c.s) == 0 && c.literal == nil || c.err != nil {
		err = c.end()
	} else if m.single {
		c.fail(bad("Only one message is allowed"))
		err = c.err
	} else {
		m.next, err = m.s.parseMessage(c)
	}
	switch {
	case err != nil:
		return err
	case m.size == 0: // an empty message cancels the command (RFC 3502 section 6.3.11)
		return no("", "Message is empty")
	}
	return io.EOF
}
