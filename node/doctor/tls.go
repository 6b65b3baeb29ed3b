package doctor

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
)

const (
	obtainAdvice = "under [tls], set acme = true to obtain a certificate automatically, or set cert and key; then restart the node"
	acmeAdvice   = "make sure that the name resolves to this cluster and that port 80 or 443 is reachable from the Internet"
)

const expiryWarning = 7 * 24 * time.Hour

// CheckCertificates checks that clients can trust the node's certificates.
func (d *Doctor) CheckCertificates() {
	switch {
	case d.Host.Cert != "":
		d.checkCertificateFile()
	case d.Status != nil && len(d.Status.Certificates) > 0:
		for _, c := range d.Status.Certificates {
			d.checkCertificate(c)
		}
	case d.Host.ACME:
		d.Add("certificate", admin.FindingSkipped, "ACME certificates can be checked only while the node is running", "")
	default:
		d.checkCertificate(admin.Certificate{Name: d.Host.Name, Source: admin.CertificateSelfSigned})
	}
}

// checkCertificate reports a certificate from the node's status.
func (d *Doctor) checkCertificate(c admin.Certificate) {
	subject, until := "the certificate for "+c.Name, c.Expires.UTC().Format(time.DateOnly)
	renew := "renew it and replace the files in [tls] cert and key; the node reloads them within a minute"
	if c.Source == admin.CertificateACME {
		renew = acmeAdvice
	}
	switch {
	case c.AwaitsDNS:
		d.Add("certificate", admin.FindingSkipped, subject+" is not ordered or renewed until the name resolves to this cluster", "")
	case c.Source == admin.CertificateSelfSigned && !d.Host.ACME:
		d.Add("certificate", admin.FindingProblem, subject+" is self-signed, so mail clients will show a warning", obtainAdvice)
	case c.Source == admin.CertificateSelfSigned || c.Expires.IsZero():
		d.Add("certificate", admin.FindingProblem, subject+" has not been issued yet: "+cmp.Or(c.Error, "the order is pending"), acmeAdvice)
	case d.Now.After(c.Expires):
		d.Add("certificate", admin.FindingProblem, subject+" expired on "+until, renew)
	case c.Error != "":
		d.Add("certificate", admin.FindingProblem, fmt.Sprintf("%s expires on %s and could not be renewed: %s", subject, until, c.Error), renew)
	case c.Source == admin.CertificateFile && c.Expires.Sub(d.Now) < expiryWarning:
		d.Add("certificate", admin.FindingProblem, subject+" expires on "+until, renew)
	default:
		d.Add("certificate", admin.FindingOK, fmt.Sprintf("%s is valid until %s (issuer: %s)", subject, until, cmp.Or(c.Issuer, "-")), "")
	}
}

// checkCertificateFile verifies [tls] cert as a client would.
func (d *Doctor) checkCertificateFile() {
	file, host := d.Host.Cert, d.Host.Name
	certReadable := d.checkReadable("certificate", "[tls] cert", file)
	keyReadable := d.checkReadable("certificate", "[tls] key", d.Host.Key)
	if !certReadable || !keyReadable {
		return
	}
	pair, err := loadKeyPair(file, d.Host.Key)
	if err != nil {
		d.Add("certificate", admin.FindingProblem, fmt.Sprintf("cannot load %s: %v", file, err), "set [tls] cert and key to a matching pair of PEM files that the node's user can read")
		return
	}
	leaf := pair.Leaf
	if err := leaf.VerifyHostname(host); err != nil {
		d.Add("certificate", admin.FindingProblem, fmt.Sprintf("%s: %v", file, err), "obtain a certificate for "+host+", or correct [node] hostname")
		return
	}
	if d.Now.Before(leaf.NotBefore) {
		d.Add("certificate", admin.FindingProblem, file+" is not valid before "+leaf.NotBefore.UTC().Format(time.RFC3339), "check this host's clock")
		return
	}
	if d.checkInUse(leaf) || leaf.NotAfter.Sub(d.Now) < expiryWarning {
		d.checkCertificate(admin.Certificate{Name: host, Source: admin.CertificateFile, Issuer: leaf.Issuer.CommonName, Expires: leaf.NotAfter})
	}
	chain := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain.AddCert(c)
		}
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Intermediates: chain, CurrentTime: d.Now}); errors.As(err, new(x509.UnknownAuthorityError)) {
		d.Add("certificate", admin.FindingWarning, file+" is not signed by a CA that this host trusts", "include the intermediate certificates (fullchain.pem), unless your clients trust a private CA")
	}
}

// checkInUse warns, and returns false, if a running node presents another certificate than leaf.
func (d *Doctor) checkInUse(leaf *x509.Certificate) bool {
	if d.Status == nil || len(d.Status.Certificates) == 0 {
		return true
	}
	served := d.Status.Certificates[0]
	same := served.Fingerprint == fmt.Sprintf("%x", sha256.Sum256(leaf.Raw))
	if served.Fingerprint == "" { // an older node
		same = served.Expires.Equal(leaf.NotAfter)
	}
	if !same {
		d.Add("certificate", admin.FindingWarning,
			fmt.Sprintf("%s is not in use: the node presents another certificate, which expires on %s", d.Host.Cert, served.Expires.UTC().Format(time.DateOnly)),
			"if you changed [tls], restart the node; after a renewal, wait a minute or run `systemctl reload covey`")
	}
	return same
}

// loadKeyPair reads a certificate and its key as the node does.
func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	const maxSize = 1 << 20 // bytes
	cert, err := durable.ReadFile(durable.OS(), certFile, maxSize)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := durable.ReadFile(durable.OS(), keyFile, maxSize)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(listfile.Text(cert), listfile.Text(key))
}
