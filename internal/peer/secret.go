package peer

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/listfile"
)

// A Secret is the shared secret of a cluster. Anyone who has it is fully trusted. It prints as
// "(secret)".
type Secret [secretSize]byte

const (
	secretSize     = 32
	maxSecrets     = 2
	maxSecretsFile = 4 << 10

	// HKDF labels. Each purpose has its own key, so that leaking one does not reveal the others.
	// Increment the number in a label if the way its key is used changes.
	gossipInfo      = "covey gossip 1"
	caInfo          = "covey cluster CA 1"
	fingerprintInfo = "covey fingerprint 1"
)

// NewSecret generates a secret from 32 random bytes.
func NewSecret(random io.Reader) (Secret, error) {
	var s Secret
	if _, err := io.ReadFull(random, s[:]); err != nil {
		return Secret{}, fmt.Errorf("generate cluster secret: %w", err)
	}
	return s, nil
}

// String hides the secret from logs.
func (s Secret) String() string { return "(secret)" }

// GoString hides the secret from %#v.
func (s Secret) GoString() string { return s.String() }

// MarshalText hides the secret from JSON and slog.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// GossipKey returns the 32-byte key that encrypts gossip.
func (s Secret) GossipKey() []byte { return s.derive(gossipInfo) }

// Fingerprint returns eight hexadecimal digits that identify a secret without revealing it.
func (s Secret) Fingerprint() string { return hex.EncodeToString(s.derive(fingerprintInfo)[:4]) }

// caKey returns the key of the cluster's certificate authority.
func (s Secret) caKey() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(s.derive(caInfo))
}

func (s Secret) derive(info string) []byte {
	key, err := hkdf.Key(sha256.New, s[:], nil, info, 32)
	if err != nil { // only for more than 255 blocks, or a hash FIPS 140 forbids
		panic(err)
	}
	return key
}

// ReadSecrets reads a file with one secret per line, each 64 hexadecimal digits. Empty lines and
// lines starting with # are ignored. The first secret is the active one; an optional second one is
// also accepted. It rejects a file that is world-readable or writable by anyone but its owner.
func ReadSecrets(fsys durable.FS, path string) ([]Secret, error) {
	if err := checkPrivate(fsys, path, "cluster secret"); err != nil {
		return nil, err
	}
	data, err := durable.ReadFile(fsys, path, maxSecretsFile)
	if err != nil {
		return nil, fmt.Errorf("cluster secret: %w", err)
	}
	secrets, err := parseSecrets(data)
	if err != nil {
		return nil, covey.Errorf(covey.Invalid, "cluster secret: %s: %w", path, err)
	}
	return secrets, nil
}

// parseSecrets never quotes its input in errors, because a bad line may be most of a secret.
func parseSecrets(data []byte) ([]Secret, error) {
	var secrets []Secret
	number := 0
	for line := range bytes.Lines(listfile.Text(data)) {
		number++
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		var s Secret
		if len(line) != hex.EncodedLen(secretSize) {
			return nil, fmt.Errorf("line %d has %d characters: want 64 hexadecimal digits", number, len(line))
		}
		if _, err := hex.Decode(s[:], line); err != nil {
			return nil, fmt.Errorf("line %d: want 64 hexadecimal digits", number)
		}
		secrets = append(secrets, s)
		if err := checkSecrets(secrets); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
	if len(secrets) == 0 {
		return nil, fmt.Errorf("no secret found: want a line of 64 hexadecimal digits")
	}
	return secrets, nil
}

// checkSecrets checks the last of secrets against the others.
func checkSecrets(secrets []Secret) error {
	last := secrets[len(secrets)-1]
	switch {
	case len(secrets) > maxSecrets:
		return fmt.Errorf("more than %d secrets: remove the one that is no longer in use", maxSecrets)
	case last == Secret{}:
		return fmt.Errorf("the secret is all zeros")
	case len(secrets) == maxSecrets && last == secrets[0]:
		return fmt.Errorf("duplicate secret")
	}
	return nil
}

// WriteSecrets replaces the secrets file with one that only its owner can read. When it returns
// nil, the file is on stable storage.
func WriteSecrets(fsys durable.FS, path string, secrets []Secret) error {
	var b bytes.Buffer
	b.WriteString("# Secret of a Covey cluster. Anyone who has it can read and change all mail.\n")
	for i := range secrets {
		if err := checkSecrets(secrets[:i+1]); err != nil {
			return covey.Errorf(covey.Invalid, "cluster secret: %w", err)
		}
		fmt.Fprintf(&b, "%s\n", hex.EncodeToString(secrets[i][:]))
	}
	if len(secrets) == 0 {
		return covey.Errorf(covey.Invalid, "cluster secret: none given")
	}
	return durable.WriteFile(fsys, path, b.Bytes(), privateMode)
}

// privateMode is the mode of files that contain secrets.
const privateMode os.FileMode = 0o600

// checkPrivate rejects a file that is world-accessible or group-writable. Group read access is
// allowed, because that is how container platforms pass secrets to a non-root process.
func checkPrivate(fsys durable.FS, path, what string) error {
	info, err := fsys.Stat(path)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if mode := info.Mode().Perm(); mode&0o027 != 0 {
		return covey.Errorf(covey.Denied,
			"%s: %s has mode %04o, so others can read or change it: run chmod 600 %s (if it is in a Kubernetes Secret: defaultMode: 0440)",
			what, path, mode, path)
	}
	return nil
}

// sealInfo is the HKDF label of the key that Seal uses.
const sealInfo = "covey seal 1"

// Seal encrypts data that is stored where parties other than the nodes may read it. The label is
// authenticated and must be the same for Open, so that one encrypted value cannot be substituted
// for another.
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

const (
	maxKeyFile = 4 << 10
	pemType    = "PRIVATE KEY"
)

// OpenKey reads the node's key from a file (PKCS #8, PEM), which must not be world-readable. If the
// file does not exist, OpenKey generates a key from the given random source and writes it to stable
// storage before returning, because the cluster directory will record that key.
func OpenKey(fsys durable.FS, path string, random io.Reader) (ed25519.PrivateKey, error) {
	key, err := readKey(fsys, path)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	seed := make([]byte, ed25519.SeedSize)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	key = ed25519.NewKeyFromSeed(seed)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	data := pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: der})
	if err := durable.WriteFile(fsys, path, data, privateMode); err != nil {
		return nil, fmt.Errorf("node key: %w", err)
	}
	return key, nil
}

func readKey(fsys durable.FS, path string) (ed25519.PrivateKey, error) {
	if err := checkPrivate(fsys, path, "node key"); err != nil {
		return nil, err
	}
	data, err := durable.ReadFile(fsys, path, maxKeyFile)
	if err != nil {
		return nil, fmt.Errorf("node key: %w", err)
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != pemType {
		return nil, covey.Errorf(covey.Corrupt, "node key: %s has no PEM block %q", path, pemType)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, covey.Errorf(covey.Corrupt, "node key: %s: %w", path, err)
	}
	key, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return nil, covey.Errorf(covey.Corrupt, "node key: %s holds a %T, want an Ed25519 key", path, parsed)
	}
	return key, nil
}
