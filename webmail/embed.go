package webmail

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

// maxEmbedded bounds the summaries of the messages in a letter together, in octets. They become part of the summary of
// its draft, where the names of the files behind them must still have room.
const maxEmbedded = message.MaxText / 4

const (
	maxRequested = message.MaxEncoded / 2 // like maxEmbedded, for forwarding as an attachment; the structure still has room
	maxMailLine  = 998                    // bytes (RFC 5322 section 2.1.1)
)

// An embedding decides which attached messages are written as message/rfc822. That type has no transfer encoding
// (RFC 2046 section 5.2.1), so it is for messages that pass any server unchanged.
type embedding struct {
	boundary string // of the enclosing message
	used     int    // of maxEmbedded

	// requested reports that the user chose to forward as an attachment. Then 8-bit text and a large summary are accepted too.
	requested bool
}

// encoding returns the Content-Transfer-Encoding with which a file of a message can be written as it is. It is empty for
// a file that needs base64.
func (e *embedding) encoding(o *openMessage, f display.File) (string, error) {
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

// identityEncoding returns whether a text is 7bit or 8bit data (RFC 2045 sections 2.7 and 2.8). The result is empty if it is neither, or if
// a line begins like a delimiter with the boundary (RFC 2046 section 5.1.1).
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

// forwardable returns the message for attaching it to another one. Parts with overlong lines are re-encoded and bare line feeds become
// CRLF, as on the way to another server, so that it can be a message/rfc822 part.
func (o *openMessage) forwardable() (io.Reader, error) {
	r, err := o.sendable()
	if err != nil {
		return nil, err
	}
	_, ours, err := o.draftFields()
	if err != nil {
		return nil, err
	}
	// Prepare would leave our own header field in, and parse a truncated message again with far higher limits.
	if o.sum.LongestLine > maxMailLine && !ours && o.sum.Flags&message.Truncated == 0 {
		stored, err := o.src.Open()
		if err != nil {
			return nil, err
		}
		mail, err := sign.Prepare(io.NewSectionReader(stored, int64(o.src.Prefix), o.sum.Size), o.sum)
		if err != nil {
			return nil, err
		}
		r = mail.Open()
	}
	if o.sum.Flags&message.BareLF != 0 {
		r = &crlfReader{r: bufio.NewReader(r)}
	}
	return r, nil
}

// A crlfReader inserts a carriage return before each line feed that has none.
type crlfReader struct {
	r    *bufio.Reader
	last byte
}

// Read implements io.Reader.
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
