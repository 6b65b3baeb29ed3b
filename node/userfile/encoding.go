package userfile

import (
	"bytes"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/covey-mail/covey"
)

// binaryFormats lists the magic numbers of files that are often mistaken for text, with advice for
// each.
var binaryFormats = []struct{ magic, advice string }{
	{"PK\x03\x04", workbookAdvice},                       // .xlsx, .ods, .numbers
	{"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", workbookAdvice}, // .xls
	{"\x1f\x8b", compressedAdvice}, {"BZh9", compressedAdvice}, {"\xfd7zXZ\x00", compressedAdvice}, {"\x28\xb5\x2f\xfd", compressedAdvice},
	{"%PDF-", "this is a PDF; save the list as text or CSV"},
}

const (
	workbookAdvice   = "this is a spreadsheet or archive, not a text file; open it in its application and export it as CSV"
	compressedAdvice = "this file is compressed; decompress it first"
)

// decode converts a file to UTF-8 with \n line endings. Text that has no declared or detected
// encoding is left unchanged even if it is not UTF-8. Its code page cannot be determined, and
// matters only for the values that are used.
func decode(b []byte, name string) (string, error) {
	for _, f := range binaryFormats {
		if bytes.HasPrefix(b, []byte(f.magic)) {
			return "", covey.Errorf(covey.Invalid, "%s", f.advice)
		}
	}
	enc := detectEncoding(b)
	if enc == nil && name != "" {
		var err error
		if enc, err = htmlindex.Get(name); err != nil {
			return "", covey.Errorf(covey.Invalid, "unknown encoding %q; use a name such as windows-1252 or iso-8859-2", name)
		}
	}
	if enc != nil {
		var err error
		if b, err = enc.NewDecoder().Bytes(b); err != nil {
			return "", covey.Errorf(covey.Invalid, "cannot decode the file in its specified or detected encoding: %v", err)
		}
	}
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(b)), nil
}

// detectEncoding returns the encoding indicated by the start of a file, or nil for UTF-8 or
// unknown. UTF-16 without a byte order mark is recognized by the zero bytes in its ASCII
// characters.
func detectEncoding(b []byte) encoding.Encoding {
	const sample = 4096
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe, 0, 0}):
		return utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)
	case bytes.HasPrefix(b, []byte{0, 0, 0xfe, 0xff}):
		return utf32.UTF32(utf32.BigEndian, utf32.UseBOM)
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}), bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	}
	var zeros [2]int // at even and odd offsets
	for i, c := range b[:min(len(b), sample)] {
		if c == 0 {
			zeros[i%2]++
		}
	}
	const maxStrayZeros = 4 // a few stray zero bytes do not indicate UTF-16
	switch {
	case zeros[1] > maxStrayZeros && zeros[1] > 8*zeros[0]:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case zeros[0] > maxStrayZeros && zeros[0] > 8*zeros[1]:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return nil
}

// fromWindows1252 decodes a column name that is not UTF-8. It is never used for account data.
func fromWindows1252(s string) string {
	text, err := charmap.Windows1252.NewDecoder().String(s)
	if err != nil {
		return s
	}
	return text
}
