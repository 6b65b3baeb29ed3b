package vcard

import (
	"bufio"
	"bytes"
	"io"
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/covey-mail/covey"
)

// sniffSize is the number of leading bytes used to detect a file's format.
const sniffSize = 64 << 10

// A FormatError explains to the user why a file cannot be read.
type FormatError string

// Error implements error.
func (e FormatError) Error() string { return string(e) }

// Unwrap gives e the kind covey.Invalid, and makes its text a covey.Bound.
func (e FormatError) Unwrap() error { return covey.Errorf(covey.Invalid, "%w", covey.Bound(e)) }

// ErrUnknownFormat is the error for a file that is neither vCards nor a list of contacts in CSV.
const ErrUnknownFormat FormatError = "The file has no vCards, and no CSV header row with an email column. Export your contacts as vCard (.vcf) or CSV."

var beginsCard = regexp.MustCompile(`(?i)(?:^|[\r\n])[ \t]*BEGIN[ \t]*:[ \t]*VCARD`)

// A File is an exported address book, converted from UTF-16 if necessary.
type File struct {
	*bufio.Reader
	CSV bool // read it with Rows, and otherwise with Scan

	start []byte // valid until the first read
}

// Open detects the format of an address book.
func Open(r io.Reader) (*File, error) {
	in := bufio.NewReaderSize(fromUTF16(r), sniffSize)
	start, err := in.Peek(sniffSize)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if rest, ok := bytes.CutPrefix(start, []byte(bom)); ok {
		start = rest
		_, _ = in.Discard(len(bom)) // cannot fail: the bytes are buffered
	}
	f := &File{Reader: in, CSV: true, start: start}
	// A note in a CSV file can contain a vCard, so the format that appears first wins.
	if at := beginsCard.FindIndex(start); at != nil {
		_, layout := findLayout(start[:at[0]])
		f.CSV = layout != nil && layout.HasKnownNames()
	}
	return f, nil
}

// fromUTF16 converts r to UTF-8 if it is in UTF-16. Without a byte order mark, it detects UTF-16 by
// the zero byte in the first character, which is ASCII in both vCard and CSV.
func fromUTF16(r io.Reader) io.Reader {
	in := bufio.NewReader(r)
	start, err := in.Peek(2)
	order := unicode.LittleEndian
	switch {
	case err != nil: // io.EOF included
		return io.MultiReader(bytes.NewReader(start), failingReader{err})
	case start[0] == 0, string(start) == "\xfe\xff":
		order = unicode.BigEndian
	case start[1] != 0 && string(start) != "\xff\xfe":
		return in
	}
	return transform.NewReader(in, unicode.UTF16(order, unicode.UseBOM).NewDecoder())
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }
