package compose

import (
	"encoding/base64"
	"fmt"
	"mime"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/textclean"
)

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

// filenameParam returns the filename parameter of Content-Disposition with its leading semicolon. A long encoded name is split into
// continuations (RFC 2231 section 3), between characters because some clients decode each one separately.
func filenameParam(name string) string {
	const (
		shortLine = 48  // bytes that fit on the line of the field name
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
	const piece = 36 // bytes; the word fits on a line with the field name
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
	case strings.Contains(name, "=?"): // clients decode this even inside quotes
		return encodeASCII(name)
	}
	return addrlist.QuoteName(name)
}
