package nodetest

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// openSessions logs a user in to the services of a node, and has IMAP idle.
func openSessions(t *testing.T, n *Node, user string) map[string]*mailclient.Conn {
	t.Helper()
	idle, err := n.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := idle.IMAP("SELECT INBOX"); err != nil {
		t.Fatal(err)
	}
	if line, err := idle.Ask("a IDLE"); err != nil || line[0] != '+' {
		t.Fatalf("IDLE: %q, %v", line, err)
	}
	send, err := n.Dial("submission")
	if err != nil {
		t.Fatal(err)
	}
	plain := base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00secret"))
	if _, err := send.Ask("EHLO client.example.net", "AUTH PLAIN "+plain); err != nil {
		t.Fatal(err)
	}
	return map[string]*mailclient.Conn{"* BYE": idle, "-ERR [AUTH]": popIn(t, n, user), "421 4.7.0": send}
}

// Sessions end soon after the account got another password or was disabled, on
// whichever node the client is and the command was given, also if the account was
// enabled again at once. They go on when it has another quota.
func TestSessionsEndWithThePassword(t *testing.T) {
	takesLongOrRaces(t)
	c := Started(t, 3, Options{})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	set := func(r admin.UserRequest) {
		t.Helper()
		r.Address = user
		MustRun(t, others[1], ops.UserSet, r)
	}
	// requote gives the user another quota, and returns when a node knows it and all before.
	requote := func(front *Node) {
		t.Helper()
		quota := MustRun(t, front, ops.UserShow, admin.Name{Name: user}).Quota + 1<<20
		set(admin.UserRequest{Quota: &quota})
		c.WaitFor("the front knows the quota", func() bool {
			return MustRun(t, front, ops.UserShow, admin.Name{Name: user}).Quota == quota
		})
	}
	for _, front := range []*Node{leader, others[0]} {
		for what, change := range map[string]func(){
			"another password": func() { set(admin.UserRequest{Hash: new(saltedHash("secret"))}) },
			"disabled and enabled": func() {
				set(admin.UserRequest{Disabled: new(true)})
				set(admin.UserRequest{Disabled: new(false)})
			},
			"logged out": func() { MustRun(t, others[1], ops.UserLogout, admin.Name{Name: user}) },
		} {
			open := openSessions(t, front, user)
			requote(front)
			if err := front.Send(user, "news"); err != nil {
				t.Error(err)
			}
			for alive, d := range map[string]*mailclient.Conn{"* ": open["* BYE"], "+OK": open["-ERR [AUTH]"], "250": open["421 4.7.0"]} {
				if alive != "* " {
					if err := d.Write("NOOP"); err != nil {
						t.Error(err)
					}
				}
				if line, err := d.Line(); !strings.HasPrefix(line, alive) || strings.HasPrefix(line, "* BYE") {
					t.Errorf("after another quota: %q, %v; want %q", line, err, alive)
				}
			}
			change()
			for want, d := range open {
				line, err := d.Line()
				for strings.HasSuffix(line, " RECENT") || strings.HasSuffix(line, " EXISTS") {
					line, err = d.Line()
				}
				if !strings.HasPrefix(line, want) {
					t.Errorf("%s, through node %d: %q, %v; want %s", what, front.number, line, err, want)
				}
				d.Close()
			}
			requote(front) // the mailbox's node may have ended the sessions before the front knew
			c.WaitFor("the user can log in again", func() bool {
				d, err := front.Login(user)
				if err == nil {
					d.Close()
				}
				return err == nil
			})
		}
	}
}
