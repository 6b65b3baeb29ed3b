package node

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

// outside has a node send to a server of others on loopback, which knows nobody whose name
// begins with no.
func outside(t *testing.T, cfg *Config) *mxstub.Server {
	t.Helper()
	server := mxstub.New(t, mxstub.Config{Name: "mx.outside.example"})
	server.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT TO:<no") {
			return mxstub.Step{Reply: "550 5.1.1 No such user here"}
		}
		return mxstub.Step{}
	})
	at := server.Listen("127.0.0.1:0")
	dns := dnsstub.Start(t, 0)
	dns.Set("outside.example", "MX", "10 mx.outside.example.")
	dns.Set("mx.outside.example", "A", at.Addr().String())
	cfg.Outbound = OutboundConfig{Resolver: []string{dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}}
	return server
}

// submit has alice send a message.
func submit(t *testing.T, n *Node, subject string, to ...string) {
	t.Helper()
	d := dial(t, n, "submission")
	d.say("EHLO client.example.net", "250 ", "AUTH PLAIN AGFsaWNlQGV4YW1wbGUub3JnAHNlY3JldA==", "235", "MAIL FROM:<alice@example.org>", "250")
	for _, r := range to {
		d.say("RCPT TO:<"+r+">", "250")
	}
	d.say("DATA", "354", "From: alice@example.org\r\nSubject: "+subject+"\r\n\r\nbody of "+subject+"\r\n.", "250", "QUIT", "221")
}

// A user writes to an account here, to another server, and to somebody who does not exist
// there, and is told of the last.
func TestMailLeaves(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	n := withUsers(t, cfg)
	submit(t, n, "hello", "bob@example.org", "carol@outside.example", "nobody@outside.example")
	waitFor(t, "it arrives outside", func() bool { return server.Copies("carol@outside.example", "Subject: hello") == 1 })
	waitFor(t, "alice has the report", func() bool { return messages(t, n) == 1 })
	if got := call(t, n, ops.UserShow, admin.Name{Name: "bob@example.org"}).Messages; got != 1 {
		t.Errorf("bob has %d messages, want 1", got)
	}
	p := pop(t, n)
	p.say("RETR 1", "+OK")
	text, err := p.Text()
	for _, want := range []string{"Auto-Submitted: auto-replied", "nobody@outside.example", "No such user here", "Action: failed"} {
		if !strings.Contains(text, want) || err != nil {
			t.Errorf("no %q in the report, %v:\n%s", want, err, text)
		}
	}
	if strings.Contains(text, "carol") {
		t.Errorf("the report speaks of carol, who has the message:\n%s", text)
	}
}

// Mail leaves from the address that is configured, and over no other family.
func TestSourceAddress(t *testing.T) {
	server := mxstub.New(t, mxstub.Config{})
	at := server.Listen("127.0.0.1:0")
	c := OutboundConfig{Source: []string{"127.0.0.5"}}
	conn, err := c.dial(t.Context(), "tcp", at.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := conn.LocalAddr().String(); !strings.HasPrefix(got, "127.0.0.5:") {
		t.Errorf("connected from %s", got)
	}
	if c, err := c.dial(t.Context(), "tcp", "[::1]:1"); err == nil || !strings.Contains(err.Error(), "family") {
		t.Errorf("IPv6 without an address: %v, %v", c, err)
	}
}

// A smarthost may have a name that only this machine knows. Others are looked up when mail
// leaves.
func TestSmarthostInHostsFile(t *testing.T) {
	for name, want := range map[string]string{"localhost:25": "127.0.0.1:25", "relay.invalid:25": "invalid AddrPort"} {
		s, err := OutboundConfig{Smarthost: name}.smarthost()
		if err != nil || s.Addr.String() != want {
			t.Errorf("%s: at %v, %v; want %s", name, s.Addr, err, want)
		}
	}
}

// Mail that a smarthost is to sign leaves as it was written.
func TestMailLeavesUnsigned(t *testing.T) {
	t.Parallel()
	for _, unsigned := range []bool{false, true} {
		cfg := config(t.TempDir())
		server := outside(t, &cfg)
		cfg.Outbound.Unsigned = unsigned
		n := withUsers(t, cfg)
		waitFor(t, "the domain has a key", func() bool { return n.keys.Current("example.org") != "" })
		submit(t, n, "hello", "carol@outside.example")
		waitFor(t, "it arrives outside", func() bool { return server.Copies("carol@outside.example", "Subject: hello") == 1 })
		if signed := server.Copies("carol@outside.example", "DKIM-Signature:") == 1; signed == unsigned {
			t.Errorf("unsigned is %v, signed %v", unsigned, signed)
		}
	}
}
