package node

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// logons tells of alice's log-ins in short.
func logons(t *testing.T, n *Node) string {
	t.Helper()
	s := call(t, n, ops.UserSessions, admin.SessionsRequest{Address: "Alice@example.org"})
	var b strings.Builder
	for _, kind := range []struct {
		name string
		list []admin.Logon
	}{{"open", s.Open}, {"past", s.Past}, {"failed", s.Failed}} {
		for _, l := range kind.list {
			fmt.Fprintln(&b, kind.name, l.Protocol, l.Remote, l.TLS, l.Times, l.Reason)
			if l.Node != n.dataDir.ID.String() || l.Host != "mail.example.org" || l.First.IsZero() || l.Last.IsZero() != (kind.name == "open") || l.Last.Before(l.First) && kind.name != "open" {
				t.Errorf("got %+v", l)
			}
		}
	}
	return b.String()
}

// await waits until alice's log-ins are what is wanted.
func await(t *testing.T, n *Node, want ...string) {
	t.Helper()
	got := ""
	defer func() {
		if t.Failed() {
			t.Logf("(-want +got):\n%s", cmp.Diff(strings.Join(want, "\n")+"\n", got))
		}
	}()
	waitFor(t, "the log-ins are told", func() bool {
		got = logons(t, n)
		return got == strings.Join(want, "\n")+"\n"
	})
}

// What a session of each protocol is told to be, while it is open, later, and after a restart.
func TestSessionsAreTold(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	n := withUsers(t, cfg)
	d := imap(t, n, "imaps")
	await(t, n, "open imap 127.0.0.1 true 1 ")
	d.say("a3 LOGOUT", "a3 OK")
	await(t, n, "past imap 127.0.0.1 true 1 ")
	d = dial(t, n, "submission")
	who := base64.StdEncoding.EncodeToString([]byte("\x00alice@example.org\x00secret"))
	d.say("EHLO client.example.net", "250 ", "AUTH PLAIN "+who, "235")
	await(t, n, "open submission 127.0.0.1 false 1 ", "past imap 127.0.0.1 true 1 ")
	d.say("QUIT", "221")
	for range 3 { // it locks the maildrop
		pop(t, n).say("QUIT", "+OK")
	}
	want := []string{"past pop3 127.0.0.1 false 3 ", "past submission 127.0.0.1 false 1 ", "past imap 127.0.0.1 true 1 "}
	await(t, n, want...)
	pop(t, n) // it ends with the node
	await(t, n, append([]string{"open pop3 127.0.0.1 false 1 "}, want...)...)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	want[0] = "past pop3 127.0.0.1 false 4 "
	await(t, n, want...)
}

// Tries that fail are told with their reason, if there is such an account.
func TestFailedLoginsAreTold(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	for _, who := range []string{"alice", "nobody@example.org"} {
		dial(t, n, "pop3").say("USER "+who, "+OK", "PASS wrong", "-ERR [AUTH]")
	}
	dial(t, n, "imap").say("a1 LOGIN alice@example.org wrong", "a1 NO")
	await(t, n, "failed imap 127.0.0.1 false 1 wrong password", "failed pop3 127.0.0.1 false 1 wrong password")
	call(t, n, ops.AliasAdd, admin.Alias{Address: "sales@example.org", Targets: []string{"alice@example.org"}})
	for _, tt := range []struct {
		req  admin.SessionsRequest
		kind covey.Kind
		text string
	}{
		{admin.SessionsRequest{Address: "nobody@example.org"}, covey.NotFound, "unknown account nobody@example.org"},
		{admin.SessionsRequest{Address: "alice@elsewhere.example"}, covey.NotFound, "unknown account"},
		{admin.SessionsRequest{Address: "sales@example.org"}, covey.NotFound, "is an alias"},
		{admin.SessionsRequest{Address: "alice"}, covey.Invalid, "alice"},
		{admin.SessionsRequest{Address: "alice@example.org", Limit: -1}, covey.Invalid, "limit -1"},
		{admin.SessionsRequest{Address: "alice@example.org", Limit: 10_001}, covey.Invalid, "limit 10001"},
	} {
		_, err := try(t, n, ops.UserSessions, tt.req)
		if !errors.Is(err, tt.kind) || !strings.Contains(err.Error(), tt.text) {
			t.Errorf("%+v: %v, want %v, %q", tt.req, err, tt.kind, tt.text)
		}
	}
	s := call(t, n, ops.UserSessions, admin.SessionsRequest{Address: "alice@example.org", Limit: 1})
	if len(s.Failed) != 1 || s.Failed[0].Protocol != "imap" || !s.More {
		t.Errorf("with a limit of 1: %+v", s)
	}
}
