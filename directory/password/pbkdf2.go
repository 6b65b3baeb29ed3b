package password

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/subtle"
	"encoding/hex"
	"hash"
	"strconv"
	"strings"

	"github.com/xdg-go/stringprep"

	"github.com/covey-mail/covey"
)

// A pbkdf2Hash is Dovecot's {PBKDF2}: PBKDF2 with HMAC-SHA-1.
type pbkdf2Hash struct {
	salt, key []byte
	rounds    int
}

// parsePBKDF2 parses $1$salt$rounds$key, with the key in hexadecimal.
func parsePBKDF2(value string) (verifier, error) {
	malformed := covey.Errorf(covey.Invalid, "want $1$salt$rounds$key")
	f := strings.Split(value, "$")
	if len(f) != 5 || f[0] != "" || f[1] != "1" {
		return nil, malformed
	}
	key, err := hex.DecodeString(f[4])
	if err != nil || len(key) != sha1.Size {
		return nil, malformed
	}
	rounds, err := parseRounds(f[3])
	return pbkdf2Hash{salt: []byte(f[2]), key: key, rounds: rounds}, err
}

func parseRounds(digits string) (int, error) {
	n, err := strconv.ParseUint(digits, 10, 32)
	switch {
	case err != nil || n == 0:
		return 0, covey.Errorf(covey.Invalid, "invalid number of rounds %.12q", digits)
	case n > maxRounds:
		return 0, covey.Errorf(covey.Limit, "%d rounds exceed the limit of %d", n, maxRounds)
	}
	return int(n), nil
}

func (h pbkdf2Hash) verify(password string) bool {
	key, err := pbkdf2.Key(sha1.New, password, h.salt, h.rounds, sha1.Size)
	return err == nil && subtle.ConstantTimeCompare(key, h.key) == 1
}

// A scramHash is a SCRAM verifier (RFC 5802 section 3) that is used as a password hash.
type scramHash struct {
	new             func() hash.Hash
	salt, storedKey []byte
	rounds          int
}

// scramScheme returns a scheme whose value is rounds,salt,StoredKey,ServerKey.
func scramScheme(name string, newHash func() hash.Hash) scheme {
	return scheme{name: name, parse: func(value string) (verifier, error) {
		malformed := covey.Errorf(covey.Invalid, "want iterations,salt,key,key")
		f := strings.Split(value, ",")
		if len(f) != 4 {
			return nil, malformed
		}
		salt, saltErr := decodeBase64(f[1])
		key, keyErr := decodeBase64(f[2])
		if saltErr != nil || keyErr != nil || len(key) != newHash().Size() {
			return nil, malformed
		}
		rounds, err := parseRounds(f[0])
		return scramHash{new: newHash, salt: salt, storedKey: key, rounds: rounds}, err
	}}
}

// verify tries the password as typed, which is what Dovecot hashes, and after SASLprep, which is
// what the RFC prescribes.
func (h scramHash) verify(password string) bool {
	if h.matches(password) {
		return true
	}
	prepared, err := stringprep.SASLprep.Prepare(password)
	return err == nil && prepared != password && h.matches(prepared)
}

func (h scramHash) matches(password string) bool {
	saltedPassword, err := pbkdf2.Key(h.new, password, h.salt, h.rounds, len(h.storedKey))
	if err != nil {
		return false
	}
	clientKey := hmac.New(h.new, saltedPassword)
	clientKey.Write([]byte("Client Key"))
	stored := h.new()
	stored.Write(clientKey.Sum(nil))
	return subtle.ConstantTimeCompare(stored.Sum(nil), h.storedKey) == 1
}
