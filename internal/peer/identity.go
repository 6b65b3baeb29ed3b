package peer

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// protocol is the TLS application protocol (ALPN), which includes our version.
const protocol = "covey/1"

// A Remote identifies the other end of a connection, according to its certificate.
type Remote struct {
	Node    covey.NodeID
	Cluster covey.ClusterID // zero: not in a cluster yet
	Key     ed25519.PublicKey
	Stamp   covey.DiskStamp // lets peers detect that the node's disk was restored to an older state
	Addr    string          // the remote address of the connection
}

// An identity holds a node's certificate and the CAs that it trusts. It is immutable.
type identity struct {
	identityParams
	cas  []*x509.Certificate // one per secret; all are trusted
	cert tls.Certificate     // ours, issued by the first CA
}

// identityParams are the inputs to an identity, in addition to the node's key.
type identityParams struct {
	node    covey.NodeID
	cluster covey.ClusterID
	secrets []Secret
	stamp   covey.DiskStamp
}

// Certificates are valid from 1970 and never expire: notAfter is the value that RFC 5280 section
// 4.1.2.5 reserves for that. See DESIGN.md.
var (
	notBefore = time.Unix(0, 0).UTC()
	notAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

func newIdentity(f identityParams, key ed25519.PrivateKey) (*identity, error) {
	if len(f.secrets) == 0 {
		return nil, covey.Errorf(covey.Invalid, "no cluster secret")
	}
	f.secrets = slices.Clone(f.secrets)
	id := &identity{identityParams: f}
	for i, s := range f.secrets {
		if err := checkSecrets(f.secrets[:i+1]); err != nil {
			return nil, covey.Errorf(covey.Invalid, "cluster secrets: %w", err)
		}
		ca, err := newCA(s.caKey())
		if err != nil {
			return nil, err
		}
		id.cas = append(id.cas, ca)
	}
	template := leafTemplate(f.node, f.cluster)
	if f.stamp.Count > 0 {
		template.SerialNumber = stampSerial(f.stamp)
	}
	der, err := x509.CreateCertificate(nil, template, id.cas[0], key.Public(), f.secrets[0].caKey())
	if err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	id.cert = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	return id, nil
}

// newCA creates the cluster's CA certificate. Every node derives the same one; it is never
// transmitted.
func newCA(key ed25519.PrivateKey) (*x509.Certificate, error) {
	public := key.Public().(ed25519.PublicKey)
	sum := sha256.Sum256(public)
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "Covey cluster CA"},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		SubjectKeyId:          sum[:20],
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(nil, template, template, public, key)
	if err != nil {
		return nil, fmt.Errorf("create cluster CA: %w", err)
	}
	ca, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create cluster CA: %w", err)
	}
	return ca, nil
}

func leafTemplate(node covey.NodeID, cluster covey.ClusterID) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber:          new(big.Int).SetUint64(uint64(node)),
		Subject:               pkix.Name{CommonName: "Covey node " + node.String()},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs:                  []*url.URL{memberURI(node, cluster)},
	}
}

// memberURI returns the URI that identifies a certificate's holder.
func memberURI(node covey.NodeID, cluster covey.ClusterID) *url.URL {
	return &url.URL{Scheme: "covey", Host: cluster.String(), Path: "/" + node.String()}
}

// parseURI is the inverse of memberURI. It accepts only the exact form that memberURI writes.
func parseURI(u *url.URL) (node covey.NodeID, cluster covey.ClusterID, err error) {
	invalid := covey.Errorf(covey.Invalid, "certificate for %.80q, want covey://CLUSTER/NODE", u.String())
	rest, ok := strings.CutPrefix(u.String(), "covey://")
	host, path, cut := strings.Cut(rest, "/")
	if !ok || !cut || len(host) != hex.EncodedLen(len(cluster)) {
		return 0, cluster, invalid
	}
	if _, err := hex.Decode(cluster[:], []byte(host)); err != nil {
		return 0, cluster, invalid
	}
	if node, err = covey.ParseNodeID(path); err != nil || u.String() != memberURI(node, cluster).String() {
		return 0, cluster, invalid
	}
	return node, cluster, nil
}

// A certificate's serial number (RFC 5280 section 4.1.2.2) carries the covey.DiskStamp: a tag byte,
// then its Count and Mark. A node without a stamp uses its ID as the serial number.
const (
	stampTag  = 1
	stampSize = 17
)

func stampSerial(s covey.DiskStamp) *big.Int {
	b := binary.BigEndian.AppendUint64([]byte{stampTag}, s.Count)
	return new(big.Int).SetBytes(binary.BigEndian.AppendUint64(b, s.Mark))
}

// parseSerial is the inverse of stampSerial. It returns zero if the number holds no stamp.
func parseSerial(n *big.Int) covey.DiskStamp {
	b := n.Bytes()
	if len(b) != stampSize || b[0] != stampTag {
		return covey.DiskStamp{}
	}
	return covey.DiskStamp{Count: binary.BigEndian.Uint64(b[1:]), Mark: binary.BigEndian.Uint64(b[9:])}
}

// verify checks the peer's certificate and returns the identity in it and the key of the issuing
// CA. The TLS handshake proves that the peer holds the certificate's private key.
func (id *identity) verify(certs []*x509.Certificate, now time.Time) (Remote, ed25519.PublicKey, error) {
	fail := func(format string, args ...any) (Remote, ed25519.PublicKey, error) {
		return Remote{}, nil, refuse(refusedCertificate, covey.Denied, format, args...)
	}
	if len(certs) != 1 {
		return fail("%d certificates, want one", len(certs))
	}
	leaf := certs[0]
	roots := x509.NewCertPool()
	for _, ca := range id.cas {
		roots.AddCert(ca)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{
		Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return fail("certificate: %w", err)
	}
	// Every node is both a TLS client and a TLS server, so a certificate that allows only one of
	// these uses is not a node certificate.
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if !slices.Contains(leaf.ExtKeyUsage, use) {
			return fail("certificate is not valid for both client and server use")
		}
	}
	key, ok := leaf.PublicKey.(ed25519.PublicKey)
	if !ok || len(leaf.URIs) != 1 || leaf.IsCA {
		return fail("not a node certificate")
	}
	node, cluster, err := parseURI(leaf.URIs[0])
	if err != nil {
		return fail("%w", err)
	}
	ca := chains[0][len(chains[0])-1].PublicKey.(ed25519.PublicKey)
	return Remote{Node: node, Cluster: cluster, Key: key, Stamp: parseSerial(leaf.SerialNumber)}, ca, nil
}

// trusts reports whether ca belongs to one of our secrets.
func (id *identity) trusts(ca ed25519.PublicKey) bool {
	return slices.ContainsFunc(id.cas, func(c *x509.Certificate) bool {
		return bytes.Equal(c.PublicKey.(ed25519.PublicKey), ca)
	})
}

// tls returns the TLS configuration for one connection, which presents the given identity. The
// check function runs after the peer's certificate has been verified, and an error from it aborts
// the handshake.
func (n *Net) tls(presented *identity, check func(r Remote, ca ed25519.PublicKey) error) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{presented.cert},
		NextProtos:   []string{protocol},
		ClientAuth:   tls.RequireAnyClientCert,
		// Nodes are not identified by DNS names. VerifyConnection checks the certificate on both
		// sides.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if s.NegotiatedProtocol != protocol {
				return refuse(refusedVersion, covey.Denied, "the other side does not speak %s", protocol)
			}
			// Use the current identity, which may have changed since the handshake began.
			r, ca, err := n.identity.Load().verify(s.PeerCertificates, time.Now())
			if err != nil {
				return err
			}
			return check(r, ca)
		},
		// A resumed session would skip certificate verification.
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}
}
