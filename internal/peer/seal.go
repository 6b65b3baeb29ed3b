package peer

import (
	"crypto/aes"
	"crypto/cipher"

	"github.com/covey-mail/covey"
)

// sealInfo is the HKDF label of the key that Seal uses.
const sealInfo = "covey seal 1"

// Seal encrypts data that is stored where parties other than the nodes may read it. label is
// authenticated and must be the same for Open, so that one sealed value cannot be substituted for
// another.
//
// The format is AES-256-GCM: a random 12-byte nonce, the ciphertext and a 16-byte tag. The key is
// HKDF-SHA256 of the secret, with no salt and the info "covey seal 1".
func (s Secret) Seal(plain []byte, label string) []byte {
	return s.sealer().Seal(nil, nil, plain, []byte(label))
}

// Open is the inverse of Seal. It returns Denied if the data was sealed with another secret or
// label, or has been modified.
func (s Secret) Open(sealed []byte, label string) ([]byte, error) {
	plain, err := s.sealer().Open(nil, nil, sealed, []byte(label))
	if err != nil {
		return nil, covey.Errorf(covey.Denied, "decrypt %s with cluster secret %s: %w", label, s.Fingerprint(), err)
	}
	return plain, nil
}

func (s Secret) sealer() cipher.AEAD {
	block, err := aes.NewCipher(s.derive(sealInfo))
	if err != nil { // only for an invalid key length
		panic(err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil { // only for a cipher other than AES
		panic(err)
	}
	return aead
}
