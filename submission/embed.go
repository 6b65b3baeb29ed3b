package submission

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/outbound/sign"
	"github.com/covey-mail/covey/webmail/display"
)

// maxEmbedded limits the total size, in bytes, of the summaries of attached messages. They become
// part of the draft's summary, which must still have space for the names of later attachments.
const maxEmbedded = message.MaxText / 4

const (
	maxRequested = message.MaxEncoded / 2 // replaces maxEmbedded for "forward as attachment"; leaves space for the MIME structure
	maxMailLine  = 998                    // bytes (RFC 5322 section 2.1.1)
)

// An embedding decides which attached messages are written as message/rfc822. That type must not be
// base64-encoded (RFC 2046 section 5.2.1), so it is used only for messages that any server can
// relay unchanged.
type embedding struct {
	boundary string // MIME boundary of the enclosing message
	used     int    // bytes counted toward maxEmbedded or maxRequested

	// requested is true if the user chose to forward as an attachment. In that case 8-bit text and
	// a larger summary are allowed.
	requested bool
}

// encoding returns the Content-Transfer-Encoding with which f can be written unchanged, or "" if f
// must be encoded as base64.
func (e *embedding) encoding(o *storedMessage, f display.File) (string, error) {
	if f.Part.Media != "message/rfc822" {
		return "", nil
	}
	r, err := o.content(f)
	if err != nil {
		return "", err
	}
	encoding, err := identityEncoding(r, e.boundary)
	if encoding == "" || encoding == "8bit" && !e.requested {
		return "", err
	}
	if r, err = o.content(f); err != nil {
		return "", err
	}
	sum, err := message.Parse(r)
	if err != nil {
		return "", err
	}
	used, limit := e.used+len(sum.Encode()), maxEmbedded
	if e.requested {
		limit = maxRequested
	}
	if sum.Size == 0 || used > limit || countParts(sum.Root) > message.MaxParts/4 {
		return "", nil
	}
	e.used = used
	return encoding, nil
}

func countParts(p *message.Part) int {
	if p.Message != nil {
		return 1 + countParts(p.Message.Root)
	}
	n := 1
	for _, child := range p.Parts {
		n += countParts(child)
	}
	return n
}

// identityEncoding classifies r as "7bit" or "8bit" data (RFC 2045 sections 2.7 and 2.8). It
// returns "" if r is neither, or if a line starts with the boundary delimiter (RFC 2046 section
// 5.1.1).
func identityEncoding(r io.Reader, boundary string) (string, error) {
	lines, delimiter, encoding := bufio.NewReader(r), []byte("--"+boundary), "7bit"
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return "", err
		}
		line = bytes.TrimSuffix(line, []byte("\r\n"))
		if len(line) > maxMailLine || bytes.HasPrefix(line, delimiter) || bytes.ContainsAny(line, "\x00\r\n") {
			return "", nil
		}
		if slices.ContainsFunc(line, func(c byte) bool { return c > 127 }) {
			encoding = "8bit"
		}
		if err != nil {
			return encoding, nil
		}
	}
}

// forwardable returns the message in a form that can be attached as message/rfc822. As for outbound
// mail, parts with overlong lines are re-encoded and bare line feeds become CRLF.
func (o *storedMessage) forwardable() (io.Reader, error) {
	r, err := o.sendable()
	if err != nil {
		return nil, err
	}
	_, ours, err := o.fields()
	if err != nil {
		return nil, err
	}
	// Skip sign.Prepare for our own drafts, where it would keep the Covey-Draft field, and for a
	// truncated summary, where it would parse the message again with much higher limits.
	if o.Summary.LongestLine > maxMailLine && !ours && o.Summary.Flags&message.Truncated == 0 {
		stored, err := o.Source.Open()
		if err != nil {
			return nil, err
		}
		mail, err := sign.Prepare(io.NewSectionReader(stored, int64(o.Source.Prefix), o.Summary.Size), o.Summary)
		if err != nil {
			return nil, err
		}
		r = mail.Open()
	}
	if o.Summary.Flags&message.BareLF != 0 {
		r = &crlfReader{r: bufio.NewReader(r)}
	}
	return r, nil
}

// A crlfReader converts bare line feeds to CRLF.
type crlfReader struct {
	r    *bufio.Reader
	last byte
}

func (c *crlfReader) Read(p []byte) (int, error) {
	for n := range p {
		b, err := c.r.ReadByte()
		if err != nil {
			return n, err
		}
		if b == '\n' && c.last != '\r' {
			b, _ = '\r', c.r.UnreadByte() // cannot fail after ReadByte
		}
		p[n], c.last = b, b
	}
	return len(p), nil
}
