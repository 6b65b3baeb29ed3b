// Package drop implements the drop directory, where the sendmail command leaves messages for the
// node. The command needs no privileges, and the node does not have to be running.
//
// # Permissions
//
// The directory belongs to the node's user and group, and has mode 3733. Anyone can create a file,
// but only the node can list them. The sticky bit lets only a file's owner and the node rename or
// delete it. The setgid bit gives each file the node's group, so mode 0640 lets the node read it.
// Names are random, so other members of that group cannot find a file either.
//
// Any user can bypass the command, and can change a file of their own at any time. The only
// trustworthy fact about a file is its owner.
//
// # Files
//
//	settings  the node's Settings, in JSON
//	ID.tmp    a file that is being written, or whose writer was killed
//	ID.msg    a complete message
//
// An ID is the time in nanoseconds as 16 hexadecimal digits, a hyphen and 26 random characters.
// A message file has three parts:
//
//	"covey-drop 1" LF
//	the Envelope in JSON, at most MaxEnvelopeBytes, LF
//	the message, up to the end of the file
//
// The command writes the message with CRLF line ends, with From, Date and Message-ID fields, and
// without Bcc. It leaves addresses as they were given, so they may be invalid or have no domain.
package drop

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	magic   = "covey-drop "
	version = "1"

	// MaxEnvelopeBytes limits an encoded envelope.
	MaxEnvelopeBytes = 256 << 10
	// MaxRecipients limits the recipients of one message.
	MaxRecipients = 1000

	maxAddressBytes    = 500 // RFC 3461 section 5.4, for ORCPT
	maxEnvelopeIDBytes = 100 // RFC 3461 section 4.4
)

var (
	// ErrInvalid means that a file or envelope can never be delivered.
	ErrInvalid = errors.New("invalid submission")
	// ErrVersion means that a newer command wrote the file, which should be kept for a newer node.
	ErrVersion = errors.New("unknown version of the drop file format")
	// ErrTooLarge means that a message exceeds the size limit.
	ErrTooLarge = errors.New("message is too large")
)

// NullSender is the Sender of a message that must not bounce.
const NullSender = "<>"

// An Envelope holds the sender, recipients and DSN options (RFC 3461) of a message.
type Envelope struct {
	Sender     string      `json:"sender,omitempty"` // "": not specified
	Recipients []Recipient `json:"recipients"`
	Return     string      `json:"return,omitempty"`      // "FULL", "HDRS" or ""
	EnvelopeID string      `json:"envelope_id,omitempty"` // printable ASCII, not xtext
}

// A Recipient is an address without angle brackets, or a bare name such as "root".
type Recipient struct {
	Address  string `json:"address"`
	Notify   Notify `json:"notify,omitempty"`
	Original string `json:"original,omitempty"` // decoded ORCPT, as in "rfc822;user@example.org"
}

// Notify is the set of events to report to the sender. Zero selects the default.
type Notify uint8

// The values are stored, and equal those of storage.Notify.
const (
	NotifyNever Notify = 1 << iota // excludes the others
	NotifySuccess
	NotifyFailure
	NotifyDelay
)

// Validate returns an ErrInvalid if e is outside the format's limits. It does not parse addresses,
// because a bad recipient must bounce without affecting the others.
func (e Envelope) Validate() error {
	unprintable := func(r rune) bool { return r < ' ' || r > '~' }
	switch {
	case len(e.Recipients) == 0:
		return fmt.Errorf("%w: no recipients", ErrInvalid)
	case len(e.Recipients) > MaxRecipients:
		return fmt.Errorf("%w: more than %d recipients", ErrInvalid, MaxRecipients)
	case !isText(e.Sender):
		return fmt.Errorf("%w: malformed sender %.80q", ErrInvalid, e.Sender)
	case e.Return != "" && e.Return != "FULL" && e.Return != "HDRS":
		return fmt.Errorf("%w: the part to return must be FULL or HDRS", ErrInvalid)
	case len(e.EnvelopeID) > maxEnvelopeIDBytes || strings.ContainsFunc(e.EnvelopeID, unprintable):
		return fmt.Errorf("%w: the envelope ID must be at most %d printable ASCII characters", ErrInvalid, maxEnvelopeIDBytes)
	}
	for _, r := range e.Recipients {
		if r.Address == "" || !isText(r.Address) || !isText(r.Original) {
			return fmt.Errorf("%w: malformed recipient %.80q", ErrInvalid, r.Address)
		}
		if r.Notify != NotifyNever && r.Notify&^(NotifySuccess|NotifyFailure|NotifyDelay) != 0 {
			return fmt.Errorf("%w: malformed notification options for %.80q", ErrInvalid, r.Address)
		}
	}
	return nil
}

func isText(s string) bool {
	return len(s) <= maxAddressBytes && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// encode returns the part of a file that precedes the message.
func (e Envelope) encode() ([]byte, error) {
	if err := e.Validate(); err != nil {
		return nil, err
	}
	line, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	if len(line) > MaxEnvelopeBytes {
		return nil, fmt.Errorf("%w: the envelope exceeds %d bytes", ErrInvalid, MaxEnvelopeBytes)
	}
	return fmt.Appendf(nil, "%s%s\n%s\n", magic, version, line), nil
}

// Parse reads and validates the envelope of a message file, and returns the offset of the message.
// It may read beyond that offset. The error is an ErrInvalid, ErrVersion or an error from r.
func Parse(r io.Reader) (e Envelope, offset int64, err error) {
	lines := bufio.NewReader(io.LimitReader(r, int64(len(magic+version)+MaxEnvelopeBytes+2)))
	first, err := readLine(lines)
	if err != nil {
		return Envelope{}, 0, err
	}
	if !strings.HasPrefix(first, magic) {
		return Envelope{}, 0, fmt.Errorf("%w: not a drop file", ErrInvalid)
	}
	if first != magic+version+"\n" {
		return Envelope{}, 0, ErrVersion
	}
	second, err := readLine(lines)
	if err != nil {
		return Envelope{}, 0, err
	}
	if err := json.Unmarshal([]byte(second), &e); err != nil {
		return Envelope{}, 0, fmt.Errorf("%w: envelope: %.200s", ErrInvalid, err)
	}
	if err := e.Validate(); err != nil {
		return Envelope{}, 0, err
	}
	return e, int64(len(first) + len(second)), nil
}

func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	if errors.Is(err, io.EOF) {
		return "", fmt.Errorf("%w: the envelope is truncated or too long", ErrInvalid)
	}
	return line, err
}
