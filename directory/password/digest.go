package password

import (
	"crypto/md5"
	"crypto/subtle"
	"encoding"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"strings"

	"github.com/covey-mail/covey"
)

// digestScheme returns a scheme whose value is one unsalted digest of the password.
func digestScheme(name string, newHash func() hash.Hash) scheme {
	size := newHash().Size()
	return scheme{name: name, binary: true, size: size, parse: func(raw string) (verifier, error) {
		if len(raw) != size {
			return nil, covey.Errorf(covey.Invalid, "want a digest of %d bytes", size)
		}
		return salted{new: newHash, sum: []byte(raw)}, nil
	}}
}

// parseMD5 parses {MD5}, which Dovecot accepts both for MD5-CRYPT and for a plain MD5 digest.
func parseMD5(value string) (verifier, error) {
	if strings.HasPrefix(value, "$1$") {
		return parseMD5Crypt(value)
	}
	plain := digestScheme("MD5", md5.New)
	if len(value) == md5.Size { // already decoded, as {MD5.HEX} or {MD5.B64}
		return plain.parse(value)
	}
	raw, err := plain.decode(value, "")
	if err != nil {
		return nil, err
	}
	return plain.parse(raw)
}

// A cramMD5 holds the two intermediate MD5 states of HMAC-MD5 after the padded key has been hashed
// (RFC 2104 section 4). The outer state comes first, and both consist of little-endian words.
type cramMD5 []byte

func parseCramMD5(raw string) (verifier, error) {
	if len(raw) != 2*md5.Size {
		return nil, covey.Errorf(covey.Invalid, "want %d hexadecimal digits", hex.EncodedLen(2*md5.Size))
	}
	return cramMD5(raw), nil
}

func (h cramMD5) verify(password string) bool {
	key := []byte(password)
	if len(key) > md5.BlockSize {
		sum := md5.Sum(key)
		key = sum[:]
	}
	states := append(md5State(key, 0x5c), md5State(key, 0x36)...)
	return subtle.ConstantTimeCompare(states, h) == 1
}

// md5State returns the state of MD5 after one block: the key XORed with pad.
func md5State(key []byte, pad byte) []byte {
	var block [md5.BlockSize]byte
	copy(block[:], key)
	for i := range block {
		block[i] ^= pad
	}
	d := md5.New()
	d.Write(block[:])
	// The marshaled form is a four-byte magic number followed by the state as big-endian words.
	// Package hash guarantees compatibility with future releases, so the layout cannot change.
	saved, _ := d.(encoding.BinaryMarshaler).MarshalBinary() // never fails for MD5
	var state []byte
	for i := 4; i < 4+md5.Size; i += 4 {
		state = binary.LittleEndian.AppendUint32(state, binary.BigEndian.Uint32(saved[i:]))
	}
	return state
}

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
