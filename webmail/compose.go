package webmail

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/addrlist"
)

// A composition is a message as it is written into a draft. The same letter with the same date
// and files always gives the same octets, by which a second sending is recognised.
type composition struct {
	draft
	messageID string
	date      time.Time
	images    []filePart                             // in the text
	files     func(yield func(filePart) error) error // nil: there are none
	reply     func(at time.Time) string              // see composeForm
}

// A filePart is a file to attach, or a picture in the text.
type filePart struct {
	name, media string
	id          string // by which the text names a picture; empty: it is attached
	content     io.Reader
	encoding    string // 7bit or 8bit for a message that is written as it is, see embedding; empty: base64
}

// filesBoundary returns the boundary between the files of a letter.
func filesBoundary(id string) string { return "=_" + id }

// writeTo writes the message. Its errors are those of dst and of the files, and errLongText.
func (c *composition) writeTo(dst io.Writer) error {
	text, err := flowChecked(c.Text)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(dst, 32<<10) // keeps the first error for Flush
	var header strings.Builder
	c.header(&header)
	w.WriteString(header.String())
	boundary := filesBoundary(c.ID)
	if c.files != nil {
		if c.forwardsAsAttachment() { // RFC 2045 section 6.4
			w.WriteString("Content-Transfer-Encoding: 8bit\r\n")
		}
		w.WriteString("Content-Type: multipart/mixed; boundary=\"" + boundary + "\"\r\n\r\n--" + boundary + "\r\n")
	}
	related := "=r" + c.ID
	end := c.text(w, text, related)
	for _, p := range c.images {
		if err := p.writeTo(w, related); err != nil {
			return err
		}
	}
	w.WriteString(end)
	if c.files != nil {
		count := 0
		err := c.files(func(e filePart) error {
			if count++; count > maxFiles {
				return errTooManyFiles
			}
			return e.writeTo(w, boundary)
		})
		if err != nil {
			return err
		}
		w.WriteString("\r\n--" + boundary + "--\r\n")
	}
	return w.Flush()
}

// header writes the fields. Addresses that are none are left out: draftField has them.
func (c *composition) header(b *strings.Builder) {
	for _, f := range []struct{ name, text string }{{"From", c.From}, {"To", c.To}, {"Cc", c.Cc}, {"Bcc", c.Bcc}} {
		if list := headerAddresses(f.text); len(list) > 0 {
			foldHeader(b, f.name, strings.Join(list, ", "))
		}
	}
	if c.Subject != "" {
		foldHeader(b, "Subject", encodeWord(c.Subject))
	}
	foldHeader(b, "Date", c.date.Format(time.RFC1123Z))
	foldHeader(b, "Message-ID", c.messageID)
	if c.InReplyTo != "" {
		foldHeader(b, "In-Reply-To", c.InReplyTo)
	}
	if c.References != "" {
		foldHeader(b, "References", c.References)
	}
	b.WriteString(c.draftHeader())
	b.WriteString("MIME-Version: 1.0\r\n")
}

func headerAddresses(text string) (list []string) {
	for _, one := range addrlist.Split(text) {
		if some, err := addrlist.Parse(one); err == nil {
			for _, r := range some {
				text, _ := headerAddress(r)
				list = append(list, text)
			}
		}
	}
	return list
}

// text writes what the letter says, as text, and as HTML too if there is more to it. An answer to an
// invitation has it for calendars. Pictures follow, after the boundary related, and then what it returns.
func (c *composition) text(b *bufio.Writer, flowed, related string) (end string) {
	if c.HTML == "" && c.reply == nil {
		writeText(b, "text/plain; format=flowed", flowed)
		return ""
	}
	boundary := "=a" + c.ID
	b.WriteString("Content-Type: multipart/alternative; boundary=\"" + boundary + "\"\r\n\r\n--" + boundary + "\r\n")
	writeText(b, "text/plain; format=flowed", flowed)
	b.WriteString("\r\n--" + boundary + "\r\n")
	end = "\r\n--" + boundary + "--\r\n"
	if c.reply != nil {
		writeText(b, "text/calendar; method=REPLY", c.reply(c.date)) // RFC 6047 section 2.4
		return end
	}
	if len(c.images) > 0 { // RFC 2387
		b.WriteString("Content-Type: multipart/related; type=\"text/html\"; boundary=\"" + related + "\"\r\n\r\n--" + related + "\r\n")
		end = "\r\n--" + related + "--\r\n" + end
	}
	writeText(b, "text/html", strings.NewReplacer("<blockquote>", quoteTag, "\n", "\r\n").Replace(c.HTML+"\n"))
	return end
}

// quoteTag begins a quote for programs that fold them, and draws a line beside it.
const quoteTag = `<blockquote type="cite" style="margin:0 0 0 8px;padding-left:12px;border-left:2px solid #ccc">`

// writeText writes the header and the body of a text part, whose lines end in CRLF. Every boundary starts with an equals sign and a
// character that cannot follow one in quoted-printable, so that encoding keeps a text from containing a delimiter.
func writeText(b *bufio.Writer, media, text string) {
	encoding := "7bit"
	bare := strings.Count(text, "\r")+strings.Count(text, "\n") != 2*strings.Count(text, "\r\n")
	if !isASCII(text) || longestLine(text) > 900 || bare || strings.Contains(text, "--=") {
		encoding = "quoted-printable"
	}
	charset := "us-ascii"
	if !isASCII(text) {
		charset = "utf-8"
	}
	fmt.Fprintf(b, "Content-Type: %s; charset=%s\r\nContent-Transfer-Encoding: %s\r\n\r\n", media, charset, encoding)
	if encoding == "7bit" {
		b.WriteString(text)
		return
	}
	q := quotedprintable.NewWriter(b)
	_, _ = io.WriteString(q, text) // b keeps the error, also that of Close
	_ = q.Close()
}

// longestLine returns how many octets the longest line has.
func longestLine(text string) (n int) {
	for line := range strings.SplitSeq(text, "\n") {
		n = max(n, len(line))
	}
	return n
}

// charsetSniffLen is how much of a text file is looked at for its character set.
const charsetSniffLen = 64 << 10

// isUTF8 reports whether the beginning of a text is in UTF-8, and does not do with ASCII. It may end within a
// character.
func isUTF8(begin []byte) bool {
	for range utf8.UTFMax - 1 {
		if r, n := utf8.DecodeLastRune(begin); r == utf8.RuneError && n == 1 {
			begin = begin[:len(begin)-1]
		}
	}
	return utf8.Valid(begin) && bytes.ContainsFunc(begin, func(r rune) bool { return r >= utf8.RuneSelf })
}

// writeTo writes a part. Files are in base64, which leaves them as they are. A message may not be (RFC 2046
// section 5.2.1): one that cannot stand as it is goes as a file, which programs open all the same.
func (e filePart) writeTo(w io.Writer, boundary string) error {
	media, params, err := mime.ParseMediaType(e.media)
	encoding := "base64"
	if e.encoding != "" {
		encoding = e.encoding
	} else if err != nil || len(media) > maxMedia || !strings.Contains(media, "/") || strings.HasPrefix(media, "multipart/") || strings.HasPrefix(media, "message/") {
		media, params = "application/octet-stream", nil
	}
	content := e.content
	if strings.HasPrefix(media, "text/") && params["charset"] == "" { // without it, a text is in ASCII (RFC 2046 section 4.1.2)
		begin, err := io.ReadAll(io.LimitReader(content, charsetSniffLen))
		if err != nil {
			return err
		}
		content = io.MultiReader(bytes.NewReader(begin), content)
		if isUTF8(begin) {
			params = map[string]string{"charset": "utf-8"}
		}
	}
	name := cleanFileName(e.name)
	var b strings.Builder
	b.WriteString("\r\n--" + boundary + "\r\nContent-Type: " + namedType(media, params["charset"], name) + "\r\nContent-Transfer-Encoding: " + encoding + "\r\n")
	placed := "attachment"
	if e.id != "" {
		placed = "inline"
		b.WriteString("Content-ID: <" + e.id + ">\r\n")
	}
	b.WriteString("Content-Disposition: " + placed + filenameParam(name) + "\r\n\r\n")
	if _, err := io.WriteString(w, b.String()); err != nil {
		return err
	}
	if e.encoding != "" {
		_, err := io.Copy(w, e.content)
		return err
	}
	enc := base64.NewEncoder(base64.StdEncoding, &lineBreaker{w: w})
	if _, err := io.Copy(enc, content); err != nil {
		return err
	}
	return enc.Close()
}

// lineBreaker puts a line end after each 76 octets.
type lineBreaker struct {
	w   io.Writer
	col int
	buf []byte
}

// Write implements io.Writer.
func (l *lineBreaker) Write(p []byte) (int, error) {
	const width = 76 // RFC 2045 section 6.8
	total := len(p)
	l.buf = l.buf[:0]
	for len(p) > 0 {
		if l.col == width {
			l.buf, l.col = append(l.buf, "\r\n"...), 0
		}
		n := min(width-l.col, len(p))
		l.buf = append(l.buf, p[:n]...)
		l.col, p = l.col+n, p[n:]
	}
	if _, err := l.w.Write(l.buf); err != nil {
		return 0, err
	}
	return total, nil
}
