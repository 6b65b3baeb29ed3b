package nodetest

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/simtime"
)

// A sender that reads its 250 and hangs up means another message when it sends the
// same octets again, through whatever node. One whose node died before it did
// anything more cannot have been told, and is recognised by the Message-ID; without
// one the message is stored again, for nobody can say.
func TestSentAgain(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Replicas: 3})
		user := Users()[0]
		leader, others := leaderOf(t, c, user)
		victim, front := others[0], others[1]
		send := func(n *Node, text string) *mailclient.Conn {
			t.Helper()
			d := open(t, n, user)
			if reply, err := d.Ask(text + "\r\n\r\nx\r\n."); err != nil || !strings.HasPrefix(reply, "250") {
				t.Fatalf("%q, %v; want 250", reply, err)
			}
			return d
		}
		want := func(subject string, copies int) {
			t.Helper()
			if got := times(t, leader, user, subject); got != copies {
				t.Errorf("%s: %d copies, want %d", subject, got, copies)
			}
		}
		const alarm, named = "Subject: alarm", "Message-ID: <1@example.net>\r\nSubject: named"
		for _, n := range []*Node{victim, front, victim} {
			send(n, alarm).Close()
			send(n, named).Close()
		}
		want("alarm", 3)
		want("named", 3)

		// These wait for their replies, as far as anybody can tell.
		const cut, late = "Message-ID: <2@example.net>\r\nSubject: cut", "Message-ID: <3@example.net>\r\nSubject: late"
		send(victim, cut)
		send(victim, late)
		send(victim, alarm)
		victim.Kill()
		send(front, cut).Close()
		send(front, alarm).Close()
		want("cut", 1)
		want("alarm", 5)
		victim.Start() // it answers again, and has forgotten
		c.Settle()
		send(front, late).Close()
		want("late", 1)
		send(front, late).Close()
		want("late", 2)
	})
}
