package smtpd

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey/delivery"
)

// Limits from RFC 3461 sections 4.2 and 4.4, in encoded bytes.
const (
	maxEnvelopeID = 100
	maxOriginal   = 500
)

// dsnArgs holds the DSN parameters of MAIL (RFC 3461).
type dsnArgs struct {
	envelopeID string
	part       delivery.ReturnPart
}

func (d *dsnArgs) parseParam(key, value string) *smtp.SMTPError {
	if key == "ENVID" {
		text, ok := decodeXtext(value)
		if !ok || value == "" || len(value) > maxEnvelopeID {
			return replyBadParam
		}
		d.envelopeID = text
		return nil
	}
	switch strings.ToUpper(value) {
	case "FULL":
		d.part = delivery.ReturnFull
	case "HDRS":
		d.part = delivery.ReturnHeader
	default:
		return replyBadParam
	}
	return nil
}

// parseParam parses a DSN parameter of RCPT.
func (r *rcptArgs) parseParam(key, value string) *smtp.SMTPError {
	if key == "ORCPT" {
		kind, address, ok := strings.Cut(value, ";")
		decode := decodeXtext
		if strings.EqualFold(kind, "utf-8") {
			decode = decodeUnitext
		}
		text, plain := decode(address)
		if !ok || !plain || !isAtom(kind) || len(value) > maxOriginal {
			return replyBadParam
		}
		r.original = kind + ";" + text
		return nil
	}
	for word := range strings.SplitSeq(strings.ToUpper(value), ",") {
		flag := map[string]delivery.Notify{
			"NEVER": delivery.NotifyNever, "SUCCESS": delivery.NotifySuccess, "FAILURE": delivery.NotifyFailure, "DELAY": delivery.NotifyDelay,
		}[word]
		if flag == 0 || r.notify&flag != 0 {
			return replyBadParam
		}
		r.notify |= flag
	}
	if r.notify&delivery.NotifyNever != 0 && r.notify != delivery.NotifyNever {
		return replyBadParam
	}
	return nil
}

// isAtom reports whether s is a valid address type.
func isAtom(s string) bool {
	return s != "" && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// decodeXtext decodes xtext (RFC 3461 section 4). The result must be printable US-ASCII.
func decodeXtext(s string) (string, bool) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '+' {
			if i+2 >= len(s) || !isHex(s[i+1]) || !isHex(s[i+2]) {
				return "", false
			}
			c = hexValue(s[i+1])<<4 | hexValue(s[i+2])
			i += 2
		}
		if c < ' ' || c > '~' {
			return "", false
		}
		b.WriteByte(c)
	}
	return b.String(), true
}

// decodeUnitext decodes an address of type utf-8 (RFC 6533 section 3), in which \x{E9}
// stands for a character.
func decodeUnitext(s string) (string, bool) {
	var b strings.Builder
	for s != "" {
		if hex, ok := strings.CutPrefix(s, `\x{`); ok {
			digits, rest, ok := strings.Cut(hex, "}")
			n, err := strconv.ParseUint(digits, 16, 21)
			if !ok || err != nil || !unicode.IsPrint(rune(n)) {
				return "", false
			}
			b.WriteRune(rune(n))
			s = rest
			continue
		}
		r, size := utf8.DecodeRuneInString(s)
		if r == '\\' || !unicode.IsPrint(r) || r == utf8.RuneError && size == 1 {
			return "", false
		}
		b.WriteRune(r)
		s = s[size:]
	}
	return b.String(), true
}

// isHex accepts uppercase digits only, as RFC 3461 requires.
func isHex(c byte) bool { return '0' <= c && c <= '9' || 'A' <= c && c <= 'F' }

func hexValue(c byte) byte {
	if c <= '9' {
		return c - '0'
	}
	return c - 'A' + 10
}
