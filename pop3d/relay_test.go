package pop3d

import (
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/internal/relay/relaytest"
)

// homes has the sessions of other servers run on this one.
func homes(t testing.TB, s *Server) *relaytest.Router {
	return &relaytest.Router{T: t, Service: Service, Resume: s.Resume}
}

// twoNodes is a front whose sessions run on another server.
func twoNodes(t *testing.T) (front, upstream *stand, h *relaytest.Router) {
	upstream = newStand(t, nil)
	h = homes(t, upstream.Server)
	front = newStand(t, func(cfg *Config) { cfg.Homes = h })
	return front, upstream, h
}

// A session that runs on another node is like any other: what was sent ahead is
// not lost, and its lock is held at home.
func TestSessionRunsAtHome(t *testing.T) {
	front, upstream, h := twoNodes(t)
	upstream.deliver(t, "one\r\n", "two\r\n")
	c := front.dial(t)
	c.send(t, "USER alice\r\nPASS "+secret+"\r\nSTAT\r\nDELE 1\r\n")
	c.talk(t, `
		< +OK mail.example.org POP3 ready
		< +OK send PASS
		< +OK 2 messages (10 octets)
		< +OK 2 10
		< +OK …`)
	d := upstream.dial(t)
	d.talk(t, `
		< +OK …
		> USER alice
		< +OK …
		> PASS `+secret+`
		< -ERR [IN-USE] …`)
	c.talk(t, `
		> QUIT
		< +OK …
		< EOF`)
	if n := upstream.count(t); n != 1 {
		t.Errorf("%d messages at home, want 1", n)
	}
	want := relay.Login{Account: alice.ID, Shard: alice.Shard, Address: alice.Address, Remote: "127.0.0.1"}
	got, _ := h.Last()
	got.Leftover, got.Session = nil, ""
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("login at home (-want +got):\n%s", d)
	}
}

// What the home node says of a log-in is what the client hears, who may then try
// again.
func TestHomeRefuses(t *testing.T) {
	front, upstream, h := twoNodes(t)
	lock := upstream.login(t)
	c := front.dial(t)
	c.talk(t, `
		< +OK …
		> USER alice
		< +OK …
		> PASS `+secret+`
		< -ERR [IN-USE] …`)
	lock.talk(t, `
		> QUIT
		< +OK …`)
	h.Err = covey.Errorf(covey.Unavailable, "no leader")
	c.talk(t, `
		> USER alice
		< +OK …
		> PASS `+secret+`
		< -ERR [SYS/TEMP] …`)
	h.Err = nil
	c.talk(t, `
		> USER alice
		< +OK …
		> PASS `+secret+`
		< +OK …`)
}

// Design section 4: when the shard's leader moves, the session ends with the right
// word, and removes nothing.
func TestEndOfAShard(t *testing.T) {
	front, upstream, _ := twoNodes(t)
	upstream.deliver(t, "one\r\n")
	c := front.login(t)
	c.talk(t, `
		> DELE 1
		< +OK …`)
	upstream.End(2)
	c.talk(t, `
		> NOOP
		< +OK…`)
	upstream.End(alice.Shard)
	c.talk(t, `
		< -ERR [SYS/TEMP] …
		< EOF`)
	if n := upstream.count(t); n != 1 {
		t.Errorf("%d messages at home, want 1", n)
	}
}

func TestDeadHomeEndsTheSession(t *testing.T) {
	front, _, h := twoNodes(t)
	c := front.login(t)
	_, conn := h.Last()
	_ = conn.(*net.TCPConn).SetLinger(0) // as when the node dies
	_ = conn.Close()
	c.talk(t, `
		< -ERR [SYS/TEMP] …
		< EOF`)
}

func TestShutdownOfTheFront(t *testing.T) {
	front, _, _ := twoNodes(t)
	c := front.login(t)
	if err := front.Shutdown(t.Context()); err != nil {
		t.Errorf("shutdown: %v", err)
	}
	c.talk(t, `
		< -ERR [SYS/TEMP] …
		< EOF`)
}

// throughAnother reports whether the clients of a test come through another node.
func throughAnother(t testing.TB) bool { return strings.HasPrefix(t.Name(), "TestThroughAnotherNode") }

// A session that another node lets in and passes on is, octet by octet, like
// one here. Left out is what has a server, a connection or a clock of its own in hand, and
// what fails before a log-in.
func TestThroughAnotherNode(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"LinesThatAreNone": TestLinesThatAreNone, "UserDoesNotTell": TestUserDoesNotTell, "SecondLoginWhileLocked": TestSecondLoginWhileLocked, "NoQuorum": TestNoQuorum,
		"NumbersThatAreNone": TestNumbersThatAreNone, "STLS": TestSTLS, "QuitThatFails": TestQuitThatFails, "UniqueIDs": TestUniqueIDs,
		"MessagesAsTheyAre": TestMessagesAsTheyAre, "LargeMaildrop": TestLargeMaildrop, "IMAPRemovesMeanwhile": TestIMAPRemovesMeanwhile,
		"AccountDisabled": TestAccountDisabled, "Capabilities": TestCapabilities, "Plain": TestPlain, "Scram": TestScram,
		"Transaction": TestTransaction, "Pipelining": TestPipelining, "DamagedMessage": TestDamagedMessage, "InternalText": TestInternalTextStaysHere,
	} {
		t.Run(name, test)
	}
}
