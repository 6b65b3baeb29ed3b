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

const maxName = 60 // longer charset names are not looked up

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

// normalizeName keeps only the letters and digits of a name, because punctuation varies by sender.
func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return -1
	}, name)
}

// byKey returns the decoder for a normalized name. For a charset that needs no decoding, it returns
// nil and true.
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

// registered looks up a name in the WHATWG index of browsers, and then in the IANA registry.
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

// IsMislabeledUTF8 reports whether b is really UTF-8 although it is labeled as another charset. The
// argument out is b decoded according to that label. Real text in a single-byte charset is almost
// never valid UTF-8. Text in a multibyte charset can be valid by accident, but rarely beyond three
// non-ASCII characters, so shorter text counts as UTF-8 only if it also decodes badly in that
// charset.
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
		if bytes.HasPrefix(name, []byte("utf-16")) { // the label must be wrong: it was readable as ASCII
			return ""
		}
		return string(name)
	}
}

// passThrough is the alias target for charsets that need no decoding.
const passThrough = ""

// aliases maps normalized names to charsets in golang.org/x/text or in this package. It lists the
// names that x/text lacks or that mean something different in mail.
var aliases = map[string]string{
	"utf8": passThrough, "utf8mb4": passThrough, "cp65001": passThrough, "unicode11utf8": passThrough,
	"usascii": passThrough, "ascii": passThrough, "ansix341968": passThrough, "ansix341986": passThrough, "ansix34": passThrough,
	"iso646us": passThrough, "iso646irv": passThrough, "cp20127": passThrough, "cp367": passThrough, "us": passThrough,
	"unknown": passThrough, "unknown8bit": passThrough, "default": passThrough, "binary": passThrough, "none": passThrough,

	"unicode11utf7": "utf7", "unicode20utf7": "utf7", "cp65000": "utf7",
	"ucs2": "utf16", "unicode": "utf16", "iso10646ucs2": "utf16", "iso10646": "utf16", "cp1200": "utf-16le", "cp1201": "utf-16be",
	"utf16le": "utf-16le", "utf16be": "utf-16be", "ucs2le": "utf-16le", "ucs2be": "utf-16be",
	"ucs4": "utf32", "iso10646ucs4": "utf32", "cp12000": "utf32", "cp12001": "utf32", "ucs4le": "utf32", "ucs4be": "utf32",

	"cp819": "iso-8859-1", "cp28591": "iso-8859-1", "latin": "iso-8859-1", "ansi": "iso-8859-1", "msansi": "iso-8859-1",
	"cp912": "iso-8859-2", "cp28592": "iso-8859-2", "cp28593": "iso-8859-3", "cp28594": "iso-8859-4",
	"cp915": "iso-8859-5", "cp28595": "iso-8859-5", "cp1089": "iso-8859-6", "cp28596": "iso-8859-6",
	"cp813": "iso-8859-7", "cp28597": "iso-8859-7", "cp916": "iso-8859-8", "cp28598": "iso-8859-8", "cp38598": "iso-8859-8",
	"cp920": "iso-8859-9", "cp28599": "iso-8859-9", "cp28603": "iso-8859-13", "cp923": "iso-8859-15", "cp28605": "iso-8859-15",
	"tis620": "windows-874", "tis6200": "windows-874", "tis62025291": "windows-874", "tis62025330": "windows-874",
	"thai": "windows-874", "thai8": "windows-874", "cp874": "windows-874", "iso-8859-11": "windows-874",
	"cp858": "ibm00858", "cp20866": "koi8-r", "koi8r": "koi8-r", "cp21866": "koi8-u", "koi8u": "koi8-u", "koi8ru": "koi8-u",

	"shiftjis": "shift_jis", "sjis": "shift_jis", "mskanji": "shift_jis", "cp932": "shift_jis", "cp943": "shift_jis",
	"windows31j": "shift_jis", "sjiswin": "shift_jis", "sjisopen": "shift_jis", "macjapanese": "shift_jis",
	"shiftjis2004": "shift_jis", "sjis2004": "shift_jis", "shiftjisx0213": "shift_jis", "sjisx0213": "shift_jis",
	"eucjp": "euc-jp", "ujis": "euc-jp", "eucjpms": "euc-jp", "eucjpwin": "euc-jp", "eucjpopen": "euc-jp", "cp51932": "euc-jp",
	"cp20932": "euc-jp", "eucjis2004": "euc-jp", "eucjisx0213": "euc-jp", "extendedunixcodepackedformatforjapanese": "euc-jp",
	"jis": "iso2022", "cp50220": "iso2022", "cp50221": "iso2022", "cp50222": "iso2022", "cp50225": "iso2022", "cp50227": "iso2022",

	"euckr": "euc-kr", "uhc": "euc-kr", "cp949": "euc-kr", "cp970": "euc-kr", "cp51949": "euc-kr", "ksx1001": "euc-kr",
	"ksc56011987": "euc-kr", "ksc5601": "euc-kr", "ksc56011989": "euc-kr", "ksc56011992": "euc-kr", "mackorean": "euc-kr",

	"gb2312": "gbk", "gb231280": "gbk", "gb23121980": "gbk", "euccn": "gbk", "cngb": "gbk", "gb": "gbk", "cp936": "gbk", "cp1386": "gbk",
	"cp1383": "gbk", "cp51936": "gbk", "cp20936": "gbk", "macsimpchinese": "gbk", "cp54936": "gb18030", "gb180302000": "gb18030", "gb180302005": "gb18030",
	"hz": "hz-gb-2312", "hzgb": "hz-gb-2312", "hzgb2312": "hz-gb-2312", "cp52936": "hz-gb-2312",
	"cp950": "big5", "cp951": "big5", "big5hkscs": "big5", "big5hkscs2004": "big5", "hkscs": "big5", "big5tw": "big5", "bigfive": "big5",
	"big5eten": "big5", "cnbig5": "big5", "mactradchinese": "big5",

	"macroman": "macintosh", "cp10000": "macintosh", "applemacintosh": "macintosh",
	"maccyrillic": "x-mac-cyrillic", "macukrainian": "x-mac-cyrillic", "macuk": "x-mac-cyrillic", "cp10007": "x-mac-cyrillic", "cp10017": "x-mac-cyrillic",
	"cp10006": "macgreek", "cp10029": "macce", "maccentraleurroman": "macce", "maccentraleurope": "macce", "maclatin2": "macce",
	"cp10079": "maciceland", "macicelandic": "maciceland", "cp10081": "macturkish", "cp10082": "maccroatian", "cp10010": "macromania",
	"macromanian": "macromania", "cp10004": "macarabic",
	"cp866u": "cp1125", "ruscii": "cp1125", "cp154": "ptcp154", "pt154": "ptcp154", "cyrillicasian": "ptcp154", "rk1048": "kz1048", "strk10482002": "kz1048",
	"cp1051": "hproman8", "roman8": "hproman8", "r8": "hproman8", "ecmacyrillic": "isoir111", "koi8e": "isoir111",
	"tcvn5712": "tcvn", "tcvn57121": "tcvn", "dec": "decmcs",
}
