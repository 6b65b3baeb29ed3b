// Package password hashes passwords and verifies them against the hashes that
// other mail servers left behind.
//
// A stored hash is written as Dovecot writes it, a scheme in braces before the
// value: {ARGON2ID}$argon2id$v=19$m=19456,t=2,p=1$salt$key. The function schemes lists the
// supported schemes; each may have the suffix .HEX or .B64. New hashes are
// argon2id with 19 MiB, two passes and one lane, the first choice of OWASP's
// list.
//
// Hashes may come from strangers' databases, so that what one asks for in memory
// and time is bounded when it is parsed: 256 MiB, and 10,000,000 rounds of SHA
// crypt or PBKDF2, cost 16 of bcrypt, and 4 GiB of memory passed over by argon2.
package password

import (
	"crypto/md5"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/argon2"

	"github.com/covey-mail/covey"
)

// Limits on what is hashed and stored, in octets.
const (
	MaxPassword = 1024
	MaxHash     = 512
)

// Costs of new hashes.
const (
	newMemory = 19 << 10 // KiB
	newPasses = 2
	newLanes  = 1
	newSalt   = 16
	newKey    = 32
)

// A verifier is a parsed hash.
type verifier interface {
	// verify reports whether password hashes to it. It takes as long for a wrong
	// password as for the right one.
	verify(password string) bool
}

// A scheme parses the value behind {NAME}.
type scheme struct {
	name   string
	binary bool // the value is encoded bytes; otherwise it is text, as crypt(3) writes it
	size   int  // of a binary value of fixed length, by which hexadecimal is told from base64
	parse  func(value string) (verifier, error)
}

// schemes returns all schemes, in the order in which errors list them.
func schemes() []scheme {
	return []scheme{
		{name: "ARGON2ID", parse: parseArgon2}, {name: "ARGON2I", parse: parseArgon2}, {name: "ARGON2", parse: parseArgon2},
		{name: "BLF-CRYPT", parse: parseBcrypt},
		{name: "SHA512-CRYPT", parse: parseShaCrypt}, {name: "SHA256-CRYPT", parse: parseShaCrypt},
		{name: "MD5-CRYPT", parse: parseMD5Crypt},
		{name: "CRYPT", parse: parseCrypt},
		saltedScheme("SSHA", sha1.New), saltedScheme("SSHA256", sha256.New), saltedScheme("SSHA512", sha512.New), saltedScheme("SMD5", md5.New),
		{name: "PBKDF2", parse: parsePBKDF2},
		scramScheme("SCRAM-SHA-256", sha256.New), scramScheme("SCRAM-SHA-1", sha1.New),
		digestScheme("SHA", sha1.New), digestScheme("SHA1", sha1.New), digestScheme("SHA256", sha256.New), digestScheme("SHA512", sha512.New),
		{name: "MD5", parse: parseMD5}, digestScheme("PLAIN-MD5", md5.New), digestScheme("LDAP-MD5", md5.New),
		{name: "CRAM-MD5", binary: true, size: 2 * md5.Size, parse: parseCramMD5},
		{name: "HMAC-MD5", binary: true, size: 2 * md5.Size, parse: parseCramMD5},
	}
}

// Split takes apart a stored hash or, with {PLAIN}, {CLEAR}, {CLEARTEXT} or no scheme at
// all, a password in clear. A value that starts with a brace and does not close it
// is a password in clear.
func Split(s string) (scheme, value string, clear bool) {
	if !strings.HasPrefix(s, "{") {
		return "", s, true
	}
	name, value, ok := strings.Cut(s[1:], "}")
	if !ok {
		return "", s, true
	}
	name = strings.ToUpper(name)
	return name, value, name == "PLAIN" || name == "CLEAR" || name == "CLEARTEXT"
}

// Check reports whether hash is one that passwords can be verified against. The
// error is covey.Invalid, or covey.Limit if the hash asks for too much work.
func Check(hash string) error {
	_, err := parse(hash)
	return err
}

func parse(hash string) (verifier, error) {
	if len(hash) > MaxHash {
		return nil, covey.Errorf(covey.Invalid, "password hash longer than %d octets", MaxHash)
	}
	name, value, clear := Split(hash)
	if clear {
		return nil, covey.Errorf(covey.Invalid, "password hash has no {SCHEME}")
	}
	name, encoding, _ := strings.Cut(name, ".")
	var known []string
	for _, s := range schemes() {
		if s.name == name {
			value, err := s.decode(value, encoding)
			var v verifier
			if err == nil {
				v, err = s.parse(value)
			}
			if err != nil {
				return nil, fmt.Errorf("password hash {%s}: %w", name, err)
			}
			return v, nil
		}
		known = append(known, s.name)
	}
	return nil, covey.Errorf(covey.Invalid, "password scheme %.20q is not one of %s", name, strings.Join(known, ", "))
}

// decode returns the value as its scheme has it: HEX and B64 may be behind any scheme's name, as postfixadmin
// writes SHA512-CRYPT.B64.
func (s *scheme) decode(value, encoding string) (string, error) {
	var raw []byte
	var err error
	switch {
	case encoding == "" && !s.binary:
		return value, nil
	case encoding == "HEX" || encoding == "" && len(value) == hex.EncodedLen(s.size):
		raw, err = hex.DecodeString(value)
	case encoding == "" || encoding == "B64" || encoding == "BASE64":
		raw, err = decodeBase64(value)
	default:
		return "", covey.Errorf(covey.Invalid, "encoding .%.8s is not HEX or B64", encoding)
	}
	if err != nil {
		return "", covey.Errorf(covey.Invalid, "value is not base64 or hexadecimal")
	}
	return string(raw), nil
}

// decodeBase64 takes base64 with or without padding.
func decodeBase64(s string) ([]byte, error) {
	if raw, err := base64.StdEncoding.DecodeString(s); err == nil {
		return raw, nil
	}
	return base64.RawStdEncoding.DecodeString(s)
}

// Knows reports whether passwords can be verified against hashes of a scheme, or it is that of
// passwords in clear.
func Knows(name string) bool {
	name, _, clear := Split("{" + name + "}")
	name, _, _ = strings.Cut(name, ".")
	return clear || slices.ContainsFunc(schemes(), func(s scheme) bool { return s.name == name })
}

// Acceptable reports why password cannot be set: it is empty, too long, or holds
// a NUL, which no mechanism can carry.
func Acceptable(password string) error {
	switch {
	case password == "":
		return covey.Errorf(covey.Invalid, "the password is empty")
	case len(password) > MaxPassword:
		return covey.Errorf(covey.Invalid, "the password is longer than %d octets", MaxPassword)
	case strings.IndexByte(password, 0) >= 0:
		return covey.Errorf(covey.Invalid, "the password holds a NUL character")
	}
	return nil
}

// newHash hashes password with a random salt.
func newHash(password string) string {
	salt := make([]byte, newSalt)
	rand.Read(salt) // never fails: crypto/rand ends the program instead
	return formatNew(salt, argon2.IDKey([]byte(password), salt, newPasses, newMemory, newLanes, newKey))
}

// Nobody returns a hash with the costs of new hashes that no password is known to
// match. Verifying against it takes as long as against a real one.
func Nobody() string {
	return formatNew(make([]byte, newSalt), make([]byte, newKey))
}

func formatNew(salt, key []byte) string {
	b64 := base64.RawStdEncoding
	return fmt.Sprintf("{ARGON2ID}$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version,
		newMemory, newPasses, newLanes, b64.EncodeToString(salt), b64.EncodeToString(key))
}
