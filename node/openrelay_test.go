package node

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/textproto"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// The hosts of an edge, as the last byte of their addresses.
const (
	edgeProxy = iota + 1
	edgeDevice
	edgeGateway
	edgeOldServer
	edgeStranger
)

// An edge is a node with every SMTP listener. Its clients are behind a load balancer, unless their network
// is loopback. Carol is on the old server.
type edge struct {
	t       *testing.T
	n       *Node
	network string
	next    *mxstub.Server // the smarthost, and the next hop of every route
	routes  []admin.Route
}

func newEdge(t *testing.T, network, localSenders string) *edge {
	dns := dnsstub.Start(t, time.Minute)
	for _, domain := range []string{"firm.test", "example.org"} {
		dns.Set(domain, "TXT", `"v=spf1 ip4:198.51.100.1 -all"`)
		dns.Set("_dmarc."+domain, "TXT", `"v=DMARC1; p=reject"`)
	}
	e := &edge{t: t, network: network, next: mxstub.New(t, mxstub.Config{})}
	via := e.next.Listen("127.0.0.1:0").String()
	cfg := config(t.TempDir())
	cfg.Listen.Devices = []string{"127.0.0.1:0"}
	cfg.Listen.LMTP = []string{"127.0.0.1:0"}
	if e.proxied() {
		cfg.Listen.ProxyProtocol = []string{"127.0.0.1/32"}
	}
	cfg.Outbound = OutboundConfig{Smarthost: via, Resolver: []string{dns.Addr()}, Unsigned: true}
	cfg.Inbound.Trusted = []string{e.host(edgeGateway) + "/32"}
	cfg.Inbound.RejectDMARC = true
	cfg.Limits.LocalSenders = localSenders
	e.n = withUsers(t, cfg)
	call(t, e.n, ops.UserAdd, admin.UserRequest{Address: "carol@example.org", Hash: new(cheapPassword), OnOldServer: new(true)})
	add := func(kind, match string, o admin.RouteOptions) {
		r := admin.Route{RouteKey: admin.RouteKey{Kind: kind, Match: match}, RouteOptions: o}
		e.routes = append(e.routes, r)
		call(t, e.n, ops.RouteAdd, admin.RouteRequest{Route: r})
	}
	add("device", e.host(edgeDevice), admin.RouteOptions{Account: "bob@example.org"})
	add("gateway", e.host(edgeGateway), admin.RouteOptions{})
	add("recipient", "far.test", admin.RouteOptions{Via: via, TLS: "none"})
	add("sender", "example.org", admin.RouteOptions{Via: via, TLS: "none"})
	add("split", "example.org", admin.RouteOptions{Via: via, TLS: "none", Clients: []string{e.host(edgeOldServer)}})
	return e
}

func (e *edge) proxied() bool     { return e.network != "127.0.0" }
func (e *edge) host(i int) string { return fmt.Sprintf("%s.%d", e.network, i) }

func (e *edge) dial(service string, host int) *textproto.Conn {
	var dialer net.Dialer
	if !e.proxied() {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(e.host(host))}
	}
	network, address := addr(e.t, e.n, service)
	conn, err := dialer.Dial(network, address)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if e.proxied() && host == edgeProxy {
		fmt.Fprint(conn, "PROXY UNKNOWN\r\n")
	} else if e.proxied() {
		fmt.Fprintf(conn, "PROXY TCP4 %s 127.0.0.1 1 2\r\n", e.host(host))
	}
	if service == "submissions" || service == "imaps" {
		return textproto.NewConn(tls.Client(conn, &tls.Config{InsecureSkipVerify: true}))
	}
	return textproto.NewConn(conn)
}

type edgeClient struct {
	*textproto.Conn
	t *testing.T
}

// greet reports whether the listener talks to the host. The client claims to be the device.
func (e *edge) greet(service string, host int) (edgeClient, bool) {
	c := edgeClient{e.dial(service, host), e.t}
	if _, _, err := c.ReadResponse(220); err != nil {
		return c, false
	}
	verb := "EHLO"
	if service == "lmtp" {
		verb = "LHLO"
	}
	return c, c.code(verb+" ["+e.host(edgeDevice)+"]") == 250
}

func (c edgeClient) code(line string) int {
	c.t.Helper()
	_ = c.PrintfLine("%s", strings.ReplaceAll(line, "\n", "\r\n")) // the read fails too
	code, _, err := c.ReadResponse(0)
	if err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
	return code
}

// send returns the code of the first failure, or 250.
func (c edgeClient) send(from, to, header string) (code int) {
	c.t.Helper()
	for _, line := range []string{"RSET", "MAIL FROM:<" + from + ">", "RCPT TO:<" + to + ">", "DATA", header + "\n\nHello\n."} {
		if code = c.code(line); code >= 400 {
			break
		}
	}
	return code
}

// accepted returns the recipients that a listener accepts from a host.
func (e *edge) accepted(service string, host int, from string, recipients []string) (list []string) {
	c, ok := e.greet(service, host)
	defer c.Close()
	if !ok || c.code("MAIL FROM:<"+from+">") != 250 {
		return nil
	}
	for _, to := range recipients {
		if c.code("RCPT TO:<"+to+">") == 250 {
			list = append(list, to)
		}
	}
	return list
}

func (e *edge) checkRelaying(routes []string) {
	recipients := []string{
		aliceAddr, "x@far.test", "x@other.test", "@example.org:x@far.test", `"carol@example.org"@far.test`,
		"x%far.test@example.org", "far.test!x@example.org", `"x@far.test"@example.org`,
	}
	for _, service := range []string{"smtp", "submission", "submissions", "lmtp", "devices"} {
		for host := edgeProxy; host <= edgeStranger; host++ {
			var want []string
			switch {
			case service == "devices" && host == edgeDevice && slices.Contains(routes, "device"):
				want = recipients[:5]
			case service == "smtp", service == "lmtp" && !e.proxied():
				want = recipients[:1]
			}
			for _, from := range []string{"", "bob@example.org"} {
				if got := e.accepted(service, host, from, recipients); !slices.Equal(got, want) {
					e.t.Fatalf("routes %v, %s from %s as <%s>: accepted %q, want %q", routes, service, e.host(host), from, got, want)
				}
			}
		}
	}
}

func TestNoStrangerCanRelay(t *testing.T) {
	t.Parallel()
	for name, network := range map[string]string{"direct": "127.0.0", "proxy": "192.0.2"} {
		t.Run(name, func(t *testing.T) {
			if name == "direct" && runtime.GOOS != "linux" {
				t.Skip("needs several loopback addresses")
			}
			t.Parallel()
			e := newEdge(t, network, "mark")
			var combine func(rest []admin.Route, kept []string)
			combine = func(rest []admin.Route, kept []string) {
				if len(rest) == 0 {
					allOrNone := len(kept) == len(e.routes) || len(kept) == 0
					if allOrNone || !servertest.Quick() {
						e.checkRelaying(kept)
					}
					return
				}
				combine(rest[1:], append(kept, rest[0].Kind))
				call(t, e.n, ops.RouteRemove, rest[0].RouteKey)
				combine(rest[1:], kept)
				call(t, e.n, ops.RouteAdd, admin.RouteRequest{Route: rest[0]})
			}
			combine(e.routes, nil)
		})
	}
}

// The old server trusts the cluster, and may read a local part as a route to another domain.
func TestNoStrangerCanRelayThroughTheOldServer(t *testing.T) {
	t.Parallel()
	e := newEdge(t, "192.0.2", "mark")
	sent := 0
	sendTo := func(recipients ...string) {
		for host := edgeProxy; host <= edgeStranger; host++ {
			c, _ := e.greet("smtp", host)
			for _, to := range recipients {
				sent++
				if code := c.send("x@other.test", to, fmt.Sprint("From: x@other.test\nSubject: ", sent)); code != 250 {
					t.Fatalf("%s from %s: %d", to, e.host(host), code)
				}
			}
		}
	}
	sendTo("carol+x%far.test@example.org", "carol+far.test!x@example.org", `"carol+x@far.test"@example.org`, "@far.test:carol@example.org")
	call(t, e.n, ops.AliasAdd, admin.Alias{Address: "@example.org", Targets: []string{"carol@example.org"}})
	sendTo("x%far.test@example.org", "far.test!x@example.org", `"x@far.test"@example.org`)
	waitFor(t, "the old server's mail", func() bool { return len(e.next.Mails()) >= sent })
	for _, m := range e.next.Mails() {
		if len(m.To) != 1 || !strings.Contains(m.To[0], "<carol@example.org>") {
			t.Errorf("the old server got mail for %q", m.To)
		}
	}
}
