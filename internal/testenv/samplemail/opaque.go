package samplemail

import (
	"encoding/base64"
	"strings"
)

// Opaque returns a MIME entity with an S/MIME signature that contains another (RFC 5652 section 5.1).
func Opaque(entity string) string {
	const end = "\x00\x00"
	length := string([]byte{0x82, byte(len(entity) >> 8), byte(len(entity))})
	der := "\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02\xa0\x80\x30\x80\x02\x01\x01\x31\x00" +
		"\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01\xa0\x80\x04" + length + entity + strings.Repeat(end, 5)
	return "Content-Type: application/pkcs7-mime; smime-type=signed-data; name=smime.p7m\nContent-Disposition: attachment; filename=smime.p7m\n" +
		"Content-Transfer-Encoding: base64\n\n" + base64.StdEncoding.EncodeToString([]byte(der)) + "\n"
}
