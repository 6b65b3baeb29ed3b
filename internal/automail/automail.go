// Package automail composes the plain-text notices that Covey mails to its users.
package automail

import (
	"bytes"
	"mime"
	"net/mail"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/i18n"
)

// Display names of senders.
const (
	System        = i18n.Text("sender of a notice::Mail Delivery System")
	Administrator = i18n.Text("sender of a notice::Mail administrator")
)

// A Message is a notice.
type Message struct {
	Language *i18n.Language
	FromName i18n.Text
	From     string // an address
	To       covey.Address
	Date     time.Time
	ID       string // the Message-ID, with its angle brackets
	Subject  string // translated, on one line
	Body     string // translated, with LF between the lines
}

// Bytes returns the header and the body.
func (m Message) Bytes() []byte {
	var b bytes.Buffer
	w := compose.NewWriter(&b)
	w.Field("From", m.from())
	w.Field("To", "<"+m.To.String()+">")
	w.Field("Date", m.Date.Format(time.RFC1123Z))
	w.Field("Subject", compose.EncodeText(m.Subject))
	w.Field("Message-ID", m.ID)
	w.Field("Auto-Submitted", "auto-generated") // RFC 3834 section 5
	w.Field("MIME-Version", "1.0")
	w.Field("Content-Language", m.Language.Tag()) // RFC 3282 section 2
	w.Text("text/plain", strings.ReplaceAll(m.Body+"\n", "\n", "\r\n"))
	_ = w.Flush() // writing to memory cannot fail
	return b.Bytes()
}

func (m Message) from() string {
	from := mail.Address{Name: m.Language.T(m.FromName), Address: m.From}
	if m.Language == nil { // users' filters may match the English name without quotes
		return from.Name + " <" + from.Address + ">"
	}
	if !charset.IsASCII(from.Name) { // Q would need two encoded words, between which some clients show a space
		return mime.BEncoding.Encode("utf-8", from.Name) + " <" + from.Address + ">"
	}
	return from.String()
}
