// Package unwrap unpacks the MIME parts that hide a message's content: opaque S/MIME signatures, Outlook's
// winmail.dat, and attached messages in base64. It forwards to internal/message/unwrap, which searches
// use too, and which describes the formats and limits.
package unwrap

import (
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/message/unwrap"
)

// Size returns the total size of the containers in a part, which is how many bytes All must read.
func Size(p *message.Part) (n int64) { return unwrap.Size(p) }

// All opens the containers in a message. It fails only if reading src fails.
func All(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	return unwrap.All(sum, src)
}

// ForDisplay is like All, but first restores in sum the media types and file names that it omitted.
func ForDisplay(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	return unwrap.ForDisplay(sum, src)
}

// Signed removes only an opaque signature around the whole message.
func Signed(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	return unwrap.Signed(sum, src)
}

// IsMeeting reports whether a part in the result of All is a winmail.dat about a meeting.
func IsMeeting(p *message.Part) bool { return unwrap.IsMeeting(p) }

// HidesText reports whether a part in the result of All is a winmail.dat that holds the only text of
// its message, as RTF.
func HidesText(p *message.Part) bool { return unwrap.HidesText(p) }
