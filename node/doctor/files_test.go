package doctor

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

func mustAll(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// withCertificate returns a Doctor whose host has a certificate and a key that everyone can read.
func withCertificate(t *testing.T) (Doctor, *x509.Certificate) {
	dir := t.TempDir()
	h := Host{Name: "mail.example.org", Data: t.TempDir(), Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	pair := servertest.TLS(t, h.Name).Certificates[0]
	leaf, err := x509.ParseCertificate(pair.Certificate[0])
	mustAll(t, err)
	leaf.NotAfter = time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, leaf, leaf, leaf.PublicKey, pair.PrivateKey)
	mustAll(t, err)
	leaf, err = x509.ParseCertificate(der)
	mustAll(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	mustAll(t, err,
		os.WriteFile(h.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(h.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	for _, path := range []string{filepath.Dir(dir), dir, h.Cert, h.Key} {
		mustAll(t, os.Chmod(path, 0o755))
	}
	return Doctor{Host: h, Now: time.Now()}, leaf
}

const validText = "is valid until"

// expectFinding also checks that the certificate is reported as valid only if that is what is expected.
func expectFinding(t *testing.T, d Doctor, want string) {
	t.Helper()
	d.CheckFiles()
	d.CheckCertificates()
	got := fmt.Sprint(d.Report.Findings)
	if !strings.Contains(got, want) || strings.Contains(got, validText) != (want == validText) {
		t.Errorf("got %s, want %q", got, want)
	}
}

func TestFilesAreOpenedAsTheNodesUser(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("needs root on Linux")
	}
	const id = 54321
	d, _ := withCertificate(t)
	d.Host.Files = map[string]string{"[cluster] secret_file": d.Host.Key}
	if err := os.Chown(d.Host.Data, id, id); err != nil {
		t.Skip(err)
	}
	expectFinding(t, d, validText)

	mustAll(t, os.Chmod(d.Host.Key, 0o640)) // root's group must not count
	expectFinding(t, d, "user 54321 cannot read [tls] key")
	expectFinding(t, d, "user 54321 cannot read [cluster] secret_file")

	mustAll(t, os.Chown(d.Host.Key, 0, id))
	expectFinding(t, d, validText)

	mustAll(t, os.Chmod(filepath.Dir(d.Host.Cert), 0o700))
	expectFinding(t, d, "user 54321 cannot read [tls] cert")

	d.Status = &admin.Status{} // a node that runs as root
	mustAll(t, os.WriteFile(filepath.Join(d.Host.Data, admin.SocketName), nil, 0o600))
	expectFinding(t, d, validText)
}

func TestMissingFilesAreProblems(t *testing.T) {
	dir := t.TempDir()
	d := Doctor{Host: Host{Data: dir, Files: map[string]string{"unset": "", "missing": filepath.Join(dir, "none"), "directory": dir}}}
	d.CheckFiles()
	if d.Report.Problems != 2 {
		t.Errorf("%+v", d.Report)
	}
}

func TestCertificateIsComparedWithTheOneInUse(t *testing.T) {
	d, leaf := withCertificate(t)
	for served, want := range map[admin.Certificate]string{
		{Fingerprint: fmt.Sprintf("%x", sha256.Sum256(leaf.Raw))}: validText,
		{Fingerprint: "00", Expires: leaf.NotAfter}:               "is not in use",
		{Expires: leaf.NotAfter}:                                  validText,
		{Expires: time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)}:    "expires on 2020-01-02",
	} {
		d.Status = &admin.Status{Certificates: []admin.Certificate{served}}
		expectFinding(t, d, want)
	}
}
