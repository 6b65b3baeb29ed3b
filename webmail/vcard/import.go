package vcard

import (
	"bufio"
	"bytes"
	"io"
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// sniffSize is the number of leading bytes used to detect a file's format.
const sniffSize = 64 << 10

// A FormatError explains to the user why a file cannot be read.
type FormatError string

// Error implements error.
func (e FormatError) Error() string { return string(e) }

// ErrUnknownFormat is the error for a file that is neither vCards nor CSV with an address column.
const ErrUnknownFormat FormatError = "The file has no vCards, and no CSV header row with an email column. Export your contacts as vCard (.vcf) or CSV."

var beginsCard = regexp.MustCompile(`(?i)(?:^|[\r\n])[ \t]*BEGIN[ \t]*:[ \t]*VCARD`)

// A Report describes how a file was read.
type Report struct {
	// AssumedCharset reports that some text was neither in Unicode nor labeled, and was read as Windows-1252.
	AssumedCharset bool
}

// Import is like Read, but accepts vCards or CSV in UTF-8, UTF-16 or Windows-1252. Each non-empty
// CSV row becomes a card. It returns a FormatError, or an error from r or yield.
func Import(r io.Reader, yield func(Card) error) (report Report, _ error) {
	in := bufio.NewReaderSize(fromUTF16(r), sniffSize)
	start, err := in.Peek(sniffSize)
	if err != nil && err != io.EOF {
		return report, err
	}
	if rest, ok := bytes.CutPrefix(start, []byte(bom)); ok {
		start = rest
		_, _ = in.Discard(len(bom)) // cannot fail: the bytes are buffered
	}
	// A note in a CSV file can contain a vCard, so the format that appears first wins.
	if at := beginsCard.FindIndex(start); at != nil {
		if _, ok := findDelimiter(start[:at[0]]); !ok {
			err = readCards(in, &report, yield)
			return report, err
		}
	}
	delimiter, ok := findDelimiter(start)
	if !ok {
		return report, ErrUnknownFormat
	}
	err = readCSV(in, delimiter, &report, yield)
	return report, err
}

const bom = "\ufeff"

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
