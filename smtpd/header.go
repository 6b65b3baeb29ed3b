package smtpd

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"io"
	"mime"
	"net/mail"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

// maxHeader bounds the header of a submitted message, which is held in memory
// while it is checked.
const maxHeader = 256 << 10

// trace returns the fields that go in front of a message (RFC 5321 section 4.4).
// All foreign text in them was parsed: the greeting's name and the addresses.
func (s *session) trace() []byte {
	b := make([]byte, 0, 512)
	b = append(append(append(b, "Received: from "...), s.helo...), " ("...)
	b = append(appendAddr(b, s.c.raw.Remote()), ")\r\n"...)
	b = append(append(append(b, "\tby "...), s.c.srv.cfg.Hostname...), " (Covey) with "...)
	b = append(append(append(b, s.protocol()...), " id "...), s.tx.id...)
	if len(s.tx.rcpts) == 1 { // with more, each would learn of the others
		b = append(append(append(b, "\r\n\tfor <"...), pathText(s.tx.rcpts[0].Address)...), '>')
	}
	b = append(b, ";\r\n\t"...)
	b = s.tx.began.AppendFormat(b, time.RFC1123Z)
	return append(b, "\r\n"...)
}

// appendAddr appends a peer's address as a Received field has it.
func appendAddr(b []byte, a netip.Addr) []byte {
	switch {
	case !a.IsValid():
		return append(b, "local"...)
	case a.Is6():
		b = append(b, "[IPv6:"...)
	default:
		b = append(b, '[')
	}
	return append(a.WithZone("").AppendTo(b), ']')
}

// protocol returns the name of RFC 3848 and RFC 6531 section 4.3.
func (s *session) protocol() string {
	p := "SMTP"
	switch {
	case s.c.kind == LMTP && s.tx.utf8:
		p = "UTF8LMTP"
	case s.c.kind == LMTP:
		p = "LMTP"
	case !s.extended:
		return "SMTP"
	case s.tx.utf8:
		p = "UTF8SMTP"
	default:
		p = "ESMTP"
	}
	if s.c.secure {
		p += "S"
	}
	if s.user != nil {
		p += "A"
	}
	return p
}

// headless reports whether a message has no header: its first line is text, and not the empty
// one that may stand in place of a header. Then our fields need an empty line behind them, or
// mail programs take the text for a part of the header, and show none. start is what was read
// of the message. The first line of a mailbox file, "From sender date", is passed over where
// fields follow.
func headless(start []byte) bool {
	line, rest, _ := bytes.Cut(start, []byte("\r\n"))
	if len(line) == 0 || isField(line) {
		return false
	}
	next, _, _ := bytes.Cut(rest, []byte("\r\n"))
	return !bytes.HasPrefix(line, []byte("From ")) || !isField(next)
}

// isField reports whether a line begins a field (RFC 5322 section 2.2). Blanks before the colon
// are obsolete, and read over.
func isField(line []byte) bool {
	name, _, ok := bytes.Cut(line, []byte(":"))
	name = bytes.TrimRight(name, " \t")
	return ok && len(name) > 0 && !bytes.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' })
}

// readHeader reads a message up to the empty line after its header, or to its
// end, perhaps a little further, and returns that and the rest.
func readHeader(data io.Reader) (header []byte, rest io.Reader, err error) {
	header = make([]byte, 0, 4096)
	for {
		if len(header) == cap(header) {
			if len(header) >= maxHeader {
				return nil, nil, replyBigHeader
			}
			header = append(make([]byte, 0, 2*cap(header)), header...)
		}
		n, err := data.Read(header[len(header):cap(header)])
		from := max(0, len(header)-3)
		header = header[:len(header)+n]
		if err == io.EOF {
			return header, data, nil
		}
		if err != nil {
			return nil, nil, err
		}
		if bytes.HasPrefix(header, []byte("\r\n")) || bytes.Contains(header[from:], []byte("\r\n\r\n")) {
			return header, data, nil
		}
	}
}

// parseFrom reads the addresses of a From field. What does not read the same to
// everyone is an error, so two parsers are asked. Nobody looks at the names, so
// they may be in charsets that net/mail does not know.
func parseFrom(value string) ([]covey.Address, error) {
	if author, ok := soleAuthor(value); ok {
		return []covey.Address{author}, nil
	}
	var parser message.Parser
	sum, err := parser.Parse(strings.NewReader("From: " + value + "\r\n\r\n"))
	if err != nil {
		return nil, err
	}
	authors, clear := sum.From()
	if !clear || hidesAddress(value) {
		return nil, covey.Errorf(covey.Invalid, "From: is not clear")
	}
	p := mail.AddressParser{WordDecoder: &mime.WordDecoder{
		CharsetReader: func(_ string, text io.Reader) (io.Reader, error) { return text, nil },
	}}
	list, err := p.ParseList(value)
	if err != nil {
		return nil, err
	}
	for _, a := range list {
		addr, err := splitAddress(a.Address)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(authors, addr) {
			authors = append(authors, addr)
		}
	}
	return authors, nil
}

// soleAuthor returns the address of a From field of the form "name <address>", if the name
// has nothing that a program could take for the address of somebody else. Many programs write
// names that RFC 5322 does not allow: in old charsets, with square brackets, the address itself
// without quotes, or "Doe, John" in an encoded word that leaves the comma as it is.
func soleAuthor(value string) (author covey.Address, ok bool) {
	name, rest, _ := strings.Cut(value, "<")
	text, ok := strings.CutSuffix(rest, ">")
	if !ok || strings.ContainsFunc(value, isControl) || strings.ContainsAny(text, `<>()"\`) {
		return author, false
	}
	name, text = strings.TrimSpace(name), strings.TrimSpace(text)
	special := `@>":;\(),`
	if strings.HasPrefix(name, "=?") && strings.HasSuffix(name, "?=") {
		special = `@>":;\`
	}
	if !strings.EqualFold(name, text) && strings.ContainsAny(name, special) {
		return author, false
	}
	author, err := covey.ParseAddress(text)
	return author, err == nil
}

// isControl leaves out the tab, with which lines are folded.
func isControl(r rune) bool { return r != '\t' && unicode.IsControl(r) }

// hidesAddress reports whether a comment has an address in brackets, which a simple
// program would take for the one that counts.
func hidesAddress(value string) bool {
	quoted, depth := false, 0
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '\\':
			i++
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted:
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == '<' && depth > 0:
			return true
		}
	}
	return false
}

// splitAddress takes apart what net/mail returns, where a local part is never
// quoted.
func splitAddress(s string) (covey.Address, error) {
	at := strings.LastIndexByte(s, '@')
	domain, err := covey.ParseDomain(s[at+1:])
	if err != nil || at < 1 {
		return covey.Address{}, covey.Errorf(covey.Invalid, "address in a header: want local@domain")
	}
	return covey.Address{Local: s[:at], Domain: domain}, nil
}

// A field is a header field, or a line of a header that is not one.
type field struct {
	name string // in lower case, without invisible characters; empty if the line has no colon
	raw  []byte // with its continuation lines and the last CR LF
}

// value returns the unfolded text after the colon.
func (f field) value() string {
	_, value, _ := bytes.Cut(f.raw, []byte(":"))
	return strings.TrimSpace(strings.ReplaceAll(string(value), "\r\n", ""))
}

// splitHeader returns the fields at the start of a message, and the rest from the empty
// line on. Mail clients continue after a line that is not a field, and some ignore spaces and
// control characters in a name, so anything that one of them might read as a field is one here.
func splitHeader(raw []byte) (fields []field, rest []byte) {
	start, end := 0, 0 // of the last field
	for line := range bytes.Lines(raw) {
		if string(line) == "\r\n" {
			break
		}
		last := len(fields) - 1
		if last < 0 || fields[last].name == "" || line[0] != ' ' && line[0] != '\t' {
			var f field
			if name, _, ok := bytes.Cut(line, []byte(":")); ok {
				f.name = strings.ToLower(strings.Map(visible, string(name)))
			}
			fields, start, last = append(fields, f), end, last+1
		}
		end += len(line)
		fields[last].raw = raw[start:end]
	}
	return fields, raw[end:]
}

// visible drops what cannot be seen in a field's name.
func visible(r rune) rune {
	if r <= ' ' || r == 0x7f || !unicode.IsGraphic(r) || unicode.IsSpace(r) {
		return -1
	}
	return r
}

func randomID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
