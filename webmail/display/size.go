package display

import (
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// TextSize returns an upper estimate of the bytes of text that are held in memory to show or quote
// a message, or a message attached to it. It uses only the MIME structure.
func TextSize(p *message.Part) int64 {
	var n int64
	switch {
	case p.Message != nil:
		n = TextSize(p.Message.Root)
	case isCalendar(p):
		n = 3 * p.BodySize // parsed into maps
	case strings.HasPrefix(p.Media, "text/") && disposition(p) != "attachment":
		n = p.BodySize
	}
	for _, child := range p.Parts {
		n += TextSize(child)
	}
	return min(n, maxBody)
}

// Sizes returns the maximum bytes of text that Frame and Inline read, and the size of the images in
// the body.
func (s *Shown) Sizes() (text, images int64) {
	for _, l := range s.Body {
		if isImageType(l.Part.Media) {
			images += l.size()
		} else {
			text += l.size()
		}
	}
	return min(text, maxBody), min(images, maxImageBytes)
}
