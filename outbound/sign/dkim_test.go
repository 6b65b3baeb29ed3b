package sign

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"github.com/covey-mail/covey"
)

// testKey is made once: it takes a while.
var testKey = sync.OnceValues(NewKey)

func testSigner(t testing.TB) *Signer {
	t.Helper()
	key, err := testKey()
	if err != nil {
		t.Fatal(err)
	}
	return &Signer{Domain: "covey.example", Selector: NewSelector(signedAt), Key: key}
}

var signedAt = time.Date(2026, 12, 22, 23, 30, 0, 0, time.UTC)

func signed(t testing.TB, s *Signer, msg string) string {
	t.Helper()
	field, size, err := s.Sign(strings.NewReader(msg), signedAt)
	if err != nil {
		t.Fatalf("Sign: %v", err)
	}
	if size != int64(len(msg)) {
		t.Errorf("size %d, want %d", size, len(msg))
	}
	return string(field) + msg
}

// verify returns what another program finds wrong with the only signature of msg.
func verify(t testing.TB, s *Signer, msg string) error {
	t.Helper()
	found, err := dkim.VerifyWithOptions(strings.NewReader(msg), &dkim.VerifyOptions{
		LookupTXT: func(name string) ([]string, error) {
			where, text, err := s.Record()
			if err != nil || name != where {
				return nil, errors.New("asked for " + name)
			}
			return []string{strings.Join(text, "")}, nil
		},
	})
	if err != nil || len(found) != 1 {
		t.Fatalf("%d signatures, error %v", len(found), err)
	}
	if found[0].Domain != s.Domain || !found[0].Time.Equal(signedAt) {
		t.Errorf("signed by %s at %v", found[0].Domain, found[0].Time)
	}
	return found[0].Err
}

func TestSign(t *testing.T) {
	s := testSigner(t)
	head := lines("From: Jo <jo@covey.example>", "To: a@b.example", "To: c@d.example", "Subject:  a", "\tb  c ", "Date: x")
	for name, msg := range map[string]string{
		"text":            head + lines("", "Hello  there ", "", ".", " x", "", "", ""),
		"no body":         head + "\r\n",
		"empty lines":     head + lines("", "", "", " ", ""),
		"open end":        head + "\r\nlast",
		"many recipients": strings.Repeat("To: x@y.example\r\n", 50) + head + lines("", "x"),
		"all fields":      "List-Unsubscribe-Post: x\r\nList-Unsubscribe: y\r\nMIME-Version: 1.0\r\nReply-To: x\r\nReferences: x\r\nMessage-ID: x\r\n" + head + lines("", "x"),
		"no Subject":      lines("From: jo@covey.example", "", "x"),
	} {
		t.Run(name, func(t *testing.T) {
			out := signed(t, s, msg)
			if err := verify(t, s, out); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
			if again := signed(t, s, msg); again != out {
				t.Error("signed again, it is another signature")
			}
			for line := range strings.Lines(out[:len(out)-len(msg)]) {
				if len(line) > 80 {
					t.Errorf("line %q", line)
				}
			}
		})
	}
}

// TestSignHolds: what may not change breaks the signature, and what may does not.
func TestSignHolds(t *testing.T) {
	s := testSigner(t)
	out := signed(t, s, lines("From: jo@covey.example", "Subject: x", "", "text"))
	for name, tt := range map[string]struct {
		msg string
		ok  bool
	}{
		"another From":    {strings.Replace(out, "\r\nFrom: ", "\r\nFrom: eve@b.example\r\nFrom: ", 1), false},
		"another Subject": {"Subject: win\r\n" + out, false},
		"other words":     {strings.Replace(out, "text", "test", 1), false},
		"more words":      {out + "more\r\n", false},
		"Received":        {"Received: by x\r\n" + out, true},
		"white space":     {strings.Replace(out, "Subject: x", "subject:\r\n\tx ", 1) + "\r\n", true},
	} {
		if err := verify(t, s, tt.msg); (err == nil) != tt.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestSignWhatLeaves signs a message that is changed on its way out.
func TestSignWhatLeaves(t *testing.T) {
	s := testSigner(t)
	_, msg := prepare(t, lines("From: jo@covey.example", "Bcc: x@y.example", "", "Grüße", "", strings.Repeat("lang ", 300)))
	if err := verify(t, s, signed(t, s, msg)); err != nil {
		t.Error(err)
	}
}

func TestSignRefuses(t *testing.T) {
	key := testSigner(t).Key
	for _, s := range []*Signer{
		{"", "x", key}, {"covey.example", "", key}, {"covey.example", "a; d=b", key}, {"b\u00fccher.example", "x", key},
	} {
		if _, _, err := s.Sign(strings.NewReader("\r\n"), signedAt); !errors.Is(err, covey.Invalid) {
			t.Errorf("%s at %s: %v", s.Selector, s.Domain, err)
		}
		if _, _, err := s.Record(); !errors.Is(err, covey.Invalid) {
			t.Errorf("record of %s at %s: %v", s.Selector, s.Domain, err)
		}
	}
	long := io.MultiReader(strings.NewReader(strings.Repeat("X: y\r\n", maxHeader/6+1)))
	if _, _, err := testSigner(t).Sign(long, signedAt); !errors.Is(err, covey.TooBig) {
		t.Errorf("long header: %v", err)
	}
}

// TestBodyHash has the hash of an empty body, which RFC 6376 section 3.4.4 gives, and
// the example of section 3.4.5.
func TestBodyHash(t *testing.T) {
	sum := func(s string) string {
		h := newBodyHash()
		for _, c := range []byte(s) {
			_, _ = h.Write([]byte{c})
		}
		return base64.StdEncoding.EncodeToString(h.sum())
	}
	const empty = "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="
	for _, s := range []string{"", "\r\n", " \r\n\t\r\n\r\n"} {
		if got := sum(s); got != empty {
			t.Errorf("%q has %s", s, got)
		}
	}
	want := sha256.Sum256([]byte(" C\r\nD E\r\n"))
	if got := sum(" C \r\nD \t E\r\n\r\n\r\n"); got != base64.StdEncoding.EncodeToString(want[:]) {
		t.Errorf("example has %s", got)
	}
}

func TestKey(t *testing.T) {
	s := testSigner(t)
	text, err := FormatKey(s.Key)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ParseKey(text)
	if err != nil || !key.Equal(s.Key) || key.N.BitLen() != 2048 {
		t.Errorf("a key comes back as another one, error %v", err)
	}
	name, record, err := s.Record()
	if err != nil || name != "covey20261222._domainkey.covey.example" {
		t.Errorf("record %s, error %v", name, err)
	}
	if len(record) != 2 || len(record[0]) != 255 || !strings.HasPrefix(record[0], "v=DKIM1; k=rsa; p=MII") {
		t.Errorf("record %q", record)
	}
}

func TestParseKeyRefuses(t *testing.T) {
	const ed25519 = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIJ1hsZ3v/VpguoRK9JLsLMREScVpezJpGXA7rAMcrn9g\n-----END PRIVATE KEY-----\n"
	block := func(kind string) string { return "-----BEGIN " + kind + "-----\nAAAA\n-----END " + kind + "-----\n" }
	for text, want := range map[string]string{
		"": "want PEM", "key": "want PEM", block("PRIVATE KEY"): "corrupt", ed25519: "only RSA keys",
		block("PUBLIC KEY"): `only a "PUBLIC KEY"`, block("CERTIFICATE"): "want a private key",
		block("EC PARAMETERS") + block("EC PRIVATE KEY"): "only RSA keys", block("ENCRYPTED PRIVATE KEY"): "passphrase",
		"-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n": "passphrase",
	} {
		if _, err := ParseKey([]byte(text)); !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Editors and shells of Windows leave a byte order mark and CRLF; some programs keep the
// certificate in the same file.
func TestParseKeyOfOthers(t *testing.T) {
	text, err := FormatKey(testSigner(t).Key)
	if err != nil {
		t.Fatal(err)
	}
	windows := "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")
	for _, text := range []string{windows, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" + string(text)} {
		if key, err := ParseKey([]byte(text)); err != nil || !key.Equal(testSigner(t).Key) {
			t.Errorf("%.40q: %v", text, err)
		}
	}
}

// FuzzSign signs what may come over SMTP: another program must find the signature good.
func FuzzSign(f *testing.F) {
	f.Add("a \t b ", " x \n\n.\n\t\n")
	f.Add("\xe9:", "\x00 \x0b")
	f.Fuzz(func(t *testing.T, subject, body string) {
		s := testSigner(t)
		subject = strings.NewReplacer("\r", "", "\n", "\r\n ").Replace(subject)
		body = strings.NewReplacer("\r", "", "\n", "\r\n").Replace(body)
		out := signed(t, s, "From: jo@covey.example\r\nSubject:"+subject+"\r\n\r\n"+body)
		if err := verify(t, s, out); err != nil {
			t.Errorf("%v: %q", err, out)
		}
	})
}
