// Package vcard reads address books in vCard or CSV format, and writes them as vCards. It supports
// names, email addresses, phone numbers and notes, and reports what else a file contains.
//
// It reads vCard 4.0 (RFC 6350), 3.0 (RFC 2426) and 2.1, and the CSV files that Google, Outlook and
// Thunderbird export. It writes version 3.0, which is the most widely supported. A malformed line
// is skipped without losing the rest of its card.
//
// Covey has its own parser instead of a library such as go-vcard because real exports need more
// tolerance than the RFCs. Phones still write version 2.1 with quoted-printable text in legacy
// charsets, and files may lack BEGIN or END lines. Uploads are also untrusted, so every length must
// be limited.
//
// Limits: 64 KiB per line or CSV field, 100 addresses and phone numbers per card, and 1,000
// columns.
package vcard

import (
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	maxLine = 64 << 10 // bytes kept per line; only photos are longer
	maxList = 100
)

// A Card is a contact.
type Card struct {
	Name      string
	Addresses []string // email addresses, the preferred one first
	Phones    []string
	Note      string // may have several lines
}

// Write writes c as a vCard 3.0.
func Write(w io.Writer, c Card) error {
	var b strings.Builder
	line := func(name, value string) {
		if value != "" {
			textclean.WriteFolded(&b, name+":"+value)
		}
	}
	line("BEGIN", "VCARD")
	line("VERSION", "3.0")
	name := c.Name
	if name == "" && len(c.Addresses) > 0 {
		name = c.Addresses[0]
	}
	line("N", ";"+vcard.Escape(name)+";;;") // the family name is not known separately
	line("FN", vcard.Escape(name))
	for _, a := range c.Addresses {
		line("EMAIL;TYPE=INTERNET", vcard.Escape(a))
	}
	for _, p := range c.Phones {
		line("TEL", vcard.Escape(p))
	}
	line("NOTE", vcard.Escape(c.Note))
	line("END", "VCARD")
	_, err := io.WriteString(w, b.String())
	return err
}

// A FormatError explains to the user why a file cannot be read.
type FormatError string

// Error implements error.
func (e FormatError) Error() string { return string(e) }

// ErrUnknownFormat is the error for a file that is neither vCards nor CSV with an address column.
const ErrUnknownFormat FormatError = FormatError(vcard.ErrUnknownFormat)

// A Report describes how a file was read.
type Report struct {
	// AssumedCharset reports that some text was neither in Unicode nor labeled, and was read as Windows-1252.
	AssumedCharset bool
	// OmittedColumns names the CSV columns with values that are in no Card, one per line. A column
	// without a name is given by its position, as in "#3". It is a string to keep Report comparable.
	OmittedColumns string
	// OmittedProperties is the same for up to 100 vCard properties, such as "BDAY".
	OmittedProperties string
}

// Import is like Read, but accepts vCards or CSV in UTF-8, UTF-16 or Windows-1252. CSV may also be
// in the Windows code page of its header's language, or have no header. Each non-empty CSV row
// becomes a card. It returns a FormatError, or an error from r or yield.
func Import(r io.Reader, yield func(Card) error) (report Report, _ error) {
	file, err := vcard.Open(r)
	switch {
	case err != nil:
	case file.CSV:
		err = readCSV(file, &report, yield)
	default:
		err = readCards(file, &report, yield)
	}
	return report, err
}
