package webmail

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// An origin is what a reader should know about a message's source when its From field does not tell
// the whole story.
type origin struct {
	Forged   bool     // it uses a local address, but came in without authentication
	ResentBy []person // the latest Resent-From (RFC 5322 section 3.6.6)
	SentBy   []person // Sender, if that is not the author
	ReplyTo  []person // the addresses of Reply-To outside of the author's domain
	More     int      // further such addresses
}

// forgedMark begins the result that package smtpd writes above its Received field when an
// unauthenticated sender uses a local address.
const forgedMark = "auth=none (sent without log"

// originOf reads the origin from a message's envelope and header.
func originOf(e *message.Envelope, header []byte) origin {
	var o origin
	received, resent := false, false
	for name, whole := range headerFields(header) {
		switch {
		case strings.EqualFold(name, "Received"):
			received = true
		case strings.EqualFold(name, "Authentication-Results") && !received: // lower ones are from other deliveries
			o.Forged = o.Forged || strings.Contains(whole, forgedMark)
		case strings.EqualFold(name, "Resent-From") && !resent:
			resent = true
			_, value, _ := strings.Cut(whole, ":")
			if sum, err := message.Parse(strings.NewReader("From:" + value)); err == nil {
				o.ResentBy = people(sum.Header.From[:min(len(sum.Header.From), maxInlineNames)])
			}
		}
	}
	var author message.Address
	if len(e.From) > 0 {
		author = e.From[0]
	}
	isAuthor := func(a message.Address) bool {
		return strings.EqualFold(a.Mailbox, author.Mailbox) && strings.EqualFold(a.Host, author.Host)
	}
	if len(e.Sender) > 0 && !isAuthor(e.Sender[0]) {
		o.SentBy = people(e.Sender[:1])
	}
	replyTo := slices.DeleteFunc(slices.Clone(e.ReplyTo), func(a message.Address) bool {
		return a.Host == "" || isAuthor(a) || !o.Forged && strings.EqualFold(a.Host, author.Host)
	})
	o.ReplyTo, o.More = people(replyTo[:min(len(replyTo), maxInlineNames)]), max(0, len(replyTo)-maxInlineNames)
	return o
}
