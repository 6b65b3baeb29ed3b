package sendmail

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/mail"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	maxHeaderBytes = 256 << 10
	maxNameBytes   = 200 // fits on one line when it is encoded
)

// A message is a header, without the blank line after it, and a body that has not been read.
type message struct {
	header []byte
	body   io.Reader
}

// readMessage reads the header from text with CRLF line ends. The first line that is not a field
// starts the body, so the header may be empty.
func readMessage(r io.Reader) (message, error) {
	start, err := io.ReadAll(io.LimitReader(r, maxHeaderBytes))
	if err != nil {
		return message{}, fmt.Errorf("read the message: %w", err)
	}
	text := skipMboxLine(bytes.TrimPrefix(start, []byte("\ufeff")))
	header := text[:headerLength(text)]
	body, separated := bytes.CutPrefix(text[len(header):], []byte("\r\n"))
	switch {
	case !hasUsualField(header) && len(header) > 0: // a program's output, such as "tar: error"
		header, body = nil, start
	case len(header) > 0 && !separated && len(start) == maxHeaderBytes && mayStartField(body):
		return message{}, fmt.Errorf("%w: the header exceeds %d bytes", drop.ErrTooLarge, maxHeaderBytes)
	}
	return message{header, io.MultiReader(bytes.NewReader(body), r)}, nil
}

// mayStartField reports whether text could be a field that was cut off before its colon.
func mayStartField(text []byte) bool {
	const maxLineBytes = 998 // RFC 5322 section 2.1.1
	return len(text) < maxLineBytes && !bytes.Contains(text, []byte("\n"))
}

// skipMboxLine removes the "From " line that precedes a header in an mbox file.
func skipMboxLine(text []byte) []byte {
	first, rest, _ := bytes.Cut(text, []byte("\n"))
	if bytes.HasPrefix(first, []byte("From ")) && !isField(first) && isField(rest) {
		return rest
	}
	return text
}

func headerLength(text []byte) (n int) {
	for line := range bytes.Lines(text) {
		continues := n > 0 && (line[0] == ' ' || line[0] == '\t')
		if !continues && !isField(line) {
			break
		}
		n += len(line)
	}
	return n
}

// isField reports whether text starts with a field name and a colon (RFC 5322 sections 2.2 and 4.5).
func isField(text []byte) bool {
	name, _, found := bytes.Cut(text, []byte(":"))
	name = bytes.TrimRight(name, " \t")
	return found && len(name) > 0 && !bytes.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' })
}

func hasUsualField(header []byte) bool {
	for name := range rawheader.Fields(header) {
		family, _, _ := strings.Cut(strings.ToLower(name), "-")
		switch family {
		case "from", "to", "cc", "bcc", "subject", "date", "reply", "message", "received", "resent", "mime", "content", "x":
			return true
		}
	}
	return false
}

// recipients returns the recipients that the header names.
func (m message) recipients() (all []string, err error) {
	header := m.header
	if block := m.resentBlock(); block != nil {
		header = block
	}
	for name, field := range rawheader.Fields(header) {
		switch strings.TrimPrefix(strings.ToLower(name), "resent-") {
		case "to", "cc", "bcc":
			list, err := splitAddresses(rawheader.Value(field))
			if err != nil {
				return nil, fmt.Errorf("%w: %s: %w", drop.ErrInvalid, name, err)
			}
			all = append(all, list...)
		}
	}
	return all, nil
}

// resentBlock returns the fields of the latest resending, which come first (RFC 5322 section 3.6.6).
// Earlier recipients must not get the message again.
func (m message) resentBlock() (block []byte) {
	seen := make(map[string]bool)
	for name, field := range rawheader.Fields(m.header) {
		name = strings.ToLower(name)
		repeated := seen[name] && (name == "resent-from" || name == "resent-date")
		if repeated || block != nil && name == "received" {
			break
		}
		if strings.HasPrefix(name, "resent-") {
			block = append(block, field...)
			seen[name] = true
		}
	}
	return block
}

// complete returns the message without its blind recipients, and with the required fields. The name
// and address are used if there is no From.
func (m message) complete(fullName, address string) io.Reader {
	var header bytes.Buffer
	present := make(map[string]bool)
	for name, field := range rawheader.Fields(m.header) {
		switch key := strings.ToLower(name); key {
		case "bcc", "resent-bcc", "return-path":
			continue
		case "from", "date", "message-id":
			if rawheader.Value(field) == "" {
				continue
			}
			present[key] = true
		}
		_, value, _ := strings.Cut(field, ":")
		header.WriteString(name + ":")
		for line := range strings.Lines(value) { // other parsers may take a bare CR for a line end
			header.WriteString(strings.ReplaceAll(strings.TrimSuffix(line, "\r\n"), "\r", " ") + "\r\n")
		}
	}
	at := strings.LastIndexByte(address, '@') + 1
	domain := address[at:]
	if ascii, err := idna.ToASCII(domain); err == nil {
		domain = ascii
	}
	if !present["from"] {
		from := mail.Address{Name: textclean.Line(fullName, maxNameBytes), Address: address[:at] + domain}
		fmt.Fprintf(&header, "From: %s\r\n", &from)
	}
	if !present["date"] {
		fmt.Fprintf(&header, "Date: %s\r\n", time.Now().Format(time.RFC1123Z))
	}
	if !present["message-id"] {
		fmt.Fprintf(&header, "Message-ID: <%s@%s>\r\n", rand.Text(), domain)
	}
	header.WriteString("\r\n")
	return io.MultiReader(&header, m.body)
}
