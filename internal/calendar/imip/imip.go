// Package imip finds the scheduling message in a mail (RFC 6047), and encodes the record with which a
// delivery asks for it to be applied to a calendar. It does not parse calendars.
package imip

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// Find returns the first part with a request, cancellation or reply, or nil. It skips attached messages
// and files without a method parameter, which someone has merely passed on (RFC 6047 section 2.4).
func Find(p *message.Part) *message.Part {
	if p.Media == "text/calendar" {
		switch strings.ToUpper(p.Param("method")) {
		case "REQUEST", "CANCEL", "REPLY":
			return p
		}
	}
	for _, child := range p.Parts {
		if found := Find(child); found != nil {
			return found
		}
	}
	return nil
}

// IsBody reports whether a part is the mail's body or one of its alternatives, rather than an attachment.
// A part with neither a name nor a disposition counts too, because clients add those to what they forward.
func IsBody(root, part *message.Part) bool {
	if root.Media == "multipart/alternative" {
		return slices.Contains(root.Parts, part)
	}
	plain := part.Param("name") == "" && (part.Rare == nil || part.Rare.Disposition == "")
	if plain && slices.Contains(root.Parts, part) {
		return true
	}
	return root == part || len(root.Parts) > 0 && IsBody(root.Parts[0], part)
}

// Read returns the content of a part as UTF-8, or TooBig if that exceeds the limit.
func Read(mail io.ReaderAt, p *message.Part, limit int64) ([]byte, error) {
	var r io.Reader = io.NewSectionReader(mail, p.BodyOffset(), p.BodySize)
	if decoded, known := message.NewTransferReader(r, p.Encoding); known {
		r = decoded
	}
	// A line may be folded inside a UTF-8 sequence, which a decoder would replace.
	if charset := p.Param("charset"); charset != "" && !strings.EqualFold(charset, "utf-8") {
		r = p.UTF8Text(r)
	}
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, covey.Errorf(covey.TooBig, "the calendar part has more than %d bytes", limit)
	}
	return data, nil
}

// KeyPrefix starts the key of a storage.ReplyRecord whose value is a Marker.
const KeyPrefix = "meeting from "

// Key returns the key for a delivery's Marker. Keys sort by time.
func Key(at time.Time, id covey.DeliveryID) string {
	return fmt.Sprintf("%s%016x %s", KeyPrefix, at.UnixNano(), id)
}

// markerKind is the first byte of a Marker. Package filter uses lower values for its records.
const markerKind = 6

// MaxInline limits Marker.Calendar, so that a Marker fits in a record.
const MaxInline = 15 << 10

// A Marker stands for a delivered scheduling message from a verified sender.
type Marker struct {
	From      covey.Address
	Submitter covey.AccountID // who logged in to send it; if 0, the domain of From was authenticated

	// Calendar is a copy of the part, because a POP3 client may delete the message at once. If it is
	// empty, the part is read from the message, whose body ID is the record's version.
	Calendar []byte
}

// Encode returns the record's value.
func (m Marker) Encode() []byte {
	b := wire.AppendBytes([]byte{markerKind}, m.From.Local)
	b = wire.AppendBytes(b, m.From.Domain)
	b = wire.AppendUint(b, uint64(m.Submitter))
	return wire.AppendBytes(b, m.Calendar)
}

// Decode reverses Encode. The result points into b.
func Decode(b []byte) (Marker, error) {
	r := wire.NewReader(b)
	if r.Byte() != markerKind {
		r.Fail("not the record of a scheduling message")
	}
	m := Marker{From: covey.Address{Local: r.String(), Domain: r.String()}}
	m.Submitter = covey.AccountID(r.Uint())
	m.Calendar = r.Bytes()
	return m, r.End()
}
