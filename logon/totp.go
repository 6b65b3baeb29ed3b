package logon

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// The TOTP parameters are the defaults of RFC 6238, which all authenticator apps support: SHA-1,
// six digits, and a new code every 30 seconds.
const (
	codePeriod       = 30 * time.Second
	codeDigits       = 6
	factorSecretSize = 20 // bytes
	numRecoveryCodes = 10
)

// codeAt returns the code for a time step (RFC 4226 section 5.3).
func codeAt(secret []byte, step uint64) string {
	mac := hmac.New(sha1.New, secret)
	mac.Write(binary.BigEndian.AppendUint64(nil, step))
	sum := mac.Sum(nil)
	n := binary.BigEndian.Uint32(sum[sum[len(sum)-1]&15:]) & (1<<31 - 1)
	return fmt.Sprintf("%0*d", codeDigits, n%1_000_000)
}

// A factor is an account's second factor: a TOTP secret, and recovery codes in case the device is
// lost. Each code can be used once.
type factor struct {
	secret   []byte
	lastStep uint64              // time step of the last accepted code
	recovery [][sha256.Size]byte // hashes of the unused recovery codes
}

const factorVersion = 1

// encode returns the stored authenticator value: a version byte, the secret, the last time step,
// the number of hashes, and the hashes.
func (f *factor) encode() []byte {
	b := wire.AppendUint(wire.AppendBytes([]byte{factorVersion}, f.secret), f.lastStep)
	b = wire.AppendUint(b, uint64(len(f.recovery)))
	for _, sum := range f.recovery {
		b = append(b, sum[:]...)
	}
	return b
}

func decodeFactor(b []byte) (*factor, error) {
	r := wire.NewReader(b)
	if r.Byte() != factorVersion {
		r.Fail("unknown second factor version")
	}
	f := &factor{secret: slices.Clone(r.Bytes()), lastStep: r.Uint()}
	f.recovery = make([][sha256.Size]byte, r.Count(sha256.Size))
	for i := range f.recovery {
		copy(f.recovery[i][:], r.Raw(sha256.Size))
	}
	if err := r.End(); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "second factor: %w", err)
	}
	return f, nil
}

// use returns a copy of f with code marked as used, or nil if the code is invalid. It tolerates a
// clock skew of one time step.
func (f *factor) use(code string, now time.Time) *factor {
	code = strings.ToLower(strings.Join(strings.FieldsFunc(code, func(c rune) bool { return c == ' ' || c == '-' }), ""))
	updated := *f
	if len(code) == codeDigits {
		at := uint64(now.Unix()) / uint64(codePeriod/time.Second)
		for step := max(at-1, f.lastStep+1); step <= at+1; step++ {
			if subtle.ConstantTimeCompare([]byte(codeAt(f.secret, step)), []byte(code)) == 1 {
				updated.lastStep = step
				return &updated
			}
		}
		return nil
	}
	i := slices.Index(f.recovery, sha256.Sum256([]byte(code)))
	if i < 0 {
		return nil
	}
	updated.recovery = slices.Delete(slices.Clone(f.recovery), i, i+1)
	return &updated
}

// newRecovery returns new recovery codes of 80 random bits in display form, and their hashes.
func newRecovery() (codes []string, hashes [][sha256.Size]byte) {
	for range numRecoveryCodes {
		code := strings.ToLower(rand.Text()[:16])
		hashes = append(hashes, sha256.Sum256([]byte(code)))
		codes = append(codes, code[:4]+"-"+code[4:8]+"-"+code[8:12]+"-"+code[12:])
	}
	return codes, hashes
}

func secretEncoding() *base32.Encoding { return base32.StdEncoding.WithPadding(base32.NoPadding) }

// NewFactorSecret returns a new TOTP secret in base32, the form that users enter into an
// authenticator app.
func NewFactorSecret() string {
	b := make([]byte, factorSecretSize)
	rand.Read(b)
	return secretEncoding().EncodeToString(b)
}

// FactorURL returns the otpauth URL to show as a QR code for an authenticator app.
func FactorURL(addr covey.Address, secret string) string {
	label := url.PathEscape(addr.Domain + ":" + addr.String())
	return "otpauth://totp/" + label + "?" + url.Values{"secret": {secret}, "issuer": {addr.Domain}}.Encode()
}
