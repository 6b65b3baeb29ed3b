package message

import (
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Casemap appends the sort key of the UTF-8 string s under the i;unicode-casemap collation (RFC
// 5051): title-cased and decomposed. Keys are compared byte by byte.
func Casemap(dst []byte, s string) []byte {
	for i := range len(s) {
		c := s[i]
		if c >= utf8.RuneSelf {
			return append(dst, norm.NFKD.Bytes(toTitle(s[i:]))...)
		}
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}

func toTitle(s string) []byte {
	b := make([]byte, 0, len(s)+8)
	for _, r := range s {
		b = utf8.AppendRune(b, unicode.ToTitle(r))
	}
	return b
}

// BorrowEnvelope decodes only the envelope of an encoded Summary. Its strings alias b, which must
// not be modified while they are in use.
func BorrowEnvelope(b []byte) (Envelope, error) {
	s, err := borrowHead(b)
	return s.Header, err
}

// DisplayText returns the display name or, if there is none, the address (RFC 5957 section 3).
func (a *Address) DisplayText() string {
	if name := decodeText(a.Name); name != "" {
		return name
	}
	if a.Mailbox != "" && a.Host != "" {
		return a.Mailbox + "@" + a.Host
	}
	return a.Mailbox
}
