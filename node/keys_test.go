package node

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/emersion/go-msgauth/dkim"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

// key waits until a domain has one, and returns it.
func key(t *testing.T, n *Node, domain string) (k admin.Key) {
	t.Helper()
	waitFor(t, "the domain has a key", func() bool {
		list := call(t, n, ops.KeyList, admin.Name{Name: domain})
		if len(list) > 0 {
			k = list[0]
		}
		return len(list) > 0
	})
	return k
}

// verify checks the signatures of a message that arrived, as its receiver would, by the
// records in DNS.
func verify(t *testing.T, n *Node, server *mxstub.Server, subject string) {
	t.Helper()
	waitFor(t, "it arrives outside", func() bool { return server.Copies("carol@outside.example", "Subject: "+subject) == 1 })
	dns, err := n.newResolver()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range server.Mails() {
		if !bytes.Contains(m.Data, []byte("Subject: "+subject)) {
			continue
		}
		found, err := dkim.VerifyWithOptions(bytes.NewReader(m.Data), &dkim.VerifyOptions{
			LookupTXT: func(name string) ([]string, error) { return dns.TXT(t.Context(), name) },
		})
		if err != nil || len(found) != 1 || found[0].Err != nil || found[0].Domain != "example.org" {
			t.Errorf("signatures of %q: %+v, %v", subject, found, err)
		}
	}
}

// Whoever publishes what is printed has mail whose signature others can check, also after
// the secret that the key is sealed with was replaced, and after a start.
func TestPrintedRecordsWillDo(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	dns := dnsstub.Start(t, 0)
	dns.Set("outside.example", "MX", "10 mx.outside.example.")
	dns.Set("mx.outside.example", "A", "127.0.0.1")
	cfg.Outbound.Resolver = []string{dns.Addr()}
	n := withUsers(t, cfg)
	key(t, n, "example.org")

	ask := admin.DNSRequest{Domain: "example.org", Check: true}
	a := call(t, n, ops.DomainDNS, ask)
	purposes := ""
	for _, r := range a.Records {
		if *r.OK || r.ToDo == "" {
			t.Errorf("%+v is not there, and nothing to do", r)
		}
		dns.Set(r.Name, r.Type, r.Data)
		purposes += r.Purpose + " "
	}
	if purposes != "MX address SPF DKIM DMARC PTR " || len(a.Notes) > 0 {
		t.Errorf("records for %s, notes %q", purposes, a.Notes)
	}
	for _, r := range call(t, n, ops.DomainDNS, ask).Records {
		if !*r.OK || r.ToDo != "" {
			t.Errorf("published %s record: %s", r.Purpose, r.ToDo)
		}
	}
	submit(t, n, "first", "carol@outside.example")
	verify(t, n, server, "first")

	call(t, n, ops.SecretRotate, admin.Empty{})
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	submit(t, n, "second", "carol@outside.example")
	verify(t, n, server, "second")
	if _, err := try(t, n, ops.DomainDNS, admin.DNSRequest{Domain: "example.com"}); !errors.Is(err, covey.NotFound) || !strings.Contains(err.Error(), "covey domain list") {
		t.Errorf("records of a domain that is not here: %v", err)
	}
}

// A node alone can open its keys when it starts again, and when others come.
func TestKeysOfANodeAlone(t *testing.T) {
	t.Parallel()
	cfg := onlySMTP(config(t.TempDir()))
	for _, peer := range [][]string{nil, nil, {"127.0.0.1:0"}} {
		cfg.Listen.Peer, cfg.Listen.Gossip = peer, peer
		n := run(t, cfg)
		if peer == nil && len(call(t, n, ops.DomainList, admin.Empty{})) == 0 {
			call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
		}
		if k := key(t, n, "example.org"); k.State != admin.KeySigns {
			t.Errorf("the key is %s", k.State)
		}
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// The records are for all nodes, whichever is asked.
func TestRecordsOfTwoNodes(t *testing.T) {
	t.Parallel()
	dns := dnsstub.Start(t, 0)
	sending := func(cfg Config, name, from string) Config {
		cfg.Node.Hostname = name
		cfg.Outbound = OutboundConfig{Resolver: []string{dns.Addr()}, Port: 25, Source: []string{from}, Allow: []string{"127.0.0.0/8"}}
		return cfg
	}
	a := run(t, sending(config(t.TempDir()), "mail1.example.org", "127.0.0.2"))
	b := run(t, sending(joining(t, a), "mail2.example.org", "127.0.0.3"))
	awaitSettled(t, 1, a, b)
	call(t, a, ops.DomainAdd, admin.Name{Name: "example.org"})
	for _, n := range []*Node{a, b} {
		waitFor(t, "it tells of both nodes and the key", func() bool {
			text := ""
			for _, r := range call(t, n, ops.DomainDNS, admin.DNSRequest{Domain: "example.org"}).Records {
				text += r.Purpose + " " + r.Data + "\n"
			}
			return strings.Contains(text, "MX 10 mail1.example.org.\nMX 10 mail2.example.org.\n") &&
				strings.Contains(text, `SPF "v=spf1 ip4:127.0.0.2 ip4:127.0.0.3 ~all"`) && strings.Contains(text, "DKIM ")
		})
	}
}

// What others see is an address that is set, or one of this machine, or behind NAT what the
// host's name leads to.
func TestSources(t *testing.T) {
	dns := dnsstub.Start(t, 0)
	dns.Set("mail.example.org", "A", "192.0.2.7", "10.0.0.7")
	for _, tt := range []struct {
		name          string
		set           []string
		local, local6 string
		want          string
	}{
		{"set", []string{"192.0.2.1", "192.0.2.2"}, "192.0.2.3", "2001:db8::3", "[192.0.2.1 192.0.2.2]"},
		{"both families", nil, "192.0.2.3", "2001:db8::3", "[192.0.2.3 2001:db8::3]"},
		{"one family", nil, "192.0.2.3", "192.0.2.3", "[192.0.2.3]"},
		{"behind NAT", nil, "10.0.0.3", "10.0.0.3", "[192.0.2.7]"},
		{"no network", nil, "127.0.0.1", "", "[192.0.2.7]"},
	} {
		n := &Node{cfg: config(t.TempDir())}
		// Documentation's addresses stand for those of the Internet.
		n.cfg.Outbound = OutboundConfig{Resolver: []string{dns.Addr()}, Source: tt.set, Allow: []string{"192.0.2.0/24", "2001:db8::/32"}}
		n.sys.Outbound = func(toward string) string {
			if strings.HasPrefix(toward, "[") {
				return tt.local6
			}
			return tt.local
		}
		if got := fmt.Sprint(n.sourceAddrs(t.Context())); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
