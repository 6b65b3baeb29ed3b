package pop3d

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/covey-mail/covey/mailbox"
)

func (s *session) retr(ctx context.Context, arg string) error {
	n, err := s.number(arg)
	if err != nil {
		return err
	}
	m, err := s.open(ctx, n)
	if err != nil {
		return err
	}
	if err := s.send(ctx, "RETR", m, allLines); err != nil {
		return err
	}
	s.retrieved++
	s.bytesSent += m.size
	s.srv.cfg.Metrics.Retrieved.Inc()
	s.srv.cfg.Metrics.Octets.Add(float64(m.size))
	return nil
}

func (s *session) top(ctx context.Context, arg string) error {
	first, second, _ := strings.Cut(arg, " ")
	n, err := s.number(first)
	if err != nil {
		return err
	}
	lines, err := parseNumber(second)
	if err != nil {
		return err
	}
	m, err := s.open(ctx, n)
	if err != nil {
		return err
	}
	return s.send(ctx, "TOP", m, int64(lines))
}

// sendBuffer is large enough to send a typical 8 KiB message in one write. Sessions use the smaller
// replyBuffer until they retrieve a message.
const (
	sendBuffer  = 16 << 10
	replyBuffer = 4 << 10
)

// growWriter switches the session to a writer of size sendBuffer.
func (s *session) growWriter() error {
	if s.w.Size() >= sendBuffer {
		return nil
	}
	if err := s.w.Flush(); err != nil {
		return disconnect("connection lost")
	}
	s.putWriter()
	s.w = s.srv.largeWriters.Get().(*bufio.Writer)
	s.w.Reset(s.conn)
	return nil
}

// putWriter returns the session's writer to its pool.
func (s *session) putWriter() {
	s.w.Reset(nil)
	if s.w.Size() >= sendBuffer {
		s.srv.largeWriters.Put(s.w)
	} else {
		s.srv.writers.Put(s.w)
	}
	s.w = nil
}

// releaseBuffers returns the session's buffers to their pools. No I/O is allowed afterward.
func (s *session) releaseBuffers() {
	s.putWriter()
	s.r.Reset(nil)
	s.srv.readers.Put(s.r)
	s.r = nil
}

// An openMessage is a message that is ready to be sent.
type openMessage struct {
	*mailbox.Content
	size int64 // transmitted size
}

// open locates the content of message n, using only the local replica.
func (s *session) open(ctx context.Context, n uint32) (openMessage, error) {
	m, err := s.drop.message(ctx, n)
	if err != nil {
		return openMessage{}, err
	}
	c, err := s.drop.view.Content(ctx, m)
	return openMessage{c, s.drop.size(m)}, err
}

// send writes a message, or its header and the first lines of its body, as a multi-line reply. It
// reads the first block before writing +OK. Most messages fit in one block, so corruption can
// usually be reported with -ERR.
func (s *session) send(ctx context.Context, verb string, c openMessage, lines int64) error {
	if c.Size() > bufferSize { // smaller messages are read directly into the pooled buffer
		reserved, err := s.srv.cfg.Memory.Reserve(ctx, bufferSize+mailbox.ContentMemory(c.Size()))
		if err != nil {
			return err
		}
		defer reserved.Release()
	}
	pooled := s.srv.buffers.Get().(*[]byte)
	defer s.srv.buffers.Put(pooled)
	buf := *pooled
	n, err := c.ReadAt(buf[:min(int64(len(buf)), c.Size())], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err := s.growWriter(); err != nil {
		return err
	}
	s.ok("%d octets", c.size)
	st := newStuffer(s.w, lines)
	for off := int64(0); ; {
		if st.write(buf[:n]) {
			break
		}
		if off += int64(n); off >= c.Size() {
			break
		}
		if n, err = c.ReadAt(buf[:min(int64(len(buf)), c.Size()-off)], off); err != nil && !errors.Is(err, io.EOF) {
			return s.abort(verb, err)
		}
		// Stop reading if the client has disconnected.
		if err := s.w.Flush(); err != nil {
			return disconnect("connection lost")
		}
	}
	st.close()
	return nil
}

// allLines is the line count that sends the whole message.
const allLines = -1

// A stuffer encodes a message as a POP3 multi-line reply. It doubles a dot at the start of a line
// (RFC 1939 section 3), converts a bare LF to CRLF so that client and server agree on line
// boundaries, and terminates the last line. A bare CR is left unchanged.
type stuffer struct {
	w     *bufio.Writer
	lines int64 // body lines left to send; negative for all
	body  bool  // past the header
	start bool  // at the start of a line
	empty bool  // the line is empty so far, except possibly for a CR
	cr    bool  // the last byte was a CR
}

func newStuffer(w *bufio.Writer, lines int64) *stuffer {
	return &stuffer{w: w, lines: lines, start: true, empty: true}
}

// write encodes the next block of the message and reports whether the line limit was reached.
// Unchanged data is written in bulk. Write errors are sticky in st.w.
func (st *stuffer) write(p []byte) (enough bool) {
	from := 0 // everything before this offset is written
	insert := func(at int, c byte) {
		_, _ = st.w.Write(p[from:at])
		_ = st.w.WriteByte(c)
		from = at
	}
	at := 0
	for at < len(p) && !st.limitReached() {
		if st.start && p[at] == '.' {
			insert(at, '.')
		}
		end := bytes.IndexByte(p[at:], '\n')
		if end < 0 {
			st.part(p[at:])
			at = len(p)
			break
		}
		end += at
		st.part(p[at:end])
		if !st.cr {
			insert(end, '\r')
		}
		st.endLine()
		at = end + 1
	}
	_, _ = st.w.Write(p[from:at])
	return st.limitReached()
}

// limitReached reports whether all requested lines have been written.
func (st *stuffer) limitReached() bool { return st.body && st.lines == 0 }

// part updates the state for bytes within one line.
func (st *stuffer) part(p []byte) {
	if len(p) == 0 {
		return
	}
	st.cr = p[len(p)-1] == '\r'
	st.empty = st.start && len(p) == 1 && st.cr
	st.start = false
}

// endLine updates the state for the end of a line.
func (st *stuffer) endLine() {
	if st.body && st.lines > 0 {
		st.lines--
	}
	st.body = st.body || st.empty
	st.start, st.empty, st.cr = true, true, false
}

// close ends the last line and the reply.
func (st *stuffer) close() {
	switch {
	case st.start:
	case st.cr:
		_ = st.w.WriteByte('\n')
	default:
		_, _ = st.w.WriteString("\r\n")
	}
	_, _ = st.w.WriteString(".\r\n")
}
