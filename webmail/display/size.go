package display

import (
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// TextSize returns an upper estimate of the bytes of text that are held in memory to show or quote
// a message, or a message attached to it. It needs no more than the structure.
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
