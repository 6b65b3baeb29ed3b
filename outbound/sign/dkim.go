package sign

import (
	"bufio"
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// maxHeader bounds the header of a message that is signed; it is held in memory.
const maxHeader = 1 << 20

// maxSame is how many fields of one name are signed, from the last one up.
const maxSame = 20

// signedFields are the names of the fields that are signed where they are there (RFC
// 6376 section 5.4.1, RFC 8058 section 4). Of the first two one more is signed than
// there are, so that nobody can add another one that mail programs show instead.
var signedFields = [...]string{
	"From", "Subject", "Sender", "Reply-To", "To", "Cc", "Date", "Message-ID", "In-Reply-To", "References",
	"MIME-Version", "Content-Type", "Content-Transfer-Encoding", "List-Id", "List-Unsubscribe", "List-Unsubscribe-Post",
	"List-Subscribe", "List-Post", "List-Help", "List-Owner", "List-Archive",
	"Resent-From", "Resent-Sender", "Resent-To", "Resent-Cc", "Resent-Date", "Resent-Message-ID",
}

const overSigned = 2

// A Signer signs mail for one domain. It is not changed by its methods and may be used
// by several goroutines.
type Signer struct {
	Domain   string // of the From field, or one above it; in ASCII, as DNS has it
	Selector string // names the key among those of the domain
	Key      *rsa.PrivateKey
}

// Sign reads a message to its end and returns the DKIM-Signature field to put in front
// of it, CR LF included, and how many octets it read. The same message and time give
// the same field. Errors are those of r, covey.Invalid for a domain or selector that
// cannot be in DNS, and covey.TooBig for a header above 1 MiB.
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
	// The field itself is signed last, without its end (RFC 6376 section 3.7).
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

// unsigned returns the DKIM-Signature field up to where the signature comes.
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

// readHeader reads up to the empty line, which is included.
func readHeader(in *bufio.Reader) ([]byte, error) {
	var header []byte
	for start := true; ; {
		line, err := in.ReadSlice('\n')
		if len(header)+len(line) > maxHeader {
			return nil, covey.Errorf(covey.TooBig, "header of more than %d octets", maxHeader)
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

// pickFields returns the names for h=, and the fields that they stand for as they are
// signed: of one name the last one first (RFC 6376 section 5.4.2).
func pickFields(header []byte) (names []string, signed []byte) {
	there := splitFields(header)
	for i, name := range signedFields {
		same := there[strings.ToLower(name)]
		for k := len(same) - 1; k >= max(0, len(same)-maxSame); k-- {
			names = append(names, name)
			signed = appendRelaxed(signed, same[k])
		}
		if i < overSigned && len(same) <= maxSame {
			names = append(names, name)
		}
	}
	return names, signed
}

// splitFields returns the fields of a header by their names in lower case.
func splitFields(header []byte) map[string][][]byte {
	fields := make(map[string][][]byte)
	for len(header) > 0 {
		end := 0
		for { // up to a line that does not go on with the one before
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

// appendRelaxed appends a field in the relaxed form of RFC 6376 section 3.4.2.
func appendRelaxed(b, field []byte) []byte {
	name, value, _ := bytes.Cut(field, []byte{':'})
	b = append(append(b, bytes.ToLower(bytes.TrimRight(name, " \t"))...), ':')
	begun, blank := false, false
	for _, c := range value {
		switch c {
		case '\r', '\n':
		case ' ', '\t':
			blank = true
		default:
			if blank && begun {
				b = append(b, ' ')
			}
			b = append(b, c)
			begun, blank = true, false
		}
	}
	return append(b, "\r\n"...)
}
