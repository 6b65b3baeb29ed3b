package imapd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

func bad(text string) *imap.Error {
	return &imap.Error{Type: imap.StatusResponseTypeBad, Text: text}
}

func no(code imap.ResponseCode, text string) *imap.Error {
	return &imap.Error{Type: imap.StatusResponseTypeNo, Code: code, Text: text}
}

func okay(text string) *imap.Error {
	return &imap.Error{Type: imap.StatusResponseTypeOK, Text: text}
}

func bye(code imap.ResponseCode, text string) *imap.Error {
	return &imap.Error{Type: imap.StatusResponseTypeBye, Code: code, Text: text}
}

// overLimit returns a NO [LIMIT] response that states the limit.
func overLimit(what string, limit int64) *imap.Error {
	return no(imap.ResponseCodeLimit, fmt.Sprintf("%s (limit %d)", what, limit))
}

// Refusal formats the response for a connection that is rejected before the greeting. It is the
// serve.Config.Refusal of a listener without implicit TLS.
func Refusal(reason string) string { return "* BYE [UNAVAILABLE] " + reason + "\r\n" }

// reply maps an error to a client response (RFC 5530). The error's own text is only logged, never
// sent.
func reply(err error) *imap.Error {
	if e, ok := errors.AsType[*imap.Error](err); ok {
		return e
	}
	if errors.Is(err, storage.ErrMoved) {
		return bye("", movedText)
	}
	if errors.Is(err, mailbox.ErrReadOnly) {
		return no(imap.ResponseCodeNoPerm, "You have read-only access to this mailbox")
	}
	if errors.Is(err, mailbox.ErrCrowded) {
		return no(imap.ResponseCodeOverQuota, "Server disk is nearly full; delete mail from this account to store more")
	}
	if damage.Is(err) { // not CORRUPTION, because another replica or a repair will answer the retry
		return no(imap.ResponseCodeUnavailable, "A database on the server is damaged, try again later")
	}
	switch covey.KindOf(err) {
	case covey.Invalid:
		return no(imap.ResponseCodeCannot, covey.BoundOf(err, "Invalid request"))
	case covey.NotFound:
		return no(imap.ResponseCodeNonExistent, "No such mailbox")
	case covey.Exists:
		return no(imap.ResponseCodeAlreadyExists, "Mailbox already exists")
	case covey.Denied:
		return no(imap.ResponseCodeCannot, "Not allowed")
	case covey.OverQuota:
		return no(imap.ResponseCodeOverQuota, covey.BoundOf(err, "Quota exceeded"))
	case covey.TooBig, covey.Loop:
		return no(imap.ResponseCodeTooBig, "Too big")
	case covey.Limit:
		return no(imap.ResponseCodeLimit, covey.BoundOf(err, "Limit exceeded"))
	case covey.InUse, covey.Conflict:
		return no(imap.ResponseCodeInUse, "In use, try again")
	case covey.Unavailable, covey.Unknown:
		return no(imap.ResponseCodeUnavailable, "Temporarily unavailable, try again later")
	case covey.DiskFull:
		return no(imap.ResponseCodeUnavailable, "Insufficient storage, try again later")
	}
	return no(imap.ResponseCodeServerBug, "Internal error")
}

// tryCreate maps a missing destination mailbox to TRYCREATE (RFC 3501 section 6.3.11).
func tryCreate(err error) error {
	if errors.Is(err, covey.NotFound) {
		return no(imap.ResponseCodeTryCreate, "No such mailbox")
	}
	return err
}

// unknownOutcome returns the BYE for a command that may or may not have been applied. A NO response
// would mean that it failed, and the client would repeat it.
func unknownOutcome() *imap.Error {
	return bye(imap.ResponseCodeUnavailable, "Outcome of the last command is unknown; check before retrying")
}

func appendStatus(b []byte, tag string, e *imap.Error) []byte {
	tag = cmp.Or(tag, "*")
	b = append(append(b, tag...), ' ')
	b = append(b, e.Type...)
	if e.Code != "" {
		b = append(b, " ["...)
		b = append(b, e.Code...)
		b = append(b, ']')
	}
	b = append(b, ' ')
	b = append(b, e.Text...)
	return append(b, "\r\n"...)
}

// flushSize is the amount of output that is buffered before it is written.
const flushSize = 16 << 10

// An output buffers responses, so that those for one command are sent together.
type output struct {
	w            net.Conn
	deflate      *deflaters // nil if compression is off
	buffers      *sync.Pool // of *[]byte
	buf          []byte     // not yet written
	written      int64
	writeTimeout time.Duration // for each write
	broken       bool          // a write failed; further output is discarded
}

// acquire takes a buffer from the pool for the next responses.
func (o *output) acquire() { o.buf = o.getBuffer() }

func (o *output) getBuffer() []byte {
	if b, ok := o.buffers.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, flushSize)
}

func (o *output) putBuffer(b []byte) {
	if cap(b) >= flushSize && cap(b) <= 4*flushSize {
		o.buffers.Put(&b)
	}
}

// line adds a response.
func (o *output) line(format string, args ...any) {
	o.buf = append(fmt.Appendf(o.buf, format, args...), "\r\n"...)
	o.writeIfFull()
}

// respond adds a status response, which is untagged if tag is empty.
func (o *output) respond(tag string, e *imap.Error) { o.buf = appendStatus(o.buf, tag, e) }

// writeIfFull writes the buffer once it reaches flushSize.
func (o *output) writeIfFull() {
	if len(o.buf) >= flushSize {
		o.write()
	}
}

// flush writes the buffer and returns it to the pool.
func (o *output) flush() {
	o.write()
	o.putBuffer(o.buf)
	o.buf = nil
}

func (o *output) write() {
	if len(o.buf) > 0 && !o.broken {
		out := o.buf
		if o.deflate != nil {
			out = o.deflate.append(o.getBuffer(), o.buf)
			defer o.putBuffer(out)
		}
		_ = o.w.SetWriteDeadline(time.Now().Add(o.writeTimeout)) // if the connection is closed, the write fails
		n, err := o.w.Write(out)
		o.written += int64(n)
		o.broken = err != nil
	}
	o.buf = o.buf[:0]
}
