// Package vcard reads address books in vCard or CSV format, and writes them as vCards. It supports
// names, email addresses, phone numbers and notes, and ignores everything else.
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
	"unicode/utf8"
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
			fold(&b, name+":"+value)
		}
	}
	line("BEGIN", "VCARD")
	line("VERSION", "3.0")
	name := c.Name
	if name == "" && len(c.Addresses) > 0 {
		name = c.Addresses[0]
	}
	line("N", ";"+escape(name)+";;;") // the family name is not known separately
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

// fold writes a line, folded at 75 octets (RFC 2426 section 2.6).
func fold(b *strings.Builder, line string) {
	for width := 75; len(line) > width; width = 74 {
		n := width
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
