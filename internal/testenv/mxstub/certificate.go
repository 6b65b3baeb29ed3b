package mxstub

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"testing"
	"time"
)

// TLS selects whether a Server offers STARTTLS, and with which defect. Use a script to reject or
// break the command.
type TLS uint8

// The kinds of TLS.
const (
	NoTLS     TLS = iota // not offered
	GoodTLS              // with a certificate for Config.Name
	OldTLS               // like GoodTLS, but only TLS 1.0 and RSA key exchange
	PlainRSA             // like GoodTLS, but only up to TLS 1.2 and RSA key exchange
	WrongName            // the certificate is for another host
	Expired              // the certificate expired an hour ago
)

// selfSigned creates a self-signed certificate and a pool that trusts it.
func selfSigned(t testing.TB, cfg Config) (*tls.Config, *x509.CertPool) {
	t.Helper()
	name, until := cfg.Name, time.Now().Add(24*time.Hour)
	switch cfg.TLS {
	case WrongName:
		name = "another.example.net"
	case Expired:
		until = time.Now().Add(-time.Hour)
	}
	server := &tls.Config{
		MinVersion:             tls.VersionTLS10,
		SessionTicketsDisabled: true, // on a net.Pipe, both ends would write at once and deadlock
	}
	var key crypto.Signer
	var err error
	if cfg.TLS == OldTLS || cfg.TLS == PlainRSA {
		key, err = rsa.GenerateKey(rand.Reader, 2048)
		server.CipherSuites = []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
		server.MaxVersion = tls.VersionTLS12
		if cfg.TLS == OldTLS {
			server.MaxVersion = tls.VersionTLS10
		}
	} else {
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{name},
		NotBefore: until.Add(-48 * time.Hour), NotAfter: until,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	server.Certificates = []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return server, roots
}
