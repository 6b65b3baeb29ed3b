package rules

import (
	"bytes"
	"net/mail"
	"strings"
	"time"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/rawheader"
)

// maxReferences limits the message IDs copied from References.
const maxReferences = 20

// A Reply holds the per-message values of a vacation reply.
type Reply struct {
	From covey.Address // the address that the original was sent to
	Name string        // display name; may be empty
	ID   string        // the Message-ID, without angle brackets
	Date time.Time
}

// Compose returns the vacation reply to a message, with CRLF line endings. The output is
// deterministic. The reply is addressed to the envelope sender (RFC 3834 section 4), and should be
// sent with the null sender so that it cannot bounce.
func (v *Vacation) Compose(l *Letter, r Reply) []byte {
	subject := v.Subject
	if subject == "" { // RFC 3834 section 3.1.5
		subject = "Auto: " + l.Summary.Header.SubjectText()
	}
	var b bytes.Buffer
	w := compose.NewWriter(&b)
	author := mail.Address{Name: oneLine(r.Name, MaxText), Address: oneLine(r.From.String(), rawheader.MaxID)}
	w.Field("From", author.String())                                    // RFC 3834 section 3.1.1
	w.Field("To", "<"+oneLine(l.Sender.String(), rawheader.MaxID)+">")  // RFC 3834 section 3.1.3
	w.Field("Date", r.Date.Format(time.RFC1123Z))                       // RFC 3834 section 3.1.4
	w.Field("Subject", compose.EncodeText(oneLine(subject, 2*MaxText))) // RFC 3834 section 3.1.5
	w.Field("Message-ID", "<"+r.ID+">")
	if id := strings.TrimSpace(l.Summary.Header.MessageID); rawheader.IsMessageID(id) { // RFC 3834 section 3.1.6
		w.Field("In-Reply-To", id)
		w.Field("References", strings.Join(append(l.references(), id), " "))
	}
	w.Field("Auto-Submitted", "auto-replied") // RFC 3834 section 3.1.7
	w.Field("MIME-Version", "1.0")
	text := strings.ReplaceAll(strings.ReplaceAll(v.Text, "\r\n", "\n"), "\r", "\n")
	w.QuotedPrintable("text/plain; charset=utf-8", strings.ReplaceAll(strings.TrimRight(text, "\n")+"\n", "\n", "\r\n"))
	_ = w.Flush() // writing to memory cannot fail
	return b.Bytes()
}

// references returns the valid message IDs in the References field.
func (l *Letter) references() (ids []string) {
	for id := range strings.FieldsSeq(rawheader.Get(l.Raw, "References")) {
		if rawheader.IsMessageID(id) {
			ids = append(ids, id)
		}
	}
	if len(ids) > maxReferences { // keep the first, which identifies the thread
		ids = append(ids[:1], ids[len(ids)-maxReferences+1:]...)
	}
	return ids
}

// oneLine truncates untrusted text to limit bytes and replaces control characters.
func oneLine(s string, limit int) string {
	if len(s) > limit {
		s = s[:limit]
	}
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "")))
}
