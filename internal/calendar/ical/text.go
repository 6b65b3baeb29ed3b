package ical

import (
	"encoding/base64"
	"encoding/hex"
	"regexp"
	"strings"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/textclean"
)

const quotedPrintable = "QUOTED-PRINTABLE"

var (
	textEscapes = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\N`, "\n", `\,`, ",", `\;`, ";")
	lineBreaks  = strings.NewReplacer("\r\n", `\n`, "\n", `\n`, "\r", `\n`)
	byteEscape  = regexp.MustCompile(`=[[:xdigit:]]{2}`)
)

// Text unescapes a TEXT value (RFC 5545 section 3.3.11).
func Text(s string) string {
	return strings.TrimSpace(unescape(s))
}

func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	return textEscapes.Replace(s)
}

// Printable removes control characters other than tab.
func Printable(line string) string {
	return strings.Map(func(c rune) rune {
		if c < ' ' && c != '\t' || c == 0x7f {
			return -1
		}
		return c
	}, line)
}

// decodeLine parses an unfolded line and converts it to UTF-8.
func decodeLine(line, set string) Property {
	// Convert before splitting, because a character in ISO-2022 may contain the byte of a colon.
	p := parseLine(Printable(charset.Text(line, set)))
	if own := p.Params["CHARSET"]; own != "" {
		set = own
		p = parseLine(Printable(charset.Text(line, set)))
	}
	if decoded, ok := p.decodeValue(); ok {
		// Escape line breaks, so that the value cannot add lines to a file that it is copied into.
		p.Value = Printable(lineBreaks.Replace(charset.Text(decoded, set)))
	}
	p.Cut = p.Cut || len(p.Value) > MaxValue
	p.Value = textclean.Truncate(p.Value, MaxValue)
	if p.Name != "UID" { // other calendars compare it byte by byte
		p.Value = strings.TrimSpace(p.Value)
	}
	return p
}

// encoding returns the transfer encoding in uppercase.
func (p Property) encoding() string {
	if _, ok := p.Params[quotedPrintable]; ok { // vCalendar 1.0 may omit "ENCODING="
		return quotedPrintable
	}
	return strings.ToUpper(strings.TrimSpace(p.Params["ENCODING"]))
}

// decodeValue undoes the transfer encoding. It returns false unless the value is encoded text.
func (p Property) decodeValue() (string, bool) {
	switch p.encoding() {
	case quotedPrintable: // mime/quotedprintable fails on long lines and on some stray "=" signs
		return byteEscape.ReplaceAllStringFunc(p.Value, func(escape string) string {
			b, _ := hex.DecodeString(escape[1:]) // the pattern has checked the digits
			return string(b)
		}), true
	case "BASE64", "B":
		if p.Name == "ATTACH" || strings.EqualFold(p.Params["VALUE"], "BINARY") {
			return "", false
		}
		b, _ := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(p.Value), "")) // keep the start of a truncated value
		return string(b), len(b) > 0
	}
	return "", false
}
