// Package charset decodes the character sets used in mail, under the names that mail uses for them.
//
// It uses golang.org/x/text where possible, and adds the aliases and charsets that x/text lacks but
// that still occur in mail: UTF-7, ISO-2022 with its Korean, Chinese and later Japanese sets,
// EUC-TW, and DOS and Macintosh code pages. Decoders accept any input; invalid sequences become
// U+FFFD.
package charset

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxName is the longest name that is looked up.
const maxName = 60

// NewDecoder returns a decoder from the named charset to UTF-8. It returns nil if the text should
// be used unchanged: for UTF-8, ASCII and unknown charsets.
func NewDecoder(name string) transform.Transformer {
	if len(name) > maxName {
		return nil
	}
	name, _, _ = strings.Cut(strings.ToLower(strings.Trim(name, " \t\"'")), ":") // ISO_8859-1:1987
	key := normalizeName(name)
	for _, prefix := range [...]string{"", "x", "cs"} { // x-sjis, csShiftJIS
		if k, ok := strings.CutPrefix(key, prefix); ok {
			if d, ok := byKey(canonicalNumbered(k)); ok {
				return d
			}
		}
	}
	d, _ := registered(name)
	return d
}

// IsASCII reports whether s has no byte above 127.
func IsASCII(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// normalizeName keeps only the letters and digits of a name, because senders vary the rest.
func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return -1
	}, name)
}

// byKey looks up a normalized name. A charset that needs no decoding is known but has a nil
// decoder.
func byKey(key string) (d transform.Transformer, known bool) {
	if name, ok := aliases[key]; ok {
		key = name
	}
	switch key {
	case passThrough:
		return nil, true
	case "utf7":
		return new(utf7), true
	case "euctw", "cp51950":
		return newEUCTW(), true
	case "utf16":
		return &wide{size: 2}, true
	case "utf32", "utf32le", "utf32be":
		return &wide{size: 4}, true
	}
	if strings.HasPrefix(key, "iso2022") {
		return newISO2022(), true
	}
	if t := tables[key]; t != "" {
		return newTable(t), true
	}
	return registered(key)
}

// canonicalNumbered canonicalizes names that consist of a word and a number: cpN for code pages,
// and iso-8859-N.
func canonicalNumbered(key string) string {
	word := strings.TrimRight(key, "0123456789")
	n, err := strconv.Atoi(key[len(word):])
	if err != nil {
		return key
	}
	switch word {
	case "", "cp", "ibm", "ms", "mscp", "win", "windows", "dos", "codepage", "ccsid", "oem":
		return "cp" + strconv.Itoa(n)
	case "latin", "l", "isolatin":
		if n < len(latin) {
			return "iso-8859-" + strconv.Itoa(latin[n])
		}
	case "iso":
		if part, ok := strings.CutPrefix(key, "iso8859"); ok && len(part) > 0 && len(part) <= 2 {
			return "iso-8859-" + part
		}
	}
	return key
}

// latin maps Latin-N to its part number in ISO 8859.
var latin = [...]int{1, 1, 2, 3, 4, 9, 10, 13, 14, 15, 16}

// registered looks up a name in the WHATWG index that browsers use, and then in the IANA registry.
func registered(name string) (d transform.Transformer, known bool) {
	e, err := htmlindex.Get(name)
	if err != nil || e == encoding.Replacement {
		e, err = ianaindex.IANA.Encoding(name)
	}
	if err != nil || e == nil {
		return nil, false
	}
	if e == unicode.UTF8 {
		return nil, true
	}
	return e.NewDecoder(), true
}

// Text converts a short text labeled with the given charset, which may be empty, to UTF-8. Labels
// are often wrong, so valid UTF-8 is kept as is. Text in an unknown charset is assumed to be
// Windows-1252, the most common case.
func Text(s, name string) string {
	valid := utf8.ValidString(s)
	if d := NewDecoder(name); d != nil && (!valid || strings.Contains(s, "\x1b")) { // ISO-2022 uses only ASCII bytes
		if out, _, err := transform.String(d, s); err == nil {
			return out
		}
	}
	if valid || strings.ContainsFunc(s, func(c rune) bool { return c >= utf8.RuneSelf && c != utf8.RuneError }) {
		return strings.ToValidUTF8(s, "\ufffd")
	}
	return string(Windows1252([]byte(s)))
}

// Windows1252 decodes b from Windows-1252, the usual charset of unlabeled Western text.
func Windows1252(b []byte) []byte {
	out := make([]byte, 0, len(b)+len(b)/2)
	for _, c := range b {
		out = utf8.AppendRune(out, charmap.Windows1252.DecodeByte(c))
	}
	return out
}

// IsMislabeledUTF8 reports whether b is really UTF-8 although it is labeled as another charset. out
// is b decoded according to the label. Text in a single-byte charset is valid UTF-8 only if it
// spells nonsense. In a multibyte charset, UTF-8 usually fails to decode, and four accidentally
// valid sequences are very unlikely.
func IsMislabeledUTF8(b, out []byte) bool {
	if !utf8.Valid(b) {
		return false
	}
	runes := 0
	for _, r := range string(b) {
		if r >= utf8.RuneSelf {
			runes++
		}
	}
	return runes > 3 || runes > 0 && (utf8.RuneCount(out) == len(b) || bytes.ContainsRune(out, utf8.RuneError))
}

// FromHTML returns the charset declared near the start of an HTML document, or "".
func FromHTML(b []byte) string {
	b = bytes.ToLower(b[:min(len(b), 4096)])
	for {
		i := bytes.Index(b, []byte("charset"))
		if i < 0 {
			return ""
		}
		b = bytes.TrimLeft(b[i+len("charset"):], " \t\r\n")
		if !bytes.HasPrefix(b, []byte("=")) {
			continue
		}
		name := bytes.TrimLeft(b[1:], " \t\r\n\"'")
		if end := bytes.IndexAny(name, " \t\r\n\"'>;/"); end >= 0 {
			name = name[:end]
		}
		if bytes.HasPrefix(name, []byte("utf-16")) { // must be wrong, because we just read it as ASCII
			return ""
		}
		return string(name)
	}
}
