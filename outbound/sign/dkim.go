package sign

import (
	"bufio"
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"hash"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// maxHeader limits the header of a signed message, which is held in memory.
const maxHeader = 1 << 20

// maxInstances limits the signed instances of one field, counted from the bottom.
const maxInstances = 20

// signedFields lists the fields that are signed if present (RFC 6376 section 5.4.1, RFC 8058
// section 4). The first two are oversigned, so that nobody can add another instance for mail
// clients to display instead.
var signedFields = [...]string{
	"From", "Subject", "Sender", "Reply-To", "To", "Cc", "Date", "Message-ID", "In-Reply-To", "References",
	"MIME-Version", "Content-Type", "Content-Transfer-Encoding", "List-Id", "List-Unsubscribe", "List-Unsubscribe-Post",
	"List-Subscribe", "List-Post", "List-Help", "List-Owner", "List-Archive",
	"Resent-From", "Resent-Sender", "Resent-To", "Resent-Cc", "Resent-Date", "Resent-Message-ID",
}

const overSigned = 2

// A Signer signs mail for one domain. Its methods do not modify it and are safe for concurrent use.
type Signer struct {
	Domain   string // the From domain or a parent of it, in ASCII
	Selector string // identifies the key within the domain
	Key      *rsa.PrivateKey
}

// Sign reads a whole message and returns the DKIM-Signature field to prepend, including its CRLF,
// and the number of bytes read. The same message and time always produce the same field. It returns
// errors from r, covey.Invalid for a domain or selector that is not a valid DNS name, and
// covey.TooBig for a header over 1 MiB.
func (s *Signer) Sign(r io.Reader, at time.Time) (field []byte, size int64, err error) {
	if _, err := s.name(); err != nil {
		return nil, 0, err
	}
	in := bufio.NewReaderSize(r, 16<<10)
	header, err := readHeader(in)
	if err != nil {
		return nil, 0, err
	}
	body := newBodyHash()
	n, err := io.Copy(body, in)
	if err != nil {
		return nil, 0, err
	}
	names, signed := pickFields(header)
	field = s.unsigned(names, body.sum(), at)
	// The field itself is signed last, without its CRLF (RFC 6376 section 3.7).
	hash := sha256.New()
	hash.Write(signed)
	hash.Write(bytes.TrimSuffix(appendRelaxed(nil, field), []byte("\r\n")))
	sig, err := rsa.SignPKCS1v15(nil, s.Key, crypto.SHA256, hash.Sum(nil))
	if err != nil {
		return nil, 0, covey.Errorf(covey.Internal, "sign for %s: %w", s.Domain, err)
	}
	text := base64.StdEncoding.EncodeToString(sig)
	for ; len(text) > 72; text = text[72:] {
		field = append(append(field, text[:72]...), "\r\n\t"...)
	}
	return append(append(field, text...), "\r\n"...), int64(len(header)) + n, nil
}

// unsigned returns the DKIM-Signature field with an empty b= value.
func (s *Signer) unsigned(names []string, bodyHash []byte, at time.Time) []byte {
	b := make([]byte, 0, 1024)
	b = append(b, "DKIM-Signature: v=1; a=rsa-sha256; c=relaxed/relaxed;\r\n\td="...)
	b = append(append(append(b, s.Domain...), "; s="...), s.Selector...)
	b = strconv.AppendInt(append(b, "; t="...), at.Unix(), 10)
	b = base64.StdEncoding.AppendEncode(append(b, ";\r\n\tbh="...), bodyHash)
	b = append(b, ";\r\n\th="...)
	line := 0
	for i, name := range names {
		if i > 0 {
			b = append(b, ':')
		}
		if line += len(name) + 1; line > 72 {
			b = append(b, "\r\n\t"...)
			line = len(name) + 1
		}
		b = append(b, name...)
	}
	return append(b, ";\r\n\tb="...)
}

// readHeader reads the header, including the empty line that ends it.
func readHeader(in *bufio.Reader) ([]byte, error) {
	var header []byte
	for start := true; ; {
		line, err := in.ReadSlice('\n')
		if len(header)+len(line) > maxHeader {
			return nil, covey.Errorf(covey.TooBig, "header is larger than %d bytes", maxHeader)
		}
		header = append(header, line...)
		if err == io.EOF || err == nil && start && len(bytes.TrimRight(line, "\r\n")) == 0 {
			return header, nil
		}
		if err != nil && err != bufio.ErrBufferFull {
			return nil, err
		}
		start = err == nil
	}
}

// pickFields returns the names for h= and the corresponding canonicalized fields. Repeated fields
// are signed from the bottom up (RFC 6376 section 5.4.2).
func pickFields(header []byte) (names []string, signed []byte) {
	present := splitFields(header)
	for i, name := range signedFields {
		instances := present[strings.ToLower(name)]
		for k := len(instances) - 1; k >= max(0, len(instances)-maxInstances); k-- {
			names = append(names, name)
			signed = appendRelaxed(signed, instances[k])
		}
		if i < overSigned && len(instances) <= maxInstances {
			names = append(names, name)
		}
	}
	return names, signed
}

// splitFields returns the fields of a header, keyed by lower-case name.
func splitFields(header []byte) map[string][][]byte {
	fields := make(map[string][][]byte)
	for len(header) > 0 {
		end := 0
		for { // include continuation lines
			i := bytes.IndexByte(header[end:], '\n')
			if i < 0 {
				end = len(header)
				break
			}
			if end += i + 1; end == len(header) || header[end] != ' ' && header[end] != '\t' {
				break
			}
		}
		if name, _, ok := bytes.Cut(header[:end], []byte{':'}); ok {
			key := strings.ToLower(string(bytes.TrimRight(name, " \t")))
			fields[key] = append(fields[key], header[:end])
		}
		header = header[end:]
	}
	return fields
}

// appendRelaxed appends a field in relaxed canonicalization (RFC 6376 section 3.4.2).
func appendRelaxed(b, field []byte) []byte {
	name, value, _ := bytes.Cut(field, []byte{':'})
	b = append(append(b, bytes.ToLower(bytes.TrimRight(name, " \t"))...), ':')
	started, space := false, false
	for _, c := range value {
		switch c {
		case '\r', '\n':
		case ' ', '\t':
			space = true
		default:
			if space && started {
				b = append(b, ' ')
			}
			b = append(b, c)
			started, space = true, false
		}
	}
	return append(b, "\r\n"...)
}

// A bodyHash computes the SHA-256 hash of a body in relaxed canonicalization (RFC 6376 section
// 3.4.4): runs of white space become one space, and trailing white space on a line and empty lines
// at the end of the body are removed.
type bodyHash struct {
	hash     hash.Hash
	out      *bufio.Writer // writes to hash, which never fails
	cr       bool          // the last byte was a CR
	space    bool          // white space is pending
	newlines int64         // number of pending line endings
	started  bool          // something was written
}

func newBodyHash() *bodyHash {
	h := sha256.New()
	return &bodyHash{hash: h, out: bufio.NewWriter(h)}
}

func (b *bodyHash) Write(p []byte) (int, error) {
	for _, c := range p {
		if c == '\n' {
			b.cr, b.space = false, false
			b.newlines++
			continue
		}
		if b.cr { // a bare CR is an ordinary byte
			b.cr = false
			b.put('\r')
		}
		switch c {
		case '\r':
			b.cr = true
		case ' ', '\t':
			b.space = true
		default:
			b.put(c)
		}
	}
	return len(p), nil
}

func (b *bodyHash) put(c byte) {
	for ; b.newlines > 0; b.newlines-- {
		_, _ = b.out.WriteString("\r\n")
	}
	if b.space {
		b.space = false
		_ = b.out.WriteByte(' ')
	}
	_ = b.out.WriteByte(c)
	b.started = true
}

// sum ends the last line and returns the hash.
func (b *bodyHash) sum() []byte {
	if b.cr {
		b.put('\r')
	}
	if b.started {
		_, _ = b.out.WriteString("\r\n")
	}
	_ = b.out.Flush()
	return b.hash.Sum(nil)
}
