package node

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/acme"
	"github.com/covey-mail/covey/node/folder"
)

// certs provides the node's TLS certificate. It picks up a renewed certificate by reading the files
// at most once per minute.
type certs struct {
	fs        durable.FS
	cert, key string
	now       func() time.Time
	log       *slog.Logger
	policy    TLSConfig

	host       string        // the node's host name
	configured bool          // [tls] cert is set
	acme       *acme.Service // set before the listeners open

	defaultName func() string // Node.defaultCertName; set together with acme

	mu      sync.Mutex // guards the following fields
	current *tls.Certificate
	failure error // of the last attempt to load the files
	checked time.Time
	clients clientCAs
}

// clientCAs are the certificate authorities in [tls] lmtp_clients. They are guarded by certs.mu.
type clientCAs struct {
	file    string // empty if not configured
	pool    *x509.CertPool
	failure error
	checked time.Time
}

// openCerts loads the configured certificate. If there is none, it loads the self-signed
// certificate in the data directory, creating it on first use or if it is damaged.
func openCerts(f *folder.Folder, cfg Config, log *slog.Logger) (*certs, error) {
	c := &certs{fs: f.FS, cert: cfg.TLS.Cert, key: cfg.TLS.Key, now: time.Now, log: log, clients: clientCAs{file: cfg.TLS.LMTPClients}}
	c.host, c.configured = normalHost(cfg.Node.Hostname), c.cert != ""
	c.policy = cfg.TLS
	if c.clients.file != "" {
		if err := c.loadClientsLocked(); err != nil {
			return nil, fmt.Errorf("[tls] lmtp_clients %s: %w", c.clients.file, err)
		}
	}
	if c.cert == "" {
		c.cert, c.key = f.Path("tls", "cert.pem"), f.Path("tls", "key.pem")
		if c.needsSelfSigned() {
			if err := c.createSelfSigned(f, cfg.Node.Hostname); err != nil {
				return nil, fmt.Errorf("create self-signed certificate: %w", err)
			}
		}
	}
	if err := c.loadLocked(); err != nil {
		return nil, fmt.Errorf("[tls] cert %s, key %s: %w", c.cert, c.key, err)
	}
	return c, nil
}

// needsSelfSigned reports whether the self-signed certificate or its key is missing or damaged.
func (c *certs) needsSelfSigned() bool {
	if _, err := c.fs.Stat(c.cert); errors.Is(err, os.ErrNotExist) {
		return true
	}
	err := c.loadLocked()
	if err == nil {
		err = checkSelfSignature(c.current.Leaf)
	}
	if err == nil || errors.Is(err, os.ErrPermission) || c.isFromOperator() {
		return false
	}
	c.log.Warn("the self-signed certificate or its key is damaged; renaming both to *.damaged and creating a new certificate, which clients must accept again", "file", c.cert, "err", err)
	return true
}

// isFromOperator reports whether the certificate file has a certificate that Covey did not create.
func (c *certs) isFromOperator() bool {
	text, err := durable.ReadFile(c.fs, c.cert, maxPEMSize)
	if err != nil {
		return false
	}
	for block, rest := pem.Decode(listfile.Text(text)); block != nil; block, rest = pem.Decode(rest) {
		if leaf, err := x509.ParseCertificate(block.Bytes); err == nil {
			return !isCoveyCertificate(leaf)
		}
	}
	return false
}

// setAside renames a file, if it exists, without replacing one that was set aside earlier. Either may
// be the only copy of an operator's key.
func (c *certs) setAside(path string) error {
	target := path + ".damaged"
	for n := 2; ; n++ {
		if _, err := c.fs.Stat(target); err != nil {
			break
		}
		target = fmt.Sprintf("%s.damaged.%d", path, n)
	}
	if err := c.fs.Rename(path, target); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

const (
	selfSignedOrganization = "Covey (self-signed)"
	maxPEMSize             = 1 << 20 // bytes
)

func isCoveyCertificate(leaf *x509.Certificate) bool {
	return slices.Contains(slices.Concat(leaf.Subject.Organization, leaf.Issuer.Organization), selfSignedOrganization)
}

// checkSelfSignature finds damage that parsing does not. It accepts any certificate that an operator
// has put in place of Covey's own.
func checkSelfSignature(leaf *x509.Certificate) error {
	if !isCoveyCertificate(leaf) {
		return nil
	}
	return leaf.CheckSignature(leaf.SignatureAlgorithm, leaf.RawTBSCertificate, leaf.Signature)
}

// get selects the certificate for a client. Configured files win, except for one of a domain's names
// that only an ACME certificate covers.
func (c *certs) get(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	local := c.local()
	if c.acme == nil {
		return local, nil
	}
	name := normalHost(hello.ServerName)
	if !c.configured {
		return cmp.Or(c.acme.HostCertificate(name), c.acme.DomainCertificate(name), c.acme.HostCertificate(c.defaultName()), local), nil
	}
	if managed := c.acme.DomainCertificate(name); managed != nil && local.Leaf.VerifyHostname(name) != nil {
		return managed, nil
	}
	return local, nil
}

// local returns the configured or self-signed certificate.
func (c *certs) local() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Modification times would not reveal a file that has lost its permissions, and so stops the next start.
	if c.now().Sub(c.checked) > time.Minute {
		// If a renewal is only half written, keep the old pair until the new one is complete.
		if err := c.loadLocked(); err != nil && (c.configured || !errors.Is(err, os.ErrNotExist)) {
			c.log.Warn("cannot load the new certificate; keeping the old one", "file", c.cert, "err", err)
		}
	}
	return c.current
}

// reloadWarnings describes the configured files that could not be loaded at the last attempt.
func (c *certs) reloadWarnings() (list []string) {
	if pool := c.lmtpClients(); pool != nil {
		pool() // otherwise only an LMTP client would cause the next attempt
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	const text = "%s cannot reload %s (%v): it keeps what it loaded earlier, but its next start will fail; correct the files, and run `systemctl reload covey`"
	if c.configured && c.failure != nil {
		list = append(list, fmt.Sprintf(text, c.host, "the certificate in [tls] cert and key", c.failure))
	}
	if c.clients.failure != nil {
		list = append(list, fmt.Sprintf(text, c.host, "the certificates in [tls] lmtp_clients", c.clients.failure))
	}
	return list
}

func (c *certs) loadLocked() (err error) {
	c.checked = c.now()
	defer func() { c.failure = err }()
	cert, err := durable.ReadFile(c.fs, c.cert, maxPEMSize)
	if err != nil {
		return err
	}
	key, err := durable.ReadFile(c.fs, c.key, maxPEMSize)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(listfile.Text(cert), listfile.Text(key))
	if err != nil {
		return err
	}
	if c.current == nil || !slices.EqualFunc(c.current.Certificate, pair.Certificate, bytes.Equal) { // callers compare pointers
		c.current = &pair
	}
	return nil
}

// lmtpClients implements smtpd.Config.LMTPClients.
func (c *certs) lmtpClients() func() *x509.CertPool {
	if c.clients.file == "" {
		return nil
	}
	return func() *x509.CertPool {
		c.mu.Lock()
		defer c.mu.Unlock()
		a := &c.clients
		if c.now().Sub(a.checked) > time.Minute {
			if err := c.loadClientsLocked(); err != nil {
				c.log.Warn("cannot load the new LMTP client CAs; keeping the old ones", "file", a.file, "err", err)
			}
		}
		return a.pool
	}
}

func (c *certs) loadClientsLocked() (err error) {
	a := &c.clients
	a.checked = c.now()
	defer func() { a.failure = err }()
	text, err := durable.ReadFile(c.fs, a.file, maxPEMSize)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(listfile.Text(text)) {
		return covey.Errorf(covey.Invalid, "the file contains no certificate")
	}
	a.pool = pool
	return nil
}

// createSelfSigned creates a self-signed certificate. It writes the key first, so that an
// interrupted first start does not look like damage.
func (c *certs) createSelfSigned(f *folder.Folder, host string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return err
	}
	const years = 10
	t := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: host, Organization: []string{selfSignedOrganization}},
		DNSNames:     []string{host, "localhost"},
		NotBefore:    c.now().Add(-time.Hour), NotAfter: c.now().AddDate(years, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true, IsCA: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return err
	}
	pk, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := f.FS.MkdirAll(f.Path("tls"), 0o700); err != nil {
		return err
	}
	if err := errors.Join(c.setAside(c.cert), c.setAside(c.key)); err != nil {
		return err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pk})
	if err := durable.WriteFile(f.FS, c.key, keyPEM, 0o600); err != nil {
		return err
	}
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return durable.WriteFile(f.FS, c.cert, certPEM, 0o644)
}
