package nodetest

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/testenv/acmeca"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// Each node is validated at its own address, and the leader dies in the middle of a renewal.
func TestCertificateRenewalSurvivesTheLeader(t *testing.T) {
	takesLong(t)
	dns := dnsstub.Start(t, 0)
	_, httpPort, _ := hostport.Split(servertest.Address(t))
	_, tlsPort, _ := hostport.Split(servertest.Address(t))
	ca := acmeca.Start(t, acmeca.Options{DNS: dns.Addr(), HTTPPort: httpPort, TLSPort: tlsPort, Lifetime: 20 * time.Second})
	count := 0
	c := Started(t, 3, Options{Shards: 1, Configure: func(cfg *node.Config) {
		count++
		ip := fmt.Sprint("127.0.0.", 10+count)
		cfg.Node.Hostname = fmt.Sprintf("mail%d.example.org", count)
		dns.Set(cfg.Node.Hostname, "A", ip)
		cfg.Outbound.Resolver = []string{dns.Addr()}
		cfg.Listen.HTTPS, cfg.Listen.IMAPS = []string{fmt.Sprint(ip, ":", tlsPort)}, []string{servertest.Address(t)}
		cfg.Listen.HTTP = []string{fmt.Sprint(ip, ":", httpPort)}
		cfg.TLS = node.TLSConfig{ACME: true, ACMEDirectory: ca.URL, ACMECAFile: ca.File}
	}})
	// serial returns the serial number of the certificate that a client verifies, or "".
	serial := func(n *Node) string {
		conn, err := tls.Dial("tcp", n.Config.Listen.IMAPS[0], &tls.Config{RootCAs: ca.Roots, ServerName: n.Config.Node.Hostname})
		if err != nil {
			return ""
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	all := func(nodes []*Node, ok func(string) bool) func() bool {
		return func() bool { return !slices.ContainsFunc(nodes, func(n *Node) bool { return !ok(serial(n)) }) }
	}
	verified := func(s string) bool { return s != "" }
	c.WaitFor("every node has a certificate", all(c.Nodes(), verified))
	first := serial(c.Nodes()[2])

	var finalizing atomic.Bool
	ca.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if !strings.HasPrefix(r.URL.Path, acmeca.Finalize) {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body) // or the server would not notice the disconnect
		finalizing.Store(true)
		<-r.Context().Done()
		return true
	})
	c.WaitFor("the renewal is being finalized", finalizing.Load)
	id := c.Nodes()[0].Status().Shards[0].Leader
	leader := c.Nodes()[slices.IndexFunc(c.Nodes(), func(n *Node) bool { return n.Name() == id })]
	others := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return n == leader })
	orders := ca.Orders.Load()
	ca.Intercept(nil)
	leader.Kill()
	c.WaitFor("the other nodes have the new certificate", all(others, func(s string) bool { return s != "" && s != first }))
	if got := ca.Orders.Load() - orders; got != 0 {
		t.Errorf("%d new orders; the leader's should have been continued", got)
	}
	leader.Start()
	c.WaitFor("the former leader has it too", all(c.Nodes(), func(s string) bool { return s != "" && s != first }))
	if own := leader.Status().Certificates[0]; own.Source != admin.CertificateACME || own.Error != "" {
		t.Errorf("status: %+v", own)
	}

	ask := admin.DNSRequest{Domain: "example.org", Check: true}
	published := make(map[[2]string][]string)
	for _, r := range MustRun(t, leader, ops.DomainDNS, ask).Optional {
		key := [2]string{r.Name, r.Type}
		published[key] = append(published[key], r.Data)
		dns.Set(r.Name, r.Type, published[key]...)
	}
	for _, r := range MustRun(t, others[0], ops.DomainDNS, ask).Optional {
		if !*r.OK {
			t.Errorf("%s %s: %s", r.Name, r.Type, r.ToDo)
		}
	}
	MustRun(t, leader, ops.DomainAdd, admin.Name{Name: "example.net"}) // starts the next DNS lookups early
	for _, n := range c.Nodes() {
		client := http.Client{Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: ca.Roots}, DisableKeepAlives: true,
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				return net.Dial("tcp", n.Config.Listen.HTTPS[0])
			},
		}}
		c.WaitFor("the MTA-STS policy is served with a valid certificate", func() bool {
			resp, err := client.Get("https://mta-sts.example.org/.well-known/mta-sts.txt")
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			return strings.Count(string(text), "mx: mail") == 3
		})
	}
}
