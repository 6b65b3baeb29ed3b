package node

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/testenv/acmeca"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

const customerHost = "mail.customer.example"

func addHostnameRoute(t *testing.T, n *Node, name string) {
	t.Helper()
	route := routing.Route{Kind: routing.Hostname, Match: name, Domain: "example.org"}
	if err := n.engine.directory.RouteEditor().Set(t.Context(), directory.SetRoute{Route: route}); err != nil {
		t.Fatal(err)
	}
}

// expectOfferedHost checks every kind of client setup, as opened under customerHost.
func expectOfferedHost(t *testing.T, n *Node, want string) {
	t.Helper()
	alice := browse(t, n, "https")
	alice.logIn("alice@example.org", "secret")
	open := func(method, path, body string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, alice.base+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range alice.Jar.Cookies(r.URL) {
			r.AddCookie(c)
		}
		r.Host = customerHost
		alice.do(r, nil).expect(t, want+"<")
	}
	for _, path := range []string{"/settings/clients", "/settings/clients/profile", "/mail.mobileconfig", "/mail/config-v1.1.xml"} {
		open(http.MethodGet, path+"?emailaddress=alice@example.org", "")
	}
	open(http.MethodPost, "/autodiscover/autodiscover.xml", "<Autodiscover><Request><EMailAddress>a@example.org</EMailAddress></Request></Autodiscover>")
}

// handshakeAfter starts TLS after a dialogue, in which the starts of replies alternate with commands.
func handshakeAfter(t *testing.T, n *Node, service string, dialogue []string, config *tls.Config) error {
	network, address := addr(t, n, service)
	conn, err := net.Dial(network, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	text := textproto.NewConn(conn)
	for i, step := range dialogue {
		if i%2 == 1 {
			fmt.Fprint(conn, step+"\r\n")
			continue
		}
		for line := ""; !strings.HasPrefix(line, step); {
			if line, err = text.ReadLine(); err != nil {
				return err
			}
		}
	}
	return tls.Client(conn, config).Handshake()
}

func TestDomainHostGetsACertificateWhenItMoves(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	const probe = "a.customer.example"
	dns := dnsstub.Start(t, time.Hour)
	dns.Set("mail.example.org", "A", "127.0.0.1")
	dns.Set(probe, "A", "127.0.0.1")
	dns.Set(customerHost, "A", "127.0.0.99")
	https := servertest.Address(t)
	_, port, _ := hostport.Split(https)
	ca := acmeca.Start(t, acmeca.Options{DNS: dns.Addr(), TLSPort: port})
	cfg := config(t.TempDir())
	cfg.Listen.HTTPS = []string{fmt.Sprint("127.0.0.1:", port)}
	cfg.Outbound.Resolver = []string{dns.Addr()}
	cfg.TLS = TLSConfig{ACME: true, ACMEDirectory: ca.URL, ACMECAFile: ca.File}
	n := withUsers(t, cfg)
	status := func(name string) admin.Certificate {
		list := call(t, n, ops.NodeStatus, admin.Empty{}).Certificates
		return list[slices.IndexFunc(list, func(c admin.Certificate) bool { return c.Name == name })]
	}
	addHostnameRoute(t, n, customerHost)
	expectOfferedHost(t, n, "mail.example.org")
	addHostnameRoute(t, n, probe)
	waitFor(t, "both names have been looked up", func() bool { return !status(probe).Expires.IsZero() })
	if c := status(customerHost); !c.AwaitsDNS || c.Domain != "example.org" || !c.Expires.IsZero() {
		t.Errorf("before the move: %+v", c)
	}

	dns.Set(customerHost, "A", "127.0.0.1")
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.net"}) // starts the next lookups early
	waitFor(t, "the name has a certificate", func() bool { return !status(customerHost).Expires.IsZero() })
	expectOfferedHost(t, n, customerHost)
	if got := domainHostsOf(n).offer("example.net"); got != "" {
		t.Errorf("another domain is offered %s", got)
	}
	smtp := []string{"220 ", "EHLO client.example", "250 ", "STARTTLS", "220 "}
	for service, dialogue := range map[string][]string{
		"https": nil, "imaps": nil, "pop3s": nil, "submissions": nil, "smtp": smtp, "submission": smtp,
		"imap": {"* OK", "a STARTTLS", "a OK"}, "pop3": {"+OK", "STLS", "+OK"},
	} {
		if err := handshakeAfter(t, n, service, dialogue, &tls.Config{RootCAs: ca.Roots, ServerName: customerHost}); err != nil {
			t.Errorf("%s: %v", service, err)
		}
	}
	if pair, _ := n.certs.get(&tls.ClientHelloInfo{}); !slices.Equal(pair.Leaf.DNSNames, []string{"mail.example.org"}) {
		t.Errorf("the default certificate is for %q", pair.Leaf.DNSNames)
	}
}

func TestDomainHostWithoutACME(t *testing.T) {
	t.Parallel()
	issuer := onlySMTP(config(t.TempDir()))
	issuer.Node.Hostname = customerHost
	files := run(t, issuer).certs
	cfg := onTheWeb(config(t.TempDir()))
	cfg.TLS = TLSConfig{Cert: files.cert, Key: files.key}
	n := withUsers(t, cfg)

	addHostnameRoute(t, n, "imap.customer.example")
	if got := domainHostsOf(n).offer("example.org"); got != "" {
		t.Errorf("%s is offered without a certificate", got)
	}
	addHostnameRoute(t, n, customerHost)
	expectOfferedHost(t, n, customerHost)
	if _, warnings := n.certificates(); len(warnings) != 1 || !strings.Contains(warnings[0], "no certificate for imap.customer.example:") {
		t.Errorf("warnings: %q", warnings)
	}
}
