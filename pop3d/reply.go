package pop3d

import (
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
)

// An errReply is a -ERR reply chosen by a handler.
type errReply struct {
	code      string // optional response code, without brackets (RFC 2449 section 8, RFC 3206)
	text      string
	violation bool // a protocol violation, counted toward maxProtocolErrors
	end       bool // close the connection after this reply
}

func (r *errReply) Error() string { return r.text }

// protocolError returns the reply to a command that violates the protocol.
func protocolError(text string) error { return &errReply{text: text, violation: true} }

// A disconnect is an error that ends the session without a further reply. Its text is logged as the
// reason.
type disconnect string

func (e disconnect) Error() string { return string(e) }

// replyFor maps an error to a reply. The text of an internal error is never sent to the client.
func replyFor(err error) *errReply {
	var r *errReply
	if errors.As(err, &r) {
		return r
	}
	switch covey.KindOf(err) {
	case covey.Denied:
		return &errReply{code: "AUTH", text: "authentication failed"}
	case covey.Limit:
		return &errReply{code: "LOGIN-DELAY", text: "too many failed logins, try again later", end: true}
	case covey.InUse:
		return &errReply{code: "IN-USE", text: "maildrop is locked by another session"}
	case covey.NotFound:
		return &errReply{text: "no such message"}
	case covey.Invalid:
		return &errReply{text: "malformed request", violation: true}
	case covey.Corrupt:
		return &errReply{code: "SYS/PERM", text: "message is corrupt"}
	default:
		return &errReply{code: "SYS/TEMP", text: "temporary failure, try again later"}
	}
}

// ok writes a +OK line, which may start a multi-line reply.
func (s *session) ok(format string, args ...any) {
	// Write errors are sticky in bufio and are reported by the next flush.
	_, _ = s.w.WriteString("+OK ")
	_, _ = fmt.Fprintf(s.w, format, args...)
	_, _ = s.w.WriteString("\r\n")
}

// dot ends a multi-line reply.
func (s *session) dot() { _, _ = s.w.WriteString(".\r\n") }

// writeErr writes a -ERR reply.
func (s *session) writeErr(r *errReply) {
	_, _ = s.w.WriteString("-ERR ")
	if r.code != "" {
		_, _ = s.w.WriteString("[" + r.code + "] ")
	}
	_, _ = s.w.WriteString(r.text + "\r\n")
}
