package node

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
)

// domainHosts knows which of the domains' own host names, those of hostname routes, have a certificate.
type domainHosts struct {
	dir   *directory.Service
	certs *certs
	acme  bool // [tls] acme is set
}

func domainHostsOf(n *Node) domainHosts {
	return domainHosts{dir: n.engine.directory, certs: n.certs, acme: n.cfg.TLS.ACME}
}

// certificate describes what this node presents for a name. ok is false if a client would reject that.
func (h domainHosts) certificate(name string) (c admin.Certificate, ok bool) {
	pair, _ := h.certs.get(&tls.ClientHelloInfo{ServerName: name}) // never fails
	leaf := pair.Leaf
	c = admin.Certificate{Name: name, Source: admin.CertificateACME, Issuer: leaf.Issuer.CommonName, Expires: leaf.NotAfter}
	if pair == h.certs.local() {
		if !h.certs.configured { // self-signed
			return admin.Certificate{}, false
		}
		c.Source = admin.CertificateFile
	}
	return c, leaf.VerifyHostname(name) == nil && h.certs.now().Before(leaf.NotAfter)
}

// offer returns the host name for the mail clients of a domain, or "" if it has none with a certificate.
// Every name serves every protocol, so it prefers the one that does not suggest otherwise.
func (h domainHosts) offer(domain string) (best string) {
	domain = h.dir.DomainName(domain)
	for _, r := range h.dir.Routes().Of(routing.Hostname) {
		better := best == "" || strings.HasPrefix(r.Match, "mail.")
		if !better || h.dir.DomainName(r.Domain) != domain {
			continue
		}
		if _, ok := h.certificate(r.Match); ok {
			best = r.Match
		}
	}
	return best
}

// describe completes a list of certificates with the domains' host names, and returns warnings. A name
// that waits for DNS causes none, because that is normal before a migration ends.
func (h domainHosts) describe(list []admin.Certificate) ([]admin.Certificate, []string) {
	var uncovered []string
	for _, r := range h.dir.Routes().Of(routing.Hostname) {
		domain := h.dir.DomainName(r.Domain)
		if i := slices.IndexFunc(list, func(c admin.Certificate) bool { return c.Name == r.Match }); i >= 0 {
			list[i].Domain = domain
			continue
		}
		c, ok := h.certificate(r.Match)
		if !ok && !h.acme {
			uncovered = append(uncovered, r.Match)
			continue
		}
		if !ok {
			c = admin.Certificate{Name: r.Match, Source: admin.CertificateACME}
		}
		c.Domain = domain
		c.AwaitsDNS = h.acme && c.Source == admin.CertificateACME
		list = append(list, c)
	}
	if len(uncovered) == 0 {
		return list, nil
	}
	const maxNames = 5
	names := strings.Join(uncovered[:min(len(uncovered), maxNames)], ", ")
	if more := len(uncovered) - maxNames; more > 0 {
		names += fmt.Sprintf(" and %d more names", more)
	}
	return list, []string{"this node has no certificate for " + names + ": set [tls] acme = true, or use a [tls] cert that covers every hostname route"}
}
