package nodetest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// Clients of the old server can resynchronize with an imported mailbox. A renewal of UIDVALIDITY
// ends their IMAP sessions and keeps their UIDLs.
func TestClientsKeepImportedIdentities(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	n, user := c.Nodes()[1], Users()[0]
	u := MustRun(t, n, ops.UserShow, admin.Name{Name: user})
	socket := admin.NewClient(n.Config.Node.Data)
	defer socket.Close()
	client := transfer.NewClient(socket.Transfer)
	apply := func(cmd storage.Command) *storage.Result {
		t.Helper()
		results, err := client.Apply(t.Context(), u.Shard, cmd)
		if err != nil || results[0].Err != nil {
			t.Fatalf("%T: results %v, error %v", cmd, results, err)
		}
		return results[0]
	}
	box := apply(storage.ImportMailbox{Account: u.ID, Name: storage.Inbox, UIDValidity: 77, Time: time.Now()}).Mailbox
	w := client.NewAppender(transfer.Account{ID: u.ID, Shard: u.Shard}, box)
	const last = 2000
	for uid := covey.UID(10); uid <= last; uid++ {
		m := transfer.NewMessage{UID: uid, Date: time.Now(), UIDL: fmt.Sprint("old", uid)}
		if err := w.Add(t.Context(), m, strings.NewReader("Subject: imported\r\n\r\ntext\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.Send(user, "delivered"); err != nil {
		t.Fatal(err)
	}

	imap, err := n.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	defer imap.Close()
	if _, err := imap.IMAP("ENABLE QRESYNC"); err != nil {
		t.Fatal(err)
	}
	responses, err := imap.IMAP("SELECT INBOX (QRESYNC (77 900000))")
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, r := range responses {
		text.WriteString("\n" + r.Text)
	}
	for want, count := range map[string]int{"[UIDVALIDITY 77]": 1, "\n1 RECENT": 1, "VANISHED (EARLIER) 1:9": 1, " FETCH ": last - 8} {
		if got := strings.Count(text.String(), want); got != count {
			t.Errorf("SELECT has %q %d times, want %d:%.600s", want, got, count, text.String())
		}
	}

	apply(storage.RenewValidity{Time: time.Now()})
	if responses, err := imap.IMAP("NOOP"); err == nil || len(responses) == 0 || !strings.HasPrefix(responses[0].Text, "BYE") {
		t.Errorf("NOOP after the renewal: %v, error %v; want BYE", responses, err)
	}
	pop := popIn(t, c.Nodes()[2], user)
	defer pop.Close()
	for number, want := range map[int]string{1: "old10", last - 8: fmt.Sprint("77.", last+1)} {
		if reply, err := pop.Ask(fmt.Sprint("UIDL ", number)); err != nil || !strings.HasSuffix(strings.TrimSpace(reply), " "+want) {
			t.Errorf("UIDL %d: %q, error %v; want %s", number, reply, err, want)
		}
	}
}
