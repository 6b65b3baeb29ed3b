package message

import (
	"bufio"
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/text/transform"

	"github.com/covey-mail/covey/internal/charset"
)

// toUTF8 decodes b from the named charset. If that is not possible and b is not valid UTF-8, it is
// read as Windows-1252.
func toUTF8(name string, b []byte) string {
	if d := charset.NewDecoder(name); d != nil {
		if out, _, err := transform.Bytes(d, b); err == nil {
			return string(out)
		}
	}
	if utf8.Valid(b) {
		return string(b)
	}
	return string(charset.Windows1252(b))
}

// charsetSample is the number of bytes that charsetOf examines.
const charsetSample = 4 << 10

// charsetOf returns the charset of a text part, checking its label against its first bytes. Some
// HTML declares its charset only in the document, and some software sends UTF-8 labeled as the
// local legacy charset.
func charsetOf(part *Part, start []byte) string {
	name := part.Param("charset")
	d := charset.NewDecoder(name)
	whole := trimPartialRune(start)
	valid := utf8.Valid(whole)
	switch {
	case d != nil && valid && bytes.ContainsFunc(whole, func(r rune) bool { return r >= utf8.RuneSelf }):
		if out, _, err := transform.Bytes(d, whole); err == nil && charset.IsMislabeledUTF8(whole, out) {
			return "utf-8"
		}
	case d == nil && !valid && part.Media == "text/html":
		return charset.FromHTML(start)
	}
	return name
}

// charsetReader decodes a text part's bytes as they are read.
func charsetReader(part *Part, r io.Reader) io.Reader {
	start := bufio.NewReaderSize(r, charsetSample)
	sample, _ := start.Peek(charsetSample) // a read error recurs on the next read
	r = start
	d := charset.NewDecoder(charsetOf(part, sample))
	if d == nil {
		return r
	}
	return transform.NewReader(r, d)
}
