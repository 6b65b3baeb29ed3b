package password

import (
	"crypto/md5"
	"crypto/subtle"
	"strings"

	"github.com/covey-mail/covey"
)

// An md5Crypt is the MD5-based crypt hash of FreeBSD and older Linux systems, with 1,000 rounds. It
// is weak, and is supported only so that existing accounts can be migrated.
type md5Crypt struct {
	salt string
	key  string // in encoded form
}

// parseMD5Crypt parses $1$salt$key.
func parseMD5Crypt(value string) (verifier, error) {
	const maxSaltLength, keyLength = 8, 22
	rest, ok := strings.CutPrefix(value, "$1$")
	salt, key, split := strings.Cut(rest, "$")
	if !ok || !split || len(salt) > maxSaltLength || len(key) != keyLength || strings.Trim(key, cryptAlphabet) != "" {
		return nil, covey.Errorf(covey.Invalid, "want $1$salt$key")
	}
	return md5Crypt{salt, key}, nil
}

func (h md5Crypt) verify(password string) bool {
	return subtle.ConstantTimeCompare([]byte(h.derive(password)), []byte(h.key)) == 1
}

// derive implements FreeBSD's crypt_md5, including its quirks.
func (h md5Crypt) derive(password string) string {
	const rounds = 1000
	both := md5.Sum([]byte(password + h.salt + password))
	first := append([]byte(password+"$1$"+h.salt), stretch(both[:], len(password))...)
	for n := len(password); n > 0; n >>= 1 {
		if n&1 == 1 {
			first = append(first, 0)
		} else {
			first = append(first, password[0])
		}
	}
	sum := md5.Sum(first)
	var b []byte
	for i := range rounds {
		head, tail := string(sum[:]), password
		if i%2 == 1 {
			head, tail = tail, head
		}
		b = append(b[:0], head...)
		if i%3 != 0 {
			b = append(b, h.salt...)
		}
		if i%7 != 0 {
			b = append(b, password...)
		}
		sum = md5.Sum(append(b, tail...))
	}
	out := make([]byte, 0, 22)
	for i := range 5 {
		last := 12 + i
		if last == 16 {
			last = 5
		}
		out = append24(out, sum[i], sum[i+6], sum[last], 4)
	}
	return string(append24(out, 0, 0, sum[11], 2))
}
