package client

import (
	"bufio"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// A Stage is how far a connection or transaction had come.
type Stage uint8

// The stages, in their order.
const (
	AtConnect  Stage = iota
	AtGreeting       // before any command
	AtHello          // EHLO or HELO
	AtTLS            // STARTTLS and the handshake
	AtLogin          // AUTH
	AtMail           // RSET and MAIL
	AtRcpt           // RCPT
	AtData           // DATA, and the data up to its end
	AtEnd            // the reply to the whole message
	numStages
)

var stageNames = [numStages]string{"connect", "greeting", "EHLO", "STARTTLS", "AUTH", "MAIL", "RCPT", "DATA", "end of data"}

// String returns a command or a short phrase.
func (s Stage) String() string {
	if s >= numStages {
		return fmt.Sprintf("stage %d", uint8(s))
	}
	return stageNames[s]
}

// A Reply is what a server said, and when. With Code 0 it said nothing.
type Reply struct {
	Code     int      // 200 to 599
	Enhanced string   // like 4.5.3 (RFC 2034); "" if there was none that fits Code
	Lines    []string // without their codes, printable, at most 100 of at most 512 octets
	Stage    Stage
	Host     string // Server.Name
	Addr     netip.AddrPort
}

// String returns code and text on one line, cut to what a log bears.
func (r Reply) String() string {
	text := strings.Join(r.Lines, " ")
	if len(text) > 300 {
		text = strings.ToValidUTF8(text[:300], "") + "…"
	}
	return fmt.Sprintf("%d %s", r.Code, text)
}

// fullEnvelope reports whether a recipient was refused because the transaction has
// enough of them (RFC 5321 section 4.5.3.1.10, where 552 counts as 452).
func (r Reply) fullEnvelope() bool {
	if r.Stage != AtRcpt || r.Code == 421 || r.Code/100 != 4 && r.Code != 552 {
		return false
	}
	text := strings.ToLower(strings.Join(r.Lines, " "))
	return strings.HasSuffix(r.Enhanced, ".5.3") || strings.Contains(text, "too many recipients")
}

// Errors for errors.Is, beside those of covey.Kind.
var (
	// ErrHandshake: the server has STARTTLS, and no encrypted connection came of it. With
	// Verified the cause may be its certificate: errors.As finds what crypto/x509 says.
	ErrHandshake = errors.New("TLS handshake failed")
	// ErrNoTLS: the server does not offer STARTTLS, or refused it, and Verified wants it.
	ErrNoTLS = errors.New("the server gives no encryption, which is required here")
	// ErrNoUTF8: the message or the address cannot go to this server, ever.
	ErrNoUTF8 = covey.Errorf(covey.Invalid, "the server does not offer SMTPUTF8, which this mail needs")

	// The causes of ErrNoUTF8. Bounces choose their advice by these texts.
	errUTF8Header    = fmt.Errorf("%w for non-ASCII characters in its header", ErrNoUTF8)
	errUTF8Sender    = fmt.Errorf("%w for the sender's address", ErrNoUTF8)
	errUTF8Recipient = fmt.Errorf("%w for the recipient's address", ErrNoUTF8)
)

// An Error says what ended a connection, a transaction or the hope of a recipient.
//
// Its Kind is covey.Unknown in one case: the message was sent to its last dot, and the
// reply did not come. The server may have it, and whoever sends it again may make a second
// copy. Else nothing was taken: covey.Denied is a reply of 5xx, covey.Unavailable one of
// 4xx or a failure of the network, covey.Invalid what cannot be sent at all. An error of
// Message.Data keeps its Kind.
type Error struct {
	// Reply is the server's. If Code is 0 it said nothing that could be read, but Stage,
	// Host and Addr are there.
	Reply Reply
	Err   error // the cause, with its Kind; not nil
}

// Error implements error.
func (e *Error) Error() string {
	s := fmt.Sprintf("%s [%s]: %s", e.Reply.Host, e.Reply.Addr, e.Reply.Stage)
	if e.Reply.Code != 0 {
		s += fmt.Sprintf(": %q", e.Reply.String())
	}
	if _, plain := e.Err.(covey.Kind); !plain {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Bounds of a reply. The longest ones seen are of twenty lines.
const (
	maxReply     = 64 << 10
	maxLines     = 100
	maxLineBytes = 512 // RFC 5321 section 4.5.3.1.5
)

var (
	errLongReply = errors.New("reply without end")
	errNoReply   = errors.New("not an SMTP reply")
	errStep      = errors.New("reply out of place")
)

// readReply reads one reply of any number of lines. Only what its bounds allow is kept.
func readReply(in *bufio.Reader) (Reply, error) {
	var r Reply
	for room := maxReply; ; {
		line, n, err := readLine(in, room)
		if err != nil {
			return Reply{}, err
		}
		room -= n
		code, last, text, ok := parseLine(line)
		if !ok {
			return Reply{}, fmt.Errorf("%w: %q", errNoReply, line[:min(len(line), 80)])
		}
		r.Code = code
		if len(r.Lines) < maxLines {
			r.Lines = append(r.Lines, text)
		}
		if r.Enhanced == "" {
			r.Enhanced = enhancedCode(text)
		}
		if last {
			if r.Enhanced != "" && int(r.Enhanced[0]-'0') != code/100 {
				r.Enhanced = ""
			}
			return r, nil
		}
	}
}

// readLine reads to the next LF and returns the start of the line, without its end, and
// how long it was.
func readLine(in *bufio.Reader, room int) (line []byte, n int, err error) {
	for {
		part, err := in.ReadSlice('\n')
		n += len(part)
		line = append(line, part[:min(len(part), maxLineBytes-len(line))]...)
		switch {
		case n > room:
			return nil, n, errLongReply
		case err == nil:
			if n <= maxLineBytes {
				line = line[:n-1]
			}
			if len(line) > 0 && line[len(line)-1] == '\r' {
				line = line[:len(line)-1]
			}
			return line, n, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, n, err
		}
	}
}

// parseLine splits a line into its code and its text; last is false before a hyphen.
func parseLine(b []byte) (code int, last bool, text string, ok bool) {
	if len(b) < 3 || b[0] < '2' || b[0] > '5' || b[1] < '0' || b[1] > '9' || b[2] < '0' || b[2] > '9' {
		return 0, false, "", false
	}
	code = int(b[0]-'0')*100 + int(b[1]-'0')*10 + int(b[2]-'0')
	if len(b) == 3 {
		return code, true, "", true
	}
	if b[3] != ' ' && b[3] != '-' {
		return 0, false, "", false
	}
	return code, b[3] == ' ', printable(b[4:]), true
}

// printable makes foreign text fit for logs and reports. It is never longer than b.
func printable(b []byte) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == utf8.RuneError:
			return '?'
		case !unicode.IsPrint(r):
			return ' '
		}
		return r
	}, string(b))
}

// enhancedCode returns the status that text begins with, "" if there is none (RFC 3463
// section 2).
func enhancedCode(text string) string {
	word, _, _ := strings.Cut(text, " ")
	parts := strings.Split(word[:min(len(word), 10)], ".")
	if len(parts) != 3 || len(parts[0]) != 1 || !strings.Contains("245", parts[0]) {
		return ""
	}
	for _, p := range parts[1:] {
		if p == "" || len(p) > 3 || strings.Trim(p, "0123456789") != "" {
			return ""
		}
	}
	return strings.Join(parts, ".")
}
