package submission

import (
	"io"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/webmail/display"
)

// A File is an attachment or an inline image.
type File = compose.File

// maxTextPart limits each text part of a draft, in bytes before transfer encoding. Opening a draft
// reads at most this many bytes of each part.
const maxTextPart = 2 * MaxText

var errTextTooLong = userError(covey.TooBig, "This message is too long. The text can be at most %d MB, including line breaks and quote markers.", maxTextPart>>20)

// ErrTooManyFiles is returned for a draft with more than MaxFiles attachments.
var ErrTooManyFiles = userError(covey.TooBig, "A message can have at most %d attachments.", MaxFiles)

// A composition is everything needed to write a draft as a MIME message. Equal compositions produce
// equal bytes, which lets the recipients' shards recognize a retry as a duplicate.
type composition struct {
	Fields
	messageID     string
	date          time.Time
	images        []File
	files         func(yield func(File) error) error // nil if there are no attachments
	calendarReply func(date time.Time) string        // see Draft.CalendarReply
}

// filesBoundary returns the boundary that separates the attachments of a draft.
func filesBoundary(id string) string { return "=_" + id }

func (c *composition) writeTo(dst io.Writer) error {
	text := compose.Flow(c.Text, maxTextPart)
	if len(text) > maxTextPart {
		return errTextTooLong
	}
	w := compose.NewWriter(dst)
	c.writeHeader(w)
	boundary := filesBoundary(c.ID)
	if c.files != nil {
		if c.forwardsAsAttachment() { // RFC 2045 section 6.4
			w.Field("Content-Transfer-Encoding", "8bit")
		}
		w.Multipart("multipart/mixed", boundary)
	}
	if err := c.writeBody(w, text); err != nil {
		return err
	}
	if c.files != nil {
		count := 0
		err := c.files(func(f File) error {
			if count++; count > MaxFiles {
				return ErrTooManyFiles
			}
			w.NextPart(boundary)
			return w.File(f)
		})
		if err != nil {
			return err
		}
		w.EndMultipart(boundary)
	}
	return w.Flush()
}

// writeHeader writes all header fields except Content-*. Invalid addresses are left out of the
// address fields, but are kept in the Covey-Draft header field.
func (c *composition) writeHeader(w compose.Writer) {
	optional := func(name, value string) {
		if value != "" {
			w.Field(name, value)
		}
	}
	optional("From", headerAddresses(c.From))
	optional("To", headerAddresses(c.To))
	optional("Cc", headerAddresses(c.Cc))
	optional("Bcc", headerAddresses(c.Bcc))
	optional("Subject", compose.EncodeText(c.Subject))
	w.Field("Date", c.date.Format(time.RFC1123Z))
	w.Field("Message-ID", c.messageID)
	optional("In-Reply-To", c.InReplyTo)
	optional("References", c.References)
	w.WriteString(c.draftHeader())
	w.Field("MIME-Version", "1.0")
}

// headerAddresses returns the valid addresses in text, encoded for a header.
func headerAddresses(text string) string {
	var list []string
	for _, item := range addrlist.Split(text) {
		entries, _ := addrlist.Parse(item) // nil if invalid
		for _, e := range entries {
			encoded, _ := headerAddress(e)
			list = append(list, encoded)
		}
	}
	return strings.Join(list, ", ")
}

// headerAddress encodes an address for a header, and reports whether it requires SMTPUTF8.
func headerAddress(e addrlist.Entry) (text string, utf8 bool) {
	addr := e.Address
	utf8 = !charset.IsASCII(addr.Local)
	if name, err := mx.ASCII(addr.Domain); err == nil && !utf8 && !strings.HasPrefix(addr.Domain, "[") {
		addr.Domain = name
	}
	utf8 = utf8 || !charset.IsASCII(addr.Domain)
	switch {
	case e.Name != "":
		return compose.Phrase(e.Name) + " <" + addr.String() + ">", utf8
	case utf8:
		return "<" + addr.String() + ">", true
	}
	return addr.String(), false
}

// writeBody writes the plain text and, if there is one, its alternative: a calendar reply, or HTML
// with inline images.
func (c *composition) writeBody(w compose.Writer, flowed string) error {
	const plain = "text/plain; format=flowed"
	if c.HTML == "" && c.calendarReply == nil {
		w.Text(plain, flowed)
		return nil
	}
	alternative, related := "=a"+c.ID, "=r"+c.ID
	w.Multipart("multipart/alternative", alternative)
	defer w.EndMultipart(alternative)
	w.Text(plain, flowed)
	w.NextPart(alternative)
	if c.calendarReply != nil {
		w.Text("text/calendar; method=REPLY", c.calendarReply(c.date)) // RFC 6047 section 2.4
		return nil
	}
	if len(c.images) > 0 {
		w.Multipart(`multipart/related; type="text/html"`, related) // RFC 2387
		defer w.EndMultipart(related)
	}
	linked := display.LinkRich(c.HTML, MaxHTML)
	w.Text("text/html", strings.NewReplacer("<blockquote>", quoteTag, "\n", "\r\n").Replace(linked+"\n"))
	for _, image := range c.images {
		w.NextPart(related)
		if err := w.File(image); err != nil {
			return err
		}
	}
	return nil
}

// quoteTag starts a quote that mail clients can collapse, with a bar in the left margin.
const quoteTag = `<blockquote type="cite" style="margin:0 0 0 8px;padding-left:12px;border-left:2px solid #ccc">`
