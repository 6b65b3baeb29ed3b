// Package compose writes MIME messages. It is used for drafts, vacation replies and delivery
// status notifications.
//
// The output is deterministic, because delivery recognizes a resent message by its hash. Callers
// therefore supply the boundaries, dates and IDs. Lines end in CRLF, and attachments are streamed.
package compose

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/textclean"
)

// A Writer writes a message from top to bottom. It keeps the first write error and returns it from
// Flush, which the caller must call at the end.
type Writer struct{ *bufio.Writer }

// NewWriter returns a Writer that writes to dst.
func NewWriter(dst io.Writer) Writer { return Writer{bufio.NewWriterSize(dst, 32<<10)} }

// Field writes a header field, folded at spaces into lines of at most 76 bytes where possible.
// value must already be encoded and must not contain line breaks.
func (w Writer) Field(name, value string) {
	const width = 76
	w.WriteString(name + ":")
	col := len(name) + 1
	for i, word := range strings.Split(value, " ") {
		if i > 0 && word != "" && col+1+len(word) > width {
			w.WriteString("\r\n")
			col = 0
		}
		w.WriteString(" " + word)
		col += 1 + len(word)
	}
	w.WriteString("\r\n")
}

// Multipart ends the current header with a multipart Content-Type and starts the first part.
func (w Writer) Multipart(media, boundary string) {
	w.WriteString("Content-Type: " + media + "; boundary=\"" + boundary + "\"\r\n")
	w.NextPart(boundary)
}

// NextPart starts another part of a multipart body.
func (w Writer) NextPart(boundary string) { w.WriteString("\r\n--" + boundary + "\r\n") }

// EndMultipart ends a multipart body.
func (w Writer) EndMultipart(boundary string) { w.WriteString("\r\n--" + boundary + "--\r\n") }

// Text writes the content fields and the body of a text part, choosing the charset and the transfer
// encoding. Every line must end in CRLF. Each enclosing MIME boundary must start with an "="
// sequence that is invalid in quoted-printable, so that it cannot occur in the encoded text.
func (w Writer) Text(media, text string) {
	bareNewline := strings.Count(text, "\r")+strings.Count(text, "\n") != 2*strings.Count(text, "\r\n")
	switch {
	case !charset.IsASCII(text):
		w.QuotedPrintable(media+"; charset=utf-8", text)
	case longestLine(text) > 900, bareNewline, strings.Contains(text, "--="):
		w.QuotedPrintable(media+"; charset=us-ascii", text)
	default:
		w.WriteString("Content-Type: " + media + "; charset=us-ascii\r\nContent-Transfer-Encoding: 7bit\r\n\r\n")
		w.WriteString(text)
	}
}

// QuotedPrintable writes the content fields and the body of a quoted-printable part.
func (w Writer) QuotedPrintable(contentType, text string) {
	w.WriteString("Content-Type: " + contentType + "\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n")
	q := quotedprintable.NewWriter(w)
	_, _ = io.WriteString(q, text) // Flush returns the error
	_ = q.Close()
}

func longestLine(text string) (n int) {
	for line := range strings.SplitSeq(text, "\n") {
		n = max(n, len(line))
	}
	return n
}

// A File is an attachment or an inline image.
type File struct {
	Name, Media string
	ContentID   string // set for an inline image, empty for an attachment
	Content     io.Reader
	Encoding    string // "7bit" or "8bit" to write Content unchanged; empty means base64
}

// charsetSniffLen is how many bytes of a text file are examined to detect its charset.
const charsetSniffLen = 64 << 10

// isUTF8 reports whether prefix, the start of a file, is UTF-8 with at least one non-ASCII
// character. An incomplete last character is ignored.
func isUTF8(prefix []byte) bool {
	for range utf8.UTFMax - 1 {
		if r, n := utf8.DecodeLastRune(prefix); r == utf8.RuneError && n == 1 {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return utf8.Valid(prefix) && bytes.ContainsFunc(prefix, func(r rune) bool { return r >= utf8.RuneSelf })
}

// File writes the header and body of a part that holds f. Message and multipart types must not be
// base64-encoded (RFC 2046 section 5.2.1), so unless f.Encoding is set they are labeled
// application/octet-stream. Mail clients can still open them.
func (w Writer) File(f File) error {
	media, params, err := mime.ParseMediaType(f.Media)
	encoding := "base64"
	if f.Encoding != "" {
		encoding = f.Encoding
	} else if err != nil || len(media) > maxMedia || !strings.Contains(media, "/") || strings.HasPrefix(media, "multipart/") || strings.HasPrefix(media, "message/") {
		media, params = "application/octet-stream", nil
	}
	content := f.Content
	if strings.HasPrefix(media, "text/") && params["charset"] == "" { // the default is ASCII (RFC 2046 section 4.1.2)
		prefix, err := io.ReadAll(io.LimitReader(content, charsetSniffLen))
		if err != nil {
			return err
		}
		content = io.MultiReader(bytes.NewReader(prefix), content)
		if isUTF8(prefix) {
			params = map[string]string{"charset": "utf-8"}
		}
	}
	name := CleanFileName(f.Name)
	w.WriteString("Content-Type: " + namedType(media, params["charset"], name) + "\r\nContent-Transfer-Encoding: " + encoding + "\r\n")
	disposition := "attachment"
	if f.ContentID != "" {
		disposition = "inline"
		w.WriteString("Content-ID: <" + f.ContentID + ">\r\n")
	}
	if _, err := w.WriteString("Content-Disposition: " + disposition + filenameParam(name) + "\r\n\r\n"); err != nil {
		return err
	}
	if f.Encoding != "" {
		_, err := io.Copy(w, content)
		return err
	}
	enc := base64.NewEncoder(base64.StdEncoding, &lineBreaker{w: w})
	if _, err := io.Copy(enc, content); err != nil {
		return err
	}
	return enc.Close()
}

// lineBreaker inserts CRLF after every 76 bytes.
type lineBreaker struct {
	w   io.Writer
	col int
	buf []byte
}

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

const (
	maxFileName = 255 // characters, as on most file systems
	maxMedia    = 255 // bytes of a media type (RFC 6838 section 4.2)
	maxCharset  = 40  // bytes (RFC 2978 section 2.3)
)

// CleanFileName removes control characters and truncates name to maxFileName characters, keeping
// the extension.
func CleanFileName(name string) string {
	const maxExtension = 12
	name = textclean.Line(name, len(name))
	ext := path.Ext(name)
	if utf8.RuneCountInString(name) <= maxFileName || len(ext) > maxExtension {
		return textclean.LineChars(name, maxFileName)
	}
	return textclean.LineChars(name, maxFileName-len(ext)) + ext
}

// namedType returns a Content-Type value with the charset, if known, and the file name. The name is
// also in Content-Disposition, in the RFC 2231 encoding, but some versions of Outlook ignore that and
// read RFC 2047 encoded words here instead.
func namedType(media, charsetName, name string) string {
	params := map[string]string{"name": mime.BEncoding.Encode("utf-8", name)}
	if charsetName != "" && len(charsetName) <= maxCharset && charset.IsASCII(charsetName) {
		params["charset"] = charsetName
	}
	if name == "" {
		delete(params, "name")
	}
	field := mime.FormatMediaType(media, params)
	if field == "" {
		return media
	}
	return strings.ReplaceAll(strings.Replace(field, "; name=", ";\r\n name=", 1), "?= =?", "?=\r\n =?")
}

// filenameParam returns the filename parameter of Content-Disposition, after a semicolon. A long
// name is split (RFC 2231 section 3) between characters, as some clients decode each part
// separately.
func filenameParam(name string) string {
	const (
		shortLine = 48  // bytes that fit on the same line as the field name
		oneLine   = 300 // longest name written without continuations, which not all clients support
		segment   = 60
	)
	param := strings.TrimPrefix(mime.FormatMediaType("x", map[string]string{"filename": name}), "x; ")
	switch {
	case len(param) <= shortLine:
		return "; " + param
	case len(param) <= oneLine:
		return ";\r\n " + param
	}
	var b strings.Builder
	n, length := 0, 0
	b.WriteString(";\r\n filename*0*=utf-8''")
	for _, r := range name {
		if length >= segment {
			n, length = n+1, 0
			fmt.Fprintf(&b, ";\r\n filename*%d*=", n)
		}
		for _, c := range []byte(string(r)) {
			fmt.Fprintf(&b, "%%%02X", c)
			length += 3
		}
	}
	return b.String()
}

// EncodeText encodes unstructured header text (RFC 2047). ASCII text is also encoded if it looks like
// an encoded word, or if folding could not keep its lines within 998 bytes (RFC 5322 section 2.1.1).
func EncodeText(text string) string {
	const maxRun = 400
	if !charset.IsASCII(text) {
		return mime.QEncoding.Encode("utf-8", text)
	}
	encode := strings.Contains(text, "=?") || strings.Contains(text, strings.Repeat(" ", maxRun))
	for word := range strings.SplitSeq(text, " ") {
		encode = encode || len(word) > maxRun
	}
	if !encode {
		return text
	}
	return encodeASCII(text)
}

// encodeASCII returns ASCII text as encoded words, which package mime does not do.
func encodeASCII(text string) string {
	const piece = 36 // bytes per encoded word, so that one fits on the line with the field name
	var words []string
	for ; text != ""; text = text[min(piece, len(text)):] {
		words = append(words, "=?us-ascii?b?"+base64.StdEncoding.EncodeToString([]byte(text[:min(piece, len(text))]))+"?=")
	}
	return strings.Join(words, " ")
}

// Phrase encodes a display name for use before an address (RFC 2047 section 5).
func Phrase(name string) string {
	switch {
	case !charset.IsASCII(name):
		return mime.BEncoding.Encode("utf-8", name)
	case strings.Contains(name, "=?"): // clients would decode it as an encoded word, even inside quotes
		return encodeASCII(name)
	}
	return addrlist.QuoteName(name)
}
