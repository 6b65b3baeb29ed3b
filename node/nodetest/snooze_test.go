package nodetest

import (
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

func TestSnoozeOutlivesLeader(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2, Configure: func(cfg *node.Config) { cfg.Listen.HTTP = []string{"127.0.0.1:0"} }})
	user := Users()[0]
	_, others := leaderOf(t, c, user)
	n := others[0]
	for uid, subject := range []string{"returns", "filed"} {
		if err := errors.Join(n.Send(user, subject), n.Snooze(user, "secret", "INBOX", covey.UID(uid+1))); err != nil {
			t.Fatal(err)
		}
	}
	imap, err := n.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	defer imap.Close()
	for _, command := range []string{"RENAME Snoozed Later", "SELECT Later", "UID MOVE 2 Archive"} {
		if _, err := imap.IMAP(command); err != nil {
			t.Fatal(err)
		}
	}
	MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: user, Shard: 3 - n.Shard(user)})

	home, others := leaderOf(t, c, user)
	u := MustRun(t, home, ops.UserShow, admin.Name{Name: user})
	account := transfer.Account{ID: u.ID, Shard: u.Shard}
	if count, err := home.SetSnoozes(t.Context(), account, time.Now().Add(2*time.Second)); count != 2 || err != nil {
		t.Fatalf("%d snoozed messages, error %v", count, err)
	}
	home.Kill()
	c.WaitFor("the next leader has dealt with both messages", func() bool {
		count, err := others[0].SetSnoozes(t.Context(), account, time.Time{})
		return count == 0 && err == nil
	})
	home.Start()
	c.Settle()
	c.awaitAlike(home)
	var inbox []Mail
	c.WaitFor("the Inbox can be read", func() bool {
		inbox, _, err = home.Inbox(user)
		return err == nil
	})
	if total := MustRun(t, home, ops.UserShow, admin.Name{Name: user}).Messages; len(inbox) != 1 || inbox[0] != (Mail{3, "returns"}) || total != 2 {
		t.Errorf("the Inbox has %v, and the account %d messages", inbox, total)
	}
}
