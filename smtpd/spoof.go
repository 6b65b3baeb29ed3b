package smtpd

import (
	"bytes"
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/fixedtext"
)

// maxPeek is how many bytes of a message are searched for the From field. A message whose From
// field comes later is not marked.
const maxPeek = 16 << 10

// checksSpoofing reports whether Config.Strangers applies to this session.
func (s *session) checksSpoofing() bool {
	cfg := &s.c.srv.cfg
	return s.c.kind == MX && cfg.Strangers != TakeStrangers && cfg.Local != nil
}

// spoofedField returns the RFC 8601 field that marks unauthenticated mail from a local address. A
// forged field in the message would appear below ours and cannot override it, because this server
// never writes "auth=pass".
func (s *session) spoofedField() []byte {
	return []byte("Authentication-Results: " + s.c.srv.cfg.Hostname + ";\r\n\t" + fixedtext.LocalSenderResult + "\r\n")
}

// A peekReader reads ahead at the start of a message and then replays those bytes. It is pooled.
type peekReader struct {
	buf  [maxPeek]byte
	rest []byte // the part of buf not yet replayed
	data io.Reader
}

func (p *peekReader) Read(b []byte) (int, error) {
	if len(p.rest) == 0 {
		return p.data.Read(b)
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// release returns p to the pool, dropping its reference to the connection.
func (s *Server) release(p *peekReader) {
	p.rest, p.data = nil, nil
	s.headers.Put(p)
}

// begin reads and returns the start of a message, up to the end of its header if that fits.
func (p *peekReader) begin(data io.Reader) (header []byte, err error) {
	buf, n := &p.buf, 0
	for n < len(buf) {
		m, err := data.Read(buf[n:])
		from := max(0, n-3)
		n += m
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
		if bytes.HasPrefix(buf[:n], []byte("\r\n")) || bytes.Contains(buf[from:n], []byte("\r\n\r\n")) {
			break
		}
	}
	p.rest, p.data = buf[:n], data
	return p.rest, nil
}

// fromLocal reports whether a From field contains a local address, even if only in the display
// name.
func fromLocal(header []byte, isLocal func(domain string) bool) bool {
	for inFrom := false; len(header) > 0; {
		line, rest, _ := bytes.Cut(header, []byte("\r\n"))
		header = rest
		if len(line) == 0 {
			return false
		}
		if line[0] != ' ' && line[0] != '\t' || !inFrom {
			name, _, ok := bytes.Cut(line, []byte(":"))
			inFrom = ok && bytes.EqualFold(bytes.TrimSpace(name), []byte("From"))
		}
		if inFrom && hasLocalDomain(line, isLocal) {
			return true
		}
	}
	return false
}

// hasLocalDomain reports whether line contains @ followed by a local domain.
func hasLocalDomain(line []byte, isLocal func(domain string) bool) bool {
	for {
		_, rest, ok := bytes.Cut(line, []byte("@"))
		if !ok {
			return false
		}
		line = rest
		end := bytes.IndexAny(rest, " \t<>()[]\",;:\\@'")
		if end < 0 {
			end = len(rest)
		}
		if domain := strings.TrimSuffix(string(rest[:end]), "."); domain != "" && isLocal(domain) {
			return true
		}
	}
}
