package password

import (
	"crypto/subtle"
	"hash"

	"github.com/covey-mail/covey"
)

// maxSalt is the maximum salt length of a salted hash, in bytes.
const maxSalt = 64

// A salted hash is a single digest of the password and salt, as used by LDAP servers. The salt is
// stored after the digest.
type salted struct {
	new  func() hash.Hash
	sum  []byte
	salt []byte
}

func saltedScheme(name string, newHash func() hash.Hash) scheme {
	return scheme{name: name, binary: true, parse: func(raw string) (verifier, error) { return parseSalted(raw, newHash) }}
}

func parseSalted(raw string, newHash func() hash.Hash) (verifier, error) {
	size := newHash().Size()
	if len(raw) <= size || len(raw) > size+maxSalt {
		return nil, covey.Errorf(covey.Invalid, "want a digest of %d bytes and a salt of 1 to %d", size, maxSalt)
	}
	return salted{newHash, []byte(raw[:size]), []byte(raw[size:])}, nil
}

func (h salted) verify(password string) bool {
	d := h.new()
	d.Write([]byte(password))
	d.Write(h.salt)
	return subtle.ConstantTimeCompare(d.Sum(nil), h.sum) == 1
}
