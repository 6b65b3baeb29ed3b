// Package journalreport writes reports in the envelope journal format of Microsoft Exchange: a multipart
// message with the envelope as text, followed by the unchanged original. It never holds the original in
// memory.
//
// A report's Message-ID contains a MAC of its body. The cluster thus recognizes a report that comes back,
// and copying the header of a report to another message achieves nothing.
package journalreport

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"mime"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

const (
	idPrefix = "covey-journal."
	maxField = 900 // bytes of the original's subject or Message-ID that are repeated
	eightBit = message.EightBitHeader | message.EightBitBody
)

// A Key authenticates the reports of a cluster.
type Key [sha256.Size]byte

// NewKey derives a Key from a secret that also has other uses.
func NewKey(secret string) Key { return sha256.Sum256([]byte(idPrefix + secret)) }

// mac returns the MAC of r's content. It skips spaces and line ends, which may change in transit.
func (k Key) mac(r io.Reader) (string, error) {
	h := hmac.New(sha256.New, k[:])
	buf := make([]byte, 16<<10)
	for {
		n, err := r.Read(buf)
		kept := buf[:0]
		for _, c := range buf[:n] {
			if c != ' ' && c != '\r' && c != '\n' {
				kept = append(kept, c)
			}
		}
		h.Write(kept)
		if err == io.EOF {
			return hex.EncodeToString(h.Sum(nil)[:16]), nil
		}
		if err != nil {
			return "", err
		}
	}
}

// IsReport reports whether a message was built with this key.
func (k Key) IsReport(stored io.ReaderAt, summary *message.Summary) (bool, error) {
	_, id, ok := strings.Cut(summary.Header.MessageID, idPrefix)
	if !ok {
		return false, nil
	}
	claimed, _, _ := strings.Cut(id, "@")
	mac, err := k.mac(io.NewSectionReader(stored, summary.HeaderSize(), summary.Size-summary.HeaderSize()))
	return err == nil && hmac.Equal([]byte(mac), []byte(claimed)), err
}

// Build returns the report for the journal entry that is m's first recipient. The result is the same every
// time. Its summary has only the header, size and flags.
func (k Key) Build(m *storage.OutgoingMessage, stored io.ReaderAt, original *message.Summary) (io.ReaderAt, *message.Summary, error) {
	entry := &m.Recipients[0]
	j := entry.Forward.Journal
	boundary, err := k.mac(strings.NewReader(m.ID.String() + "/" + j.Domain)) // the sender cannot predict it
	if err != nil {
		return nil, nil, err
	}
	subject := textclean.Line(original.Header.SubjectText(), maxField)
	text := envelope(j, subject, original)
	flags := original.Flags & (message.BareCR | message.BareLF)
	encoding := ""
	if original.Flags&eightBit != 0 || strings.ContainsFunc(text, func(c rune) bool { return c > 127 }) {
		flags |= message.EightBitBody
		encoding = "Content-Transfer-Encoding: 8bit\r\n"
	}
	// Piler reads the envelope like header fields, so it must not be encoded.
	before := "--" + boundary + "\r\nContent-Type: text/plain; charset=utf-8\r\n" + encoding + "\r\n" + text +
		"\r\n--" + boundary + "\r\nContent-Type: message/rfc822\r\n" + encoding + "\r\n"
	body := join(strings.NewReader(before), io.NewSectionReader(stored, 0, original.Size), strings.NewReader("\r\n--"+boundary+"--\r\n"))
	mac, err := k.mac(body)
	if err != nil {
		return nil, nil, err
	}
	header := "From: <postmaster@" + j.Domain + ">\r\n" +
		"To: <" + entry.Address + ">\r\n" +
		"Subject: " + strings.ReplaceAll(mime.BEncoding.Encode("utf-8", subject), "?= =?", "?=\r\n =?") + "\r\n" +
		"Date: " + m.Time.UTC().Format(time.RFC1123Z) + "\r\n" +
		"Message-ID: <" + idPrefix + mac + "@" + j.Domain + ">\r\n" +
		"Auto-Submitted: auto-generated\r\n" +
		"MIME-Version: 1.0\r\n" +
		"Content-Type: multipart/mixed; boundary=\"" + boundary + "\"\r\n" + encoding +
		"X-MS-Journal-Report:\r\n\r\n" // Piler forgets the recipients and the Message-ID that precede it
	summary, err := message.Parse(strings.NewReader(header))
	if err != nil {
		return nil, nil, err
	}
	summary.Size += body.Size()
	summary.Flags |= flags
	return join(strings.NewReader(header), body), summary, nil
}

// envelope returns the text part of a report.
func envelope(j *storage.Journal, subject string, original *message.Summary) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Sender: %s\r\n", cmp.Or(j.Sender, "<>"))
	fmt.Fprintf(&b, "Subject: %s\r\n", subject)
	fmt.Fprintf(&b, "Message-Id: <%s>\r\n", strings.Trim(textclean.Line(original.Header.MessageID, maxField), "<>"))
	var omitted uint32
	for _, to := range j.Recipients {
		fmt.Fprintf(&b, "Recipient: %s\r\n", to.Address)
		for _, member := range to.Members {
			fmt.Fprintf(&b, "Recipient: %s, Expanded: %s\r\n", member, to.Address)
		}
		omitted += to.Omitted
	}
	for _, to := range j.Forwards {
		fmt.Fprintf(&b, "Recipient: %s, Forwarded: %s\r\n", to.Address, to.Via)
	}
	if omitted > 0 {
		fmt.Fprintf(&b, "Members-Omitted: %d\r\n", omitted)
	}
	return b.String()
}
