package sqluser

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
)

// The stored settings are the redacted text, preceded by a line that holds the password. That line
// has the fingerprint of a cluster secret, and the password encrypted with that secret, in base64:
//
//	#password 0123abcd c2VhbGVk…
//	url = "postgres://covey:HIDDEN@db.example.org/mail"
const sealedMark = "#password "

// sealedFor is the encryption label that binds the password to this purpose. It is part of the
// stored format.
const sealedFor = "the database of accounts"

// seal returns the stored form of a redacted text and its password.
func seal(text, password string, secrets []peer.Secret) (string, error) {
	if password == "" {
		return text, nil
	}
	if len(secrets) == 0 {
		return "", covey.Errorf(covey.Unavailable, "this node has no cluster secret yet")
	}
	sealed := secrets[0].Seal([]byte(password), sealedFor)
	return sealedMark + secrets[0].Fingerprint() + " " + base64.StdEncoding.EncodeToString(sealed) + "\n" + text, nil
}

// unseal is the inverse of seal. fingerprint identifies the secret that was used, and is empty if
// there is no password. If that secret is not in secrets, unseal returns Denied, but still returns
// the text.
func unseal(stored string, secrets []peer.Secret) (text, password, fingerprint string, err error) {
	line, rest, _ := strings.Cut(stored, "\n")
	fields := strings.Fields(strings.TrimPrefix(line, sealedMark))
	if !strings.HasPrefix(line, sealedMark) || len(fields) != 2 {
		return stored, "", "", nil
	}
	i := slices.IndexFunc(secrets, func(s peer.Secret) bool { return s.Fingerprint() == fields[0] })
	if i < 0 {
		return rest, "", fields[0], covey.Errorf(covey.Denied, "the database password is encrypted with cluster secret %.8s, which this node does not have: set the password again with `covey cluster accounts set`", fields[0])
	}
	sealed, err := base64.StdEncoding.DecodeString(fields[1])
	if err != nil {
		return rest, "", fields[0], covey.Errorf(covey.Corrupt, "decode database password: %w", err)
	}
	plain, err := secrets[i].Open(sealed, sealedFor)
	return rest, string(plain), fields[0], err
}
