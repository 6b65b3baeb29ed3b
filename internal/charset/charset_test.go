package charset

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/transform"
)

func decode(t testing.TB, name string, b []byte) string {
	t.Helper()
	d := NewDecoder(name)
	if d == nil {
		return string(b)
	}
	whole, _, err := transform.Bytes(d, b)
	if err != nil {
		t.Fatalf("%s: %q: %v", name, b, err)
	}
	pieces, err := io.ReadAll(transform.NewReader(iotest.OneByteReader(bytes.NewReader(b)), NewDecoder(name)))
	if err != nil || string(pieces) != string(whole) {
		t.Fatalf("%s: %q octet by octet is %q, at once %q, error %v", name, b, pieces, whole, err)
	}
	return string(whole)
}

// TestNames: one text under each name that mail has for its character set.
func TestNames(t *testing.T) {
	for _, tt := range []struct{ text, octets, names string }{
		{"é", "\xe9", "iso-8859-1 ISO_8859-1:1987 latin1 latin-1 L1 iso8859-1 ISO88591 cp819 windows-1252 cp1252 x-cp1252 win-1252 ansi cp28591 iso-8859-15 latin9"},
		{"é", "\xc3\xa9", "utf-8 UTF8 us-ascii ASCII utf8mb4 unicode-1-1-utf-8 x-unknown unknown-8bit cp65001 x-nobody-knows ANSI_X3.4-1968 646"},
		{"é", "+AOk-", "utf-7 UTF7 unicode-1-1-utf-7 cp65000"},
		{"é", "\x00\xe9", "utf-16 utf16 utf-16be ucs-2 iso-10646-ucs-2 unicode cp1201"},
		{"é", "\xe9\x00", "utf-16 utf-16le utf16le cp1200"},
		{"é", "\x00\x00\x00\xe9", "utf-32 utf-32be ucs-4 iso-10646-ucs-4"},
		{"é", "\xe9\x00\x00\x00", "utf-32 utf-32le UCS-4LE"},
		{"é", "\x82", "cp850 ibm850 850 cp437 ibm437 cp858 cp00858 ibm-858 cp857 cp861 cp863 cp865 cp775"},
		{"Ж", "\xb6", "iso-8859-5 cyrillic iso8859-5 cp28595"},
		{"Ж", "\xf6", "koi8-r koi8r KOI8_R koi8-u koi8-ru koi8-t cp20866"},
		{"Ж", "\xc6", "windows-1251 cp1251 win1251 win-1251 x-cp1251 ms-1251 1251"},
		{"Ж", "\x86", "cp866 ibm866 cp1125 x-mac-cyrillic MacCyrillic x-mac-ukrainian cp10007"},
		{"Ω", "\xd9", "iso-8859-7 greek windows-1253 cp1253"},
		{"Ω", "\x97", "cp737 ibm737"},
		{"ő", "\xf5", "iso-8859-2 latin2 windows-1250 cp1250 cp912"},
		{"ő", "\xce", "x-mac-ce x-mac-centraleurroman maclatin2"},
		{"ğ", "\xf0", "iso-8859-9 latin5 windows-1254"},
		{"ก", "\xa1", "tis-620 TIS620 iso-8859-11 windows-874 cp874 tis620.2533-0 x-windows-874"},
		{"中", "\x92\x86", "shift_jis shift-jis sjis x-sjis cp932 windows-31j ms932 MS_Kanji csShiftJIS csWindows31J windows-932 ibm-943 shift_jis-2004"},
		{"中", "\xc3\xe6", "euc-jp x-euc-jp eucjp ujis eucJP-ms cp51932 csEUCPkdFmtJapanese"},
		{"中", "\x1b$BCf\x1b(B", "iso-2022-jp iso-2022-jp-1 iso-2022-jp-2 ISO2022JP iso-2022-jp-ms cp50220 csISO2022JP jis"},
		{"中", "\xf1\xe9", "euc-kr ks_c_5601-1987 ks_c_5601 cp949 uhc x-windows-949 ms949 korean csKSC56011987"},
		{"中", "\xd6\xd0", "gb2312 GB_2312-80 gbk cp936 x-gbk gb18030 euc-cn csGB2312 chinese windows-936"},
		{"中", "~{VP~}", "hz-gb-2312 HZ hzgb"},
		{"中", "\xc4\xe3", "euc-tw EUCTW x-euc-tw"},
		{"中", "\xa4\xa4", "big5 Big5-HKSCS cn-big5 cp950 x-x-big5 csBig5 big5hkscs big5-eten"},
	} {
		for _, name := range strings.Fields(tt.names) {
			if got := decode(t, name, []byte(tt.octets)); got != tt.text {
				t.Errorf("%s: %q is %q, want %q", name, tt.octets, got, tt.text)
			}
		}
	}
}

func TestISO2022(t *testing.T) {
	for _, tt := range []struct{ what, octets, want string }{
		{"Roman and old Kanji", "\x1b(Jabc\x1b$@F|K\\\x1b(B!", "abc日本!"},
		{"supplement", "\x1b$(D0!\x1b(B", "丂"},
		{"half-width", "\x1b(I1\x1b(B\xb1", "ｱｱ"},
		{"Chinese and Korean (RFC 1554)", "\x1b$AVP\x1b$(C0!\x1b(B", "中가"},
		{"Latin and Greek (RFC 1554)", "caf\x1b.A\x1bNi \x1b.F\x1bNY", "café Ω"},
		{"Korean (RFC 1557)", "\x1b$)C\x0e0!\x0fa\n\x0e0!\n0", "가a\n가\n0"},
		{"Chinese (RFC 1922)", "\x1b$)A\x0eVP\x0f.", "中."},
		{"Taiwanese (RFC 1922)", "\x1b$)G\x0eDc\x1b$*H\x1bN!!\x0f.", "中乂."},
		{"a line end ends it", "\x1b$BF|\nok", "日\nok"},
		{"half a character", "\x1b$BF", ""},
		{"half an escape", "a\x1b$", "a$"},
		{"no known set", "\x1b$(zab\x1b(Bc", "\ufffdc"},
	} {
		if got := decode(t, "iso-2022-jp-2", []byte(tt.octets)); got != tt.want {
			t.Errorf("%s: %q is %q, want %q", tt.what, tt.octets, got, tt.want)
		}
	}
}

func TestUTF7(t *testing.T) {
	for _, tt := range []struct{ octets, want string }{
		{"Hi Mom +Jjo--+ACE-", "Hi Mom ☺-!"},
		{"A+ImIDkQ.", "A≢Α."},
		{"+ZeVnLIqe-", "日本語"},
		{"1 +- 1", "1 + 1"},
		{"+2D3eAA-", "😀"},
		{"+2D0-x", "\ufffdx"},
		{"+2D0AQQ-", "\ufffd"},
		{"+", ""},
		{"caf\xe9", "café"},
	} {
		if got := decode(t, "utf-7", []byte(tt.octets)); got != tt.want {
			t.Errorf("%q is %q, want %q", tt.octets, got, tt.want)
		}
	}
}

// TestByteOrder: with a mark and without, in both orders.
func TestByteOrder(t *testing.T) {
	const text = "日本 abc 😀"
	for _, order := range []binary.AppendByteOrder{binary.BigEndian, binary.LittleEndian} {
		for _, mark := range []string{"", "\ufeff"} {
			var b16, b32 []byte
			for _, u := range utf16.Encode([]rune(mark + text)) {
				b16 = order.AppendUint16(b16, u)
			}
			for _, r := range mark + text {
				b32 = order.AppendUint32(b32, uint32(r))
			}
			for name, b := range map[string][]byte{"utf-16": b16, "utf-32": b32} {
				if got, _, err := transform.Bytes(NewDecoder(name), b); err != nil || string(got) != text {
					t.Errorf("%s, %v, mark %q: %q, error %v", name, order, mark, got, err)
				}
			}
		}
	}
}

// TestEUCTW: both planes, against Python's and glibc's.
func TestEUCTW(t *testing.T) {
	for encoded, want := range map[string]string{
		"a\xa1\xa1\xc4\xa1\xfd\xcb\x8e\xa1\xc4\xe3": "a\u3000一籲中",
		"\x8e\xa2\xa1\xa1\x8e\xa2\xf2\xc4":          "乂\u9f98",
		"\x8e\xa3\xa1\xa1b\xc4":                     "\ufffdb\ufffd",
		"\x8e\xa1\xc4":                              "\ufffd\ufffd",
	} {
		if got := decode(t, "euc-tw", []byte(encoded)); got != want {
			t.Errorf("%q is %q, want %q", encoded, got, want)
		}
	}
}

func TestTables(t *testing.T) {
	for name, chars := range tables {
		if n := utf8.RuneCountInString(chars); n != 128 {
			t.Errorf("%s has %d characters", name, n)
		}
	}
	for name, to := range aliases {
		if _, known := byKey(name); !known {
			t.Errorf("%s is %s, which nobody knows", name, to)
		}
		if normalizeName(name) != name && name != "iso-8859-11" {
			t.Errorf("%s is not squeezed", name)
		}
	}
}

func FuzzDecoder(f *testing.F) {
	f.Add("utf-7", []byte("+AOk-+"))
	f.Add("utf-16", []byte("a\x00b\x00c"))
	f.Add("utf-16", []byte("000\x000"))
	f.Add("iso-2022-jp-2", []byte("\x1b$BCf\x1b(B\x1b.A\x1bNi\x0e\x0f"))
	f.Add("iso-2022-kr", []byte("\x1b$)C\x0e0!\x0f\x1b$"))
	f.Add("hz", []byte("~{VP~}"))
	f.Add("cp864", []byte("\x80\xff"))
	f.Fuzz(func(t *testing.T, name string, b []byte) {
		out := decode(t, name, b)
		if NewDecoder(name) != nil && !utf8.ValidString(out) {
			t.Fatalf("%q: %q became %q", name, b, out)
		}
		if len(out) > 4*len(b)+8 {
			t.Fatalf("%d octets became %d", len(b), len(out))
		}
	})
}

// TestText: labels that are right, wrong and missing.
func TestText(t *testing.T) {
	for _, tt := range []struct{ name, octets, want string }{
		{"windows-1251", "\xcf\xf0", "Пр"}, {"windows-1251", "Пр", "Пр"}, {"", "\x80", "€"}, {"utf-8", "é\xc3", "é\ufffd"}, {"iso-2022-jp", "\x1b$BCf\x1b(B", "中"},
	} {
		if got := Text(tt.octets, tt.name); got != tt.want {
			t.Errorf("%q in %q is %q, want %q", tt.octets, tt.name, got, tt.want)
		}
	}
}
