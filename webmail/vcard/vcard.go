// Package vcard reads address books as vCards or CSV, and writes them as vCards. It knows names,
// mail addresses, phone numbers and notes, and ignores everything else.
//
// It reads RFC 6350 (version 4.0), RFC 2426 (3.0) and version 2.1, whose texts are
// quoted-printable and not always in UTF-8, and the CSV files that Google, Outlook and Thunderbird
// export. It writes 3.0, which all programs read. An error in a card costs only that line.
//
// Limits: 64 KiB of a line or CSV field, 100 addresses and phone numbers per card, 1,000 columns.
package vcard

import (
	"io"
	"strings"
	"unicode/utf8"
)

const (
	maxLine = 64 << 10 // octets that are kept of a line; pictures have more
	maxList = 100
)

// A Card is somebody in an address book.
type Card struct {
	Name      string
	Addresses []string // of mail, the preferred one first
	Phones    []string
	Note      string // may have several lines
}

// Write writes a card.
func Write(w io.Writer, c Card) error {
	var b strings.Builder
	line := func(name, value string) {
		if value != "" {
			fold(&b, name+":"+value)
		}
	}
	line("BEGIN", "VCARD")
	line("VERSION", "3.0")
	name := c.Name
	if name == "" && len(c.Addresses) > 0 {
		name = c.Addresses[0]
	}
	line("N", ";"+escape(name)+";;;") // nobody knows which part is the family's
	line("FN", escape(name))
	for _, a := range c.Addresses {
		line("EMAIL;TYPE=INTERNET", escape(a))
	}
	for _, p := range c.Phones {
		line("TEL", escape(p))
	}
	line("NOTE", escape(c.Note))
	line("END", "VCARD")
	_, err := io.WriteString(w, b.String())
	return err
}

// fold writes a line in pieces of at most 75 octets (RFC 2426 section 2.6).
func fold(b *strings.Builder, line string) {
	for room := 75; len(line) > room; room = 74 {
		n := room
		for n > 1 && !utf8.RuneStart(line[n]) {
			n--
		}
		b.WriteString(line[:n] + "\r\n ")
		line = line[n:]
	}
	b.WriteString(line + "\r\n")
}

var (
	escaper   = strings.NewReplacer(`\`, `\\`, ";", `\;`, ",", `\,`, "\r\n", `\n`, "\n", `\n`, "\r", `\n`)
	unescaper = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\N`, "\n", `\;`, ";", `\,`, ",", `\:`, ":")
)

func escape(s string) string { return escaper.Replace(s) }

// unescape reads a value of a card in the given version. In 2.1 a backslash escapes only a semicolon.
func unescape(s, version string) string {
	if version == "2.1" {
		return strings.ReplaceAll(s, `\;`, ";")
	}
	return unescaper.Replace(s)
}
