package node

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// The clients of a signup. Only the first is in no list.
const signupStranger, signupTrusted, signupDevice, signupGateway = "127.0.0.1", "127.0.0.9", "127.0.0.10", "127.0.0.11"

const signupCEO, signupOutsider = "ceo@firm.test", "carol@outside.example"

// A signup is a node with the customers example.org and firm.test. The MX of firm.test and of
// outside.example is another server. Mail from both passes SPF and DMARC.
type signup struct {
	t      *testing.T
	n      *Node
	dns    *dnsstub.Server
	mx     *mxstub.Server
	mxDown atomic.Bool // it defers every recipient
	sent   int
}

func newSignup(t *testing.T, changes ...func(*Config)) *signup {
	s := &signup{t: t, dns: dnsstub.Start(t, 0), mx: mxstub.New(t, mxstub.Config{Name: "mx.outside.example"})}
	s.mx.Script(func(line string) mxstub.Step {
		switch {
		case strings.HasPrefix(line, "RCPT TO:<gone"):
			return mxstub.Step{Reply: "550 5.1.1 No such user"}
		case strings.HasPrefix(line, "RCPT") && s.mxDown.Load():
			return mxstub.Step{Reply: "451 4.3.0 Try again"}
		}
		return mxstub.Step{}
	})
	at := s.mx.Listen("127.0.0.1:0")
	s.dns.Set("mx.outside.example", "A", "127.0.0.1")
	for _, domain := range []string{"firm.test", "outside.example"} {
		s.dns.Set(domain, "MX", "10 mx.outside.example.")
		s.dns.Set(domain, "TXT", `"v=spf1 ip4:127.0.0.0/24 -all"`)
		s.dns.Set("_dmarc."+domain, "TXT", `"v=DMARC1; p=reject"`)
	}
	cfg := config(t.TempDir())
	cfg.Node.Drop = filepath.Join(t.TempDir(), "drop")
	cfg.Listen.Devices, cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}, []string{"127.0.0.1:0"}
	cfg.Listen.Socketmap = []string{"unix:" + cfg.Node.Data + "/socketmap.sock"}
	cfg.Inbound.Trusted = []string{signupTrusted + "/32", signupGateway + "/32"}
	cfg.Outbound = OutboundConfig{Resolver: []string{s.dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}}
	cfg.Limits.LocalSenders = "refuse"
	for _, change := range changes {
		change(&cfg)
	}
	s.n = withUsers(t, cfg)
	call(t, s.n, ops.DomainAdd, admin.Name{Name: "firm.test"})
	s.addUser(signupCEO)
	return s
}

func (s *signup) setPending(domain, value string) {
	call(s.t, s.n, ops.DomainSet, admin.DomainRequest{Domain: domain, Options: map[string]string{option.Pending: value}})
}

func (s *signup) addUser(address string) {
	call(s.t, s.n, ops.UserAdd, admin.UserRequest{Address: address, Hash: new(cheapPassword)})
}

func (s *signup) addAlias(address string, targets ...string) {
	call(s.t, s.n, ops.AliasAdd, admin.Alias{Address: address, Targets: targets})
}

// addForwarder creates an account that forwards its mail without keeping a copy.
func (s *signup) addForwarder(address, to string) {
	s.addUser(address)
	call(s.t, s.n, ops.UserSet, admin.UserRequest{Address: address, Forward: &admin.Forwarding{To: &[]string{to}, KeepCopy: new(false)}})
}

func (s *signup) addScripted(address, script string) {
	s.addUser(address)
	_, server := addr(s.t, s.n, "managesieve")
	if err := mailclient.ActivateScript(server, address, "secret", `require ["vacation", "reject"]; `+script); err != nil {
		s.t.Fatal(err)
	}
}

// send sends a message from a client, and returns the code of the first failure, or 250. On the
// submission port, it logs in as alice. The sender can be followed by parameters.
func (s *signup) send(service, client, from, to string) int {
	network, address := addr(s.t, s.n, service)
	var dialer net.Dialer
	if network == "tcp" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(client)}
	}
	conn, err := dialer.Dial(network, address)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	c := edgeClient{textproto.NewConn(conn), s.t}
	if _, _, err := c.ReadResponse(220); err != nil {
		s.t.Fatal(err)
	}
	lines := []string{"EHLO client.example.net"}
	switch service {
	case "lmtp":
		lines[0] = "LHLO client.example.net"
	case "submission":
		lines = append(lines, "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+aliceAddr+"\x00secret")))
	}
	from, params, _ := strings.Cut(from, " ")
	author := cmp.Or(from, "mailer-daemon@unknown.example")
	if params == "AUTHOR" { // a message from a list, whose author is not the sender
		author, params = "member@unknown.example", ""
	}
	s.sent++
	text := fmt.Sprintf("From: <%s>\nTo: <%s>\nDate: %s\nMessage-ID: <%d@client.example.net>\nSubject: Hello\n\nHello\n.",
		author, to, time.Now().Format(time.RFC1123Z), s.sent)
	for _, line := range append(lines, strings.TrimSpace("MAIL FROM:<"+from+"> "+params), "RCPT TO:<"+to+">", "DATA", text) {
		if code := c.code(line); code >= 400 {
			return code
		}
	}
	c.code("QUIT")
	return 250
}

func (s *signup) submit(to string) int { return s.send("submission", signupStranger, aliceAddr, to) }

func (s *signup) receive(from, to string) int { return s.send("smtp", signupStranger, from, to) }

func (s *signup) queued() (list []admin.OutgoingRecipient) {
	for shard := range covey.ShardID(s.n.cfg.Cluster.Shards) {
		for _, m := range call(s.t, s.n, ops.OutgoingMail, admin.OutgoingRequest{Shard: shard + 1}).Messages {
			list = append(list, m.Recipients...)
		}
	}
	return list
}

// changeQueued changes the queued mail for firm.test.
func (s *signup) changeQueued(change admin.OutgoingChange) {
	for shard := range covey.ShardID(s.n.cfg.Cluster.Shards) {
		call(s.t, s.n, ops.OutgoingMail, admin.OutgoingRequest{Shard: shard + 1, To: "firm.test", Change: change})
	}
}

// awaitNextSecond makes what follows newer than the queued mail, whose times are whole seconds.
func (s *signup) awaitNextSecond() {
	start := time.Now()
	waitFor(s.t, "the next second", func() bool { return time.Now().Unix() > start.Unix() })
}

// awaitReply waits until a queued recipient has been deferred with the given text.
func (s *signup) awaitReply(text string) {
	s.t.Helper()
	waitFor(s.t, "a deferral with "+text, func() bool {
		return slices.ContainsFunc(s.queued(), func(r admin.OutgoingRecipient) bool { return r.State == "waiting" && strings.Contains(r.Reply, text) })
	})
}

// signupCopies counts messages by where they have ended up.
type signupCopies struct {
	mx      int // for firm.test, at its MX
	outside int // for outside.example
	hosted  int // in the accounts of firm.test
}

func (s *signup) copies() (c signupCopies) {
	for _, m := range s.mx.Mails() {
		for _, to := range m.To {
			if strings.Contains(to, "@firm.test>") {
				c.mx++
			} else {
				c.outside++
			}
		}
	}
	for _, name := range []string{"ceo", "away", "redirects", "rejects", "forwards", "late"} {
		u, _ := try(s.t, s.n, ops.UserShow, admin.Name{Name: name + "@firm.test"}) // most tests have only the first
		c.hosted += int(u.Messages)
	}
	return c
}

// expect waits until the queue is empty and exactly the given copies have been added.
func (s *signup) expect(what string, before, added signupCopies) {
	s.t.Helper()
	want := signupCopies{before.mx + added.mx, before.outside + added.outside, before.hosted + added.hosted}
	waitFor(s.t, fmt.Sprintf("%s adds %+v to %+v", what, added, before), func() bool {
		got := s.copies()
		if got.mx > want.mx || got.outside > want.outside || got.hosted > want.hosted {
			s.t.Fatalf("%s: got %+v, want %+v", what, got, want)
		}
		return got == want && len(s.queued()) == 0
	})
}

// srsAddress returns the latest SRS sender that the MX has received for signupCEO.
func (s *signup) srsAddress() (address string) {
	for _, m := range s.mx.Mails() {
		if strings.Contains(m.From, "=firm.test=ceo") {
			address, _, _ = strings.Cut(strings.TrimPrefix(m.From, "<"), ">")
		}
	}
	return address
}

// A signupOutcome is the reply to a message, and where it goes.
type signupOutcome struct {
	code int
	signupCopies
}

func TestPendingDomainOnEveryPath(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	s := newSignup(t)
	// All of this is stored while firm.test is active, as for a customer who then leaves.
	s.addForwarder("forwards@firm.test", signupOutsider)
	s.addScripted("away@firm.test", `vacation "Away";`)
	s.addScripted("redirects@firm.test", `redirect "`+signupOutsider+`";`)
	s.addScripted("rejects@firm.test", `reject "No";`)
	s.addAlias("info@firm.test", signupCEO)
	s.addAlias("relay@firm.test", signupOutsider)
	s.addAlias("both@firm.test", signupCEO, signupOutsider)
	s.addAlias("postmaster@firm.test", signupCEO)
	s.addAlias("alice@firm.test", aliceAddr)
	s.addAlias("boss@example.org", signupCEO)
	s.addAlias("nested@example.org", "info@firm.test")
	s.addAlias("broken@example.org", "gone@outside.example")
	s.addAlias("far@example.org", signupOutsider)
	s.addForwarder("forwards@example.org", signupCEO)
	s.addScripted("away@example.org", `vacation "Away";`)
	s.addScripted("redirects@example.org", `redirect "`+signupCEO+`";`)
	s.addScripted("rejects@example.org", `reject "No";`)
	s.addAlias("away2@firm.test", "away@example.org")
	for _, domain := range []string{"any.test", "journaled.test"} {
		call(t, s.n, ops.DomainAdd, admin.Name{Name: domain})
	}
	s.addAlias("@any.test", signupCEO)
	s.addUser("user@journaled.test")
	for _, domain := range []string{"example.org", "firm.test"} {
		call(t, s.n, ops.AliasAdd, admin.Alias{Address: "members@" + domain, Targets: []string{signupCEO}, MembersOnly: new(true)})
	}
	call(t, s.n, ops.RouteAdd, routeTo("journal", "journaled.test", admin.RouteOptions{To: signupCEO}))
	call(t, s.n, ops.RouteAdd, routeTo("device", signupDevice, admin.RouteOptions{Account: "bob@example.org"}))
	call(t, s.n, ops.RouteAdd, routeTo("gateway", signupGateway, admin.RouteOptions{}))
	call(t, s.n, ops.HostMailEnable, admin.Name{Name: "host@example.org"})

	outcome := func(c signupCopies) signupOutcome { return signupOutcome{250, c} }
	mx, hosted, outside := outcome(signupCopies{mx: 1}), outcome(signupCopies{hosted: 1}), outcome(signupCopies{outside: 1})
	both, rejected := outcome(signupCopies{hosted: 1, outside: 1}), signupOutcome{code: 550}
	via := func(service, client, from string) func() int {
		return func() int { return s.send(service, client, from, signupCEO) }
	}
	incoming := func(to string) func() int { return func() int { return s.receive(signupOutsider, to) } }
	fromOwner := func(to string) func() int { return func() int { return s.receive(signupCEO, to) } }
	paths := []struct {
		name            string
		send            func() int
		pending, active signupOutcome
	}{
		{"port 25", incoming(signupCEO), hosted, hosted},
		{"its own alias", incoming("info@firm.test"), hosted, hosted},
		{"gateway", via("smtp", signupGateway, signupOutsider), hosted, hosted},
		{"LMTP", via("lmtp", "", signupOutsider), hosted, hosted},
		{"trusted network", via("smtp", signupTrusted, signupOutsider), rejected, hosted},
		{"submission", via("submission", signupStranger, aliceAddr), mx, hosted},
		{"scheduled", via("submission", signupStranger, aliceAddr+" HOLDFOR=1"), mx, hosted},
		{"address that only its MX has", func() int { return s.submit("new@firm.test") }, mx, rejected},
		{"device", via("devices", signupDevice, "bob@example.org"), mx, hosted},
		{"host mail", func() int { dropMessage(t, s.n.cfg.Node.Drop, signupCEO); return 250 }, mx, hosted},
		{"alias", incoming("boss@example.org"), mx, hosted},
		{"alias of an alias", incoming("nested@example.org"), mx, hosted},
		{"catch-all", incoming("x@any.test"), mx, hosted},
		{"forward", incoming("forwards@example.org"), mx, hosted},
		{"redirect", incoming("redirects@example.org"), mx, hosted},
		{"journal", incoming("user@journaled.test"), mx, hosted},

		{"its forward", incoming("forwards@firm.test"), hosted, outside},
		{"its redirect", incoming("redirects@firm.test"), hosted, outside},
		{"its vacation reply", incoming("away@firm.test"), hosted, both},
		{"its reject notice", incoming("rejects@firm.test"), hosted, outside},
		{"its external alias", incoming("relay@firm.test"), hosted, outside},
		{"its mixed alias", incoming("both@firm.test"), hosted, both},
		{"reply from its alias", incoming("away2@firm.test"), outcome(signupCopies{}), outside},
		{"sending as its alias", func() int { return s.send("submission", signupStranger, "alice@firm.test", signupOutsider) }, signupOutcome{code: 553}, outside},

		// Once the domain is active, local_senders applies to its former server.
		{"vacation reply to its owner", fromOwner("away@example.org"), mx, rejected},
		{"reject notice to its owner", fromOwner("rejects@example.org"), mx, rejected},
		{"bounce to its owner", fromOwner("broken@example.org"), mx, rejected},
		{"its owner on a list", fromOwner("members@example.org"), mx, rejected},
		{"its owner on its own list", fromOwner("members@firm.test"), hosted, rejected},
		{"its owner through a forward", fromOwner("far@example.org"), outside, rejected},
		{"SRS bounce to its owner", func() int { return s.receive("", s.srsAddress()) }, mx, hosted},
	}
	for _, pending := range []string{"on", "off"} {
		s.setPending("firm.test", pending)
		for _, p := range paths {
			want, what := p.pending, p.name+" with pending="+pending
			if pending == "off" {
				want = p.active
			}
			before := s.copies()
			if code := p.send(); code != want.code {
				t.Errorf("%s: got %d, want %d", what, code, want.code)
				continue
			}
			s.expect(what, before, want.signupCopies)
		}
		for _, q := range [][2]string{{"domain", "firm.test"}, {"mailbox", signupCEO}, {"transport", signupCEO}, {"alias", "boss@example.org"}, {"senders", "alice@firm.test"}} {
			got, err := socketmap.Lookup(t.Context(), s.n.cfg.Listen.Socketmap[0], q[0], q[1])
			if errors.Is(err, covey.NotFound) != (pending == "on") {
				t.Errorf("socketmap %s with pending=%s: %q, %v", q, pending, got, err)
			}
		}
	}
}

func TestQueuedMailIsDeliveredAfterActivation(t *testing.T) {
	t.Parallel()
	for reply, prepare := range map[string]func(*signup){
		"has not been activated": func(s *signup) { s.dns.Set("firm.test", "MX", "10 mail.example.org.") },
		"Try again":              func(s *signup) { s.mxDown.Store(true) },
	} {
		t.Run(reply, func(t *testing.T) {
			s := newSignup(t)
			prepare(s)
			s.setPending("firm.test", "on")
			s.submit("late@firm.test")
			s.awaitReply(reply)
			s.awaitNextSecond()
			s.addUser("late@firm.test") // it is newer than the message, but no new owner of its address
			s.setPending("firm.test", "off")
			s.expect("the activation", signupCopies{}, signupCopies{hosted: 1})
			if n := messages(t, s.n); n != 0 {
				t.Errorf("the sender has %d bounces", n)
			}
		})
	}
}

func TestAcceptedMailWhenADomainReturnsToPending(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	s := newSignup(t)
	s.addUser("late@firm.test")
	s.addAlias("all@firm.test", signupCEO, "late@firm.test")
	migrate := func(on bool) { call(t, s.n, ops.UserSet, admin.UserRequest{Address: signupCEO, Migrating: &on}) }
	s.dns.Set("firm.test", "MX", "10 mail.example.org.")
	migrate(true)
	s.receive(signupOutsider, "all@firm.test")
	s.send("submission", signupStranger, aliceAddr+" HOLDFOR=10", "late@firm.test")
	s.setPending("firm.test", "on")
	s.receive(signupOutsider, "all@firm.test")

	// The scheduled message waits for the MX. The copies for the migrating account do not.
	s.awaitReply("has not been activated")
	migrate(false)
	waitFor(t, "the waiting copies are stored", func() bool { return s.copies().hosted == 4 })

	s.dns.Set("firm.test", "MX", "10 mx.outside.example.")
	s.changeQueued(admin.RetryOutgoing)
	s.expect("all three messages", signupCopies{}, signupCopies{mx: 1, hosted: 4})
}

func TestPendingDomainJournalsOnlyItsOwnMail(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	call(t, s.n, ops.RouteAdd, routeTo("journal", "firm.test", admin.RouteOptions{To: signupCEO}))
	s.addUser("late@firm.test")
	s.setPending("firm.test", "on")
	s.submit("late@firm.test")
	s.expect("another customer's message", signupCopies{}, signupCopies{mx: 1})
	s.receive(signupOutsider, "late@firm.test")
	s.expect("a message with its journal report", signupCopies{mx: 1}, signupCopies{hosted: 2})
}
