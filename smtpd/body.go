package smtpd

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/crlf"
)

// Errors in message data. An error caused by the content wraps the SMTP reply to send.
var (
	errBareNewline = covey.Errorf(covey.Invalid, "message data: %w", replyBareNewline)
	errNUL         = covey.Errorf(covey.Invalid, "message data: %w", replyNUL)

	// errRunaway marks a message so far over the size limit that we stop reading it.
	errRunaway = errors.New("unterminated message data")
	// errAborted means that the sender aborted the message between two chunks.
	errAborted = covey.Errorf(covey.Unavailable, "message data: aborted by the sender")
)

// errLost wraps the error of a connection that closed or failed in the middle of a message.
func errLost(err error) error {
	if err == io.EOF {
		err = io.ErrUnexpectedEOF // io.EOF would make a partial message look complete
	}
	return covey.Errorf(covey.Unavailable, "message data: %w", err)
}

// A framing finds the end of a message.
type framing interface {
	// next returns at least one more byte of the message. The slice is valid until the next read
	// from the connection. It returns io.EOF only at the proper end of the message.
	next() ([]byte, error)

	// allowBare announces that bare CR and LF will be converted. It must be called before next.
	allowBare()
}

// A body is an io.Reader for the data of one message. It rejects the whole message if it contains a
// bare CR or LF (RFC 5321 section 2.3.8) or a NUL, or is too big. After an error every Read fails,
// but body.finish can still find the end of the message. See also body.convertNewlines.
type body struct {
	frame      framing
	limit      int64 // maximum message size
	drainLimit int64 // maximum bytes to read while looking for the end

	newlines *crlf.Converter // nil if bare CR and LF are rejected

	received int64  // bytes seen, after dot-unstuffing
	size     int64  // the same, after newlines
	rest     []byte // unread bytes from the last call to framing.next
	cr       bool   // the last byte seen was CR
	err      error  // the first error
	ended    bool   // the framing has ended or failed
}

// convertNewlines makes b convert bare CR and LF instead of rejecting them. The conversion follows the
// framing, so it cannot create an end of data. It must be called before Read.
func (b *body) convertNewlines() {
	b.newlines = new(crlf.Converter)
	b.frame.allowBare()
}

func (b *body) Read(p []byte) (int, error) {
	for len(b.rest) == 0 && !b.ended && b.err == nil {
		b.fetch()
	}
	if b.err != nil {
		return 0, b.err
	}
	if len(b.rest) == 0 && b.ended {
		return 0, io.EOF
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// finish discards the rest of the message, so that command parsing resumes exactly where the
// message ends. It returns the first error in the data, if any.
func (b *body) finish() error {
	for !b.ended {
		b.fetch()
	}
	b.rest = nil
	return b.err
}

// fetch reads the next part of the message into b.rest.
func (b *body) fetch() {
	p, err := b.frame.next()
	b.received += int64(len(p))
	if b.newlines != nil {
		p = b.newlines.Convert(p)
	}
	b.rest = p
	b.size += int64(len(p))
	switch {
	case err == io.EOF:
		b.ended = true
		if b.cr {
			b.setError(errBareNewline)
		}
		return
	case err != nil:
		b.ended, b.err = true, err
		return
	case b.received > b.drainLimit:
		b.ended, b.err = true, covey.Errorf(covey.TooBig, "%w: %w", errRunaway, tooBig(b.limit))
		return
	case b.size > b.limit:
		b.setError(covey.Errorf(covey.TooBig, "message data: %w", tooBig(b.limit)))
	}
	if len(p) > 0 {
		b.setError(b.check(p))
	}
}

func (b *body) setError(err error) {
	if b.err == nil {
		b.err = err
	}
}

// check looks for forbidden bytes, keeping state between calls. p must not be empty.
func (b *body) check(p []byte) error {
	if bytes.IndexByte(p, 0) >= 0 {
		return errNUL
	}
	if b.cr && p[0] != '\n' {
		return errBareNewline
	}
	ends := 0 // number of CRLF pairs
	last := p[len(p)-1]
	for rest, cr := p, b.cr; len(rest) > 0; ends++ {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			break
		}
		if i > 0 {
			cr = rest[i-1] == '\r'
		}
		if !cr {
			return errBareNewline
		}
		rest, cr = rest[i+1:], false
	}
	// Every LF follows a CR, so any additional CR is a bare one.
	crs := bytes.Count(p, []byte{'\r'})
	if b.cr {
		crs++
	}
	if b.cr = last == '\r'; b.cr {
		crs--
	}
	if crs != ends {
		return errBareNewline
	}
	return nil
}

// buffered returns the buffered input, waiting for at least one byte.
func buffered(in *bufio.Reader) ([]byte, error) {
	if _, err := in.Peek(1); err != nil {
		return nil, errLost(err)
	}
	return in.Peek(in.Buffered())
}

// dotFraming is the framing of DATA. Only <CRLF>.<CRLF> ends the message, and a dot at the start of
// a line is doubled (RFC 5321 section 4.5.2).
type dotFraming struct {
	in   *bufio.Reader
	tail [3]byte // the last bytes returned
	bare bool    // see allowBare

	// A client that doubles every CR sends CR CR LF . CR LF as the end of data and then waits for a
	// reply. Reading therefore stops at the first pause after that sequence. The message is rejected,
	// unless bare CRs are allowed and the pause follows immediately.
	ambiguousEnd bool        // that sequence was seen
	truncated    bool        // no input followed it
	isSilent     func() bool // waits briefly and reports whether no input arrived; optional
}

func newDotFraming(in *bufio.Reader) *dotFraming {
	return &dotFraming{in: in, tail: [3]byte{0, '\r', '\n'}}
}

func (f *dotFraming) allowBare() { f.bare = true }

func (f *dotFraming) next() ([]byte, error) {
	for {
		if f.ambiguousEnd && f.paused() {
			f.truncated = true
			if f.bare { // the rest of the message may be missing
				return nil, errBareNewline
			}
			return nil, io.EOF
		}
		w, err := f.window()
		if err != nil {
			return nil, err
		}
		if f.bare && w[0] == '.' && f.afterDoubledCR() {
			return f.dotAfterDoubledCR()
		}
		if w[0] != '.' || !f.atLineStart() {
			return f.take(w), nil
		}
		if w, err = f.in.Peek(3); err != nil {
			return nil, errLost(err)
		}
		if string(w) == ".\r\n" {
			f.discard(3)
			return nil, io.EOF
		}
		if f.bare && (w[1] == '\r' || w[1] == '\n') { // a dot before a bare CR or LF is content
			return f.take(w[:1]), nil
		}
		f.discard(1)
		f.tail = [3]byte{0, 0, '.'}
	}
}

// paused reports whether the client has stopped sending.
func (f *dotFraming) paused() bool {
	return f.in.Buffered() == 0 && f.isSilent != nil && f.isSilent()
}

func (f *dotFraming) afterDoubledCR() bool { return f.tail == [3]byte{'\r', '\r', '\n'} }

// dotAfterDoubledCR is next for a dot that follows CR CR LF, if bare CRs are allowed.
func (f *dotFraming) dotAfterDoubledCR() ([]byte, error) {
	w, err := f.in.Peek(3)
	switch {
	case err != nil:
		return nil, errLost(err)
	case w[1] == '.':
		return f.take(w[:2])[1:], nil
	case string(w) != ".\r\n":
		return f.take(w[:1]), nil
	}
	f.take(w)
	if f.paused() {
		f.truncated = true
		return nil, io.EOF
	}
	return []byte(".\r\n"), nil // paused may have overwritten w
}

// window returns the buffered input and detects an ambiguous end-of-data marker.
func (f *dotFraming) window() ([]byte, error) {
	w, err := buffered(f.in)
	if err == nil && w[0] == '.' && f.afterDoubledCR() && !f.ambiguousEnd {
		if w, err = f.in.Peek(3); err != nil {
			return nil, errLost(err)
		}
		f.ambiguousEnd = string(w) == ".\r\n"
		return f.in.Peek(f.in.Buffered())
	}
	return w, err
}

// take consumes and returns the bytes before the next dot that may start a line.
func (f *dotFraming) take(w []byte) []byte {
	if i := bytes.Index(w, []byte("\n.")); i >= 0 {
		w = w[:i+1]
	}
	f.discard(len(w))
	for _, c := range w[max(0, len(w)-3):] {
		f.tail = [3]byte{f.tail[1], f.tail[2], c}
	}
	return w
}

// atLineStart reports whether the last bytes were a proper CRLF. CR CR LF does not count: servers
// disagree on whether it ends a line, and SMTP smuggling exploits that.
func (f *dotFraming) atLineStart() bool {
	return f.tail[0] != '\r' && f.tail[1] == '\r' && f.tail[2] == '\n'
}

// discard consumes n buffered bytes. Slices that refer to them remain valid.
func (f *dotFraming) discard(n int) {
	if _, err := f.in.Discard(n); err != nil {
		panic("smtpd: discarded more than was in the buffer")
	}
}

// chunkFraming is the framing of BDAT: chunks of declared size, the last of which is marked (RFC
// 3030). If the last line has no CRLF, one is added. As with DATA, every message must end in CRLF,
// because BODY=BINARYMIME is not supported.
type chunkFraming struct {
	in        *bufio.Reader
	remaining int64
	last      bool
	more      func() (chunk, error) // acknowledges a chunk and waits for the next BDAT
	tail      [2]byte               // the last bytes returned; initially zero
	bare      bool                  // see allowBare
}

func (f *chunkFraming) allowBare() { f.bare = true }

// missingEnd returns the bytes that would complete the last line.
func (f *chunkFraming) missingEnd() string {
	switch {
	case f.tail == [2]byte{}, f.tail == [2]byte{'\r', '\n'}, f.bare && f.tail[1] == '\n':
		return ""
	case f.bare && f.tail[1] == '\r':
		return "\n"
	}
	return "\r\n"
}

func (f *chunkFraming) next() ([]byte, error) {
	for f.remaining == 0 {
		if f.last {
			end := f.missingEnd()
			if end == "" {
				return nil, io.EOF
			}
			f.tail = [2]byte{'\r', '\n'}
			return []byte(end), nil
		}
		c, err := f.more()
		if err != nil {
			return nil, err
		}
		f.remaining, f.last = c.size, c.last
	}
	w, err := buffered(f.in)
	if err != nil {
		return nil, err
	}
	w = w[:min(int64(len(w)), f.remaining)]
	f.remaining -= int64(len(w))
	for _, c := range w[max(0, len(w)-2):] {
		f.tail = [2]byte{f.tail[1], c}
	}
	if _, err := f.in.Discard(len(w)); err != nil {
		return nil, errLost(err)
	}
	return w, nil
}
