package nodetest

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// sessions is what a node tells of a user's log-ins.
func sessions(t *testing.T, n *Node, user string) admin.Sessions {
	t.Helper()
	return runOnce(t, n, ops.UserSessions, admin.SessionsRequest{Address: user})
}

// told is a list in short, in the order of the alphabet: protocol, number of the node,
// times, and the reason.
func told(c *Cluster, list []admin.Logon) []string {
	short := []string{}
	for _, l := range list {
		at := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.Name() == l.Node })
		short = append(short, strings.TrimSpace(fmt.Sprintf("%s at %d ×%d %s", l.Protocol, at+1, l.Times, l.Reason)))
	}
	slices.Sort(short)
	return short
}

// logIn opens a session of each protocol at a node.
func logIn(t *testing.T, n *Node, user string) (all []*mailclient.Conn) {
	t.Helper()
	imap, err := n.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	submission, err := n.Dial("submission")
	if err != nil {
		t.Fatal(err)
	}
	who := base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00secret"))
	if _, err := submission.Ask("EHLO client.example.net", "AUTH PLAIN "+who); err != nil {
		t.Fatal(err)
	}
	all = append(all, imap, submission)
	for _, d := range all {
		t.Cleanup(d.Close)
	}
	return all
}

// Any node tells of the sessions at all of them, each once, by the node that it came in by,
// wherever the mailbox is; of what is over, also after a restart; and whose answer is missing.
func TestSessionsOfTheCluster(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	c.WaitFor("leaders are spread over the nodes, which ends sessions", func() bool {
		return !slices.ContainsFunc(c.nodes[0].Status().Peers, func(p admin.Peer) bool { return p.Leads == 0 })
	})
	user := Users()[0]
	var open [][]*mailclient.Conn
	for _, n := range c.Nodes() {
		open = append(open, logIn(t, n, user))
	}
	pop := popIn(t, c.nodes[1], user)
	defer pop.Close()
	want := []string{"imap at 1 ×1", "imap at 2 ×1", "imap at 3 ×1", "pop3 at 2 ×1", "submission at 1 ×1", "submission at 2 ×1", "submission at 3 ×1"}
	for _, n := range c.Nodes() {
		n.tells(t, user, "open", want)
		if s := sessions(t, n, user); len(s.Past)+len(s.Failed)+len(s.Silent) > 0 || s.More || s.Address != user {
			t.Errorf("node %d tells more: %+v", n.number, s)
		}
	}
	if s := sessions(t, c.nodes[0], Users()[1]); len(s.Open)+len(s.Past)+len(s.Failed) > 0 {
		t.Errorf("of another user: %+v", s)
	}
	if _, err := pop.Ask("QUIT"); err != nil {
		t.Fatal(err)
	}
	for _, d := range open[1] {
		d.Close()
	}
	over := []string{"imap at 2 ×1", "pop3 at 2 ×1", "submission at 2 ×1"}
	c.nodes[0].tells(t, user, "past", over)
	c.nodes[1].Stop()
	// Sessions that came in elsewhere may have ended with it, if their mailbox was there.
	atStopped := func(list []admin.Logon) []string {
		return slices.DeleteFunc(told(c, list), func(one string) bool { return !strings.Contains(one, " at 2 ") })
	}
	c.WaitFor("the sessions of the node that stopped are gone", func() bool {
		s := sessions(t, c.nodes[2], user)
		return len(atStopped(s.Open))+len(atStopped(s.Past)) == 0 && len(s.Silent) == 1 && s.Silent[0].Node == c.nodes[1].Name()
	})
	c.nodes[1].Start()
	c.Settle()
	c.WaitFor("its past is told again", func() bool { return cmp.Equal(over, atStopped(sessions(t, c.nodes[0], user).Past)) })
	MustRun(t, c.nodes[1], ops.UserLogout, admin.Name{Name: user})
	for _, n := range c.Nodes() {
		n.tells(t, user, "open", []string{})
	}
	if d, err := c.nodes[0].Login(user); err != nil {
		t.Errorf("logging in again: %v", err)
	} else {
		d.Close()
	}
}

// tells waits until a node tells what is wanted of a user's sessions.
func (n *Node) tells(t *testing.T, user, what string, want []string) {
	t.Helper()
	var got []string
	defer func() {
		if t.Failed() {
			t.Logf("node %d, %s (-want +got):\n%s", n.number, what, cmp.Diff(want, got))
		}
	}()
	WaitFor(t, "what the node tells of sessions is right", func() bool {
		s := sessions(t, n, user)
		got = told(n.cluster, map[string][]admin.Logon{"open": s.Open, "past": s.Past, "failed": s.Failed}[what])
		return cmp.Equal(want, got)
	})
}
