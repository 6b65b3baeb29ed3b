package node

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/folder"
)

func certFolder(t *testing.T) *folder.Folder {
	t.Helper()
	f, err := folder.Open(durable.OS(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestSelfSignedIsMadeOnceAndKept(t *testing.T) {
	f := certFolder(t)
	cfg := config(f.Dir)
	first, err := openCerts(f, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	again, err := openCerts(f, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(first.current.Certificate[0], again.current.Certificate[0]) {
		t.Error("the second start made another certificate")
	}
	leaf, err := x509.ParseCertificate(first.current.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	if _, err := leaf.Verify(x509.VerifyOptions{DNSName: "mail.example.org", Roots: pool}); err != nil {
		t.Errorf("a client that trusts it: %v", err)
	}
	if st, err := os.Stat(f.Path("tls", "key.pem")); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("key: mode %v, %v; want 0600", st.Mode(), err)
	}
}

func TestReplacedCertificateIsRead(t *testing.T) {
	f, other := certFolder(t), certFolder(t)
	var log logBuffer
	c, err := openCerts(f, config(f.Dir), log.logger())
	if err != nil {
		t.Fatal(err)
	}
	next, err := openCerts(other, config(other.Dir), log.logger())
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	c.now = func() time.Time { return now }
	old, renewed := c.current.Certificate[0], next.current.Certificate[0]
	want := func(what string, cert []byte) {
		t.Helper()
		got, err := c.get(nil)
		if err != nil || !bytes.Equal(got.Certificate[0], cert) {
			t.Errorf("%s: another certificate than expected, %v", what, err)
		}
	}
	replace := func(name string) {
		t.Helper()
		b, err := os.ReadFile(other.Path("tls", name))
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, string(b), f.Path("tls", name))
		now = now.Add(time.Hour)
		if err := os.Chtimes(f.Path("tls", name), now, now); err != nil {
			t.Fatal(err)
		}
	}
	want("at first", old)
	replace("cert.pem")
	want("certificate without its key", old)
	if !strings.Contains(log.String(), "cannot load the new certificate") {
		t.Errorf("no warning:\n%s", log.String())
	}
	replace("key.pem")
	want("both replaced", renewed)
	if err := os.Remove(f.Path("tls", "cert.pem")); err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Hour)
	want("file gone", renewed)
}

func TestConfiguredCertificate(t *testing.T) {
	f, other := certFolder(t), certFolder(t)
	log := slog.New(slog.DiscardHandler)
	if _, err := openCerts(other, config(other.Dir), log); err != nil {
		t.Fatal(err)
	}
	cfg := config(f.Dir)
	cfg.TLS = TLSConfig{Cert: other.Path("tls", "cert.pem"), Key: other.Path("tls", "key.pem")}
	if _, err := openCerts(f, cfg, log); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(f.Path("tls")); err == nil {
		t.Error("a self-signed certificate was made beside the configured one")
	}
	cfg.TLS.Key = f.Path("none.key")
	if _, err := openCerts(f, cfg, log); err == nil || !strings.Contains(err.Error(), cfg.TLS.Key) {
		t.Errorf("no key: got %v, want an error that names the file", err)
	}
}

// The authorities of an MTA's certificate are looked at again when their file is replaced.
func TestReplacedAuthoritiesAreRead(t *testing.T) {
	f, other := certFolder(t), certFolder(t)
	var log logBuffer
	for _, g := range []*folder.Folder{f, other} {
		if _, err := openCerts(g, config(g.Dir), log.logger()); err != nil {
			t.Fatal(err)
		}
	}
	file := f.Path("authorities.pem")
	now := time.Now()
	put := func(text string) {
		t.Helper()
		writeFile(t, text, file)
		now = now.Add(time.Hour)
		if err := os.Chtimes(file, now, now); err != nil {
			t.Fatal(err)
		}
	}
	read := func(g *folder.Folder) string {
		t.Helper()
		b, err := os.ReadFile(g.Path("tls", "cert.pem"))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	pool := func(text string) *x509.CertPool {
		p := x509.NewCertPool()
		p.AppendCertsFromPEM([]byte(text))
		return p
	}
	cfg := config(f.Dir)
	cfg.TLS.LMTPClients = file
	if _, err := openCerts(f, cfg, log.logger()); err == nil || !strings.Contains(err.Error(), "lmtp_clients "+file) {
		t.Errorf("no file: got %v, want an error that names it", err)
	}
	put("nothing of use")
	if _, err := openCerts(f, cfg, log.logger()); !errors.Is(err, covey.Invalid) {
		t.Errorf("no certificate: got %v, want Invalid", err)
	}
	put(read(f))
	c, err := openCerts(f, cfg, log.logger())
	if err != nil {
		t.Fatal(err)
	}
	c.now = func() time.Time { return now }
	clients := c.lmtpClients()
	put(read(other))
	if !clients().Equal(pool(read(other))) {
		t.Error("the replaced file is not in use")
	}
	put("half wr")
	if !clients().Equal(pool(read(other))) || !strings.Contains(log.String(), "cannot load the new LMTP client CAs") {
		t.Errorf("a broken file takes the old authorities away, or is not told of:\n%s", log.String())
	}
	cfg.TLS.LMTPClients = ""
	if c, err := openCerts(f, cfg, log.logger()); err != nil || c.lmtpClients() != nil {
		t.Errorf("without the key: %v, and there are authorities", err)
	}
}

func TestFailedReloadIsAWarning(t *testing.T) {
	t.Parallel()
	f := certFolder(t)
	source, err := openCerts(f, config(f.Dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	cfg := config(t.TempDir())
	cfg.TLS = TLSConfig{Cert: source.cert, Key: source.key, LMTPClients: f.Path("clients.pem")}
	if err := os.Link(source.cert, cfg.TLS.LMTPClients); err != nil {
		t.Fatal(err)
	}
	n := run(t, cfg)
	problemsAfterMove := func(from, to string) string {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
		n.certs.mu.Lock()
		n.certs.checked = time.Time{}
		n.certs.clients.checked = time.Time{}
		n.certs.mu.Unlock()
		status := call(t, n, ops.NodeStatus, admin.Empty{})
		if got := status.Certificates[0]; got.Fingerprint != fmt.Sprintf("%x", sha256.Sum256(source.current.Leaf.Raw)) {
			t.Errorf("the node presents %+v", got)
		}
		return strings.Join(status.Problems, "\n")
	}
	for _, file := range []string{cfg.TLS.Key, cfg.TLS.Cert, cfg.TLS.LMTPClients} {
		if got := problemsAfterMove(file, file+".away"); !strings.Contains(got, file) || !strings.Contains(got, "next start will fail") {
			t.Errorf("without %s: %q", file, got)
		}
		if got := problemsAfterMove(file+".away", file); strings.Contains(got, "cannot reload") {
			t.Errorf("with %s back: %q", file, got)
		}
	}
}

func TestOperatorKeyIsNeverOverwritten(t *testing.T) {
	f := certFolder(t)
	open := func() (*certs, error) { return openCerts(f, config(f.Dir), slog.New(slog.DiscardHandler)) }
	write := func(name string, data []byte) {
		t.Helper()
		if err := os.WriteFile(f.Path("tls", name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(name, want string) {
		t.Helper()
		if got, err := os.ReadFile(f.Path("tls", name)); string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
	own, err := open()
	if err != nil {
		t.Fatal(err)
	}
	other := bytes.ReplaceAll(own.current.Leaf.Raw, []byte("Covey"), []byte("Other"))
	write("cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other}))
	write("key.pem", []byte("encrypted"))
	if _, err := open(); err == nil {
		t.Error("the operator's certificate was replaced")
	}
	expect("key.pem", "encrypted")

	for range 2 {
		write("cert.pem", []byte("garbage"))
		if _, err := open(); err != nil {
			t.Fatal(err)
		}
		expect("cert.pem.damaged", "garbage")
		expect("key.pem.damaged", "encrypted")
	}
}
