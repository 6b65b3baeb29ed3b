package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

func runIMAP(t *testing.T, n *Node, user string, commands ...string) {
	t.Helper()
	d, err := n.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for _, command := range commands {
		if _, err := d.IMAP(command); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
	}
}

func wantInbox(t *testing.T, n *Node, user string, want ...string) {
	t.Helper()
	list, _, err := n.Inbox(user)
	var got []string
	for _, m := range list {
		got = append(got, m.Subject)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("INBOX of %s has %q, want %q; %v", user, got, want, err)
	}
}

func undeleteRequest(name, into string) admin.UndeleteRequest {
	return admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: name}, Into: into}
}

// Deleted mail survives the loss of its leader and is recovered through any node. A previous owner's
// mail reaches the new owner of the address only on request.
func TestUndelete(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	for _, subject := range []string{"one", "two", "three"} {
		if err := leader.Send(user, subject); err != nil {
			t.Fatal(err)
		}
	}
	runIMAP(t, leader, user, "CREATE Work/Empty", "SELECT INBOX", "MOVE 3 Work", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE", "DELETE Work/Empty", "DELETE Work")
	leader.Kill()
	for i, want := range []admin.DeletedTotal{{Messages: 2, Folders: 2}, {}} {
		got := MustRun(t, others[i], ops.Undelete, undeleteRequest(user, ""))
		if got.Bytes = 0; got.DeletedTotal != want {
			t.Errorf("run %d recovered %+v, want %+v", i+1, got.DeletedTotal, want)
		}
	}
	leader.Start()
	c.Settle()
	n := others[0]
	wantInbox(t, n, user, "two", "one")
	runIMAP(t, n, user, "SELECT Work/Empty", "SELECT Work", "FETCH 1 BODY.PEEK[]")

	MustRun(t, n, ops.UserRemove, admin.Name{Name: user})
	old := MustRun(t, n, ops.Undelete, undeleteRequest(user, "")).Account
	wantInbox(t, n, user, "two", "one")

	runIMAP(t, n, user, "SELECT INBOX", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, n, ops.UserRemove, admin.Name{Name: user})
	hash := saltedHash("secret")
	MustRun(t, n, ops.UserAdd, admin.UserRequest{Address: user, Hash: &hash})
	if got := MustRun(t, n, ops.Undelete, undeleteRequest(user, "")); got.Messages != 0 || len(got.Previous) != 1 {
		t.Errorf("for the new owner: %+v", got)
	}
	if _, err := Run(t.Context(), n, ops.Undelete, undeleteRequest(fmt.Sprint("id:", uint64(old.ID)), "")); !errors.Is(err, covey.Exists) {
		t.Errorf("recovering the previous owner: %v, want Exists", err)
	}
	wantInbox(t, n, user)
	for _, want := range [][2]int64{{3, 0}, {0, 3}} {
		if got := MustRun(t, n, ops.Undelete, undeleteRequest(user, user)); [2]int64{got.Messages, got.Skipped} != want {
			t.Errorf("copied %d and skipped %d, want %v", got.Messages, got.Skipped, want)
		}
	}
	wantInbox(t, n, user, "one", "two")
}

// Deleted mail and removed accounts are purged early only once their shard defers new mail, and every
// node then reports it.
func TestEarlyPurge(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: func(cfg *node.Config) { cfg.Limits.CompactEvery = node.Duration(100 * time.Millisecond) }})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	if err := leader.Send(user, "one"); err != nil {
		t.Fatal(err)
	}
	runIMAP(t, leader, user, "SELECT INBOX", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, leader, ops.UserRemove, admin.Name{Name: Users()[1]})
	retained := func() int {
		return len(MustRun(t, leader, ops.DeletedList, admin.DeletedRequest{Name: user}).Items) +
			len(MustRun(t, leader, ops.UserRemoved, admin.RemovedPage{}))
	}
	if n := retained(); n != 2 {
		t.Fatalf("%d retained, want a message and an account", n)
	}
	others[0].FillDisk()
	c.WaitFor("the leader knows of the full disk", func() bool {
		return slices.ContainsFunc(leader.Status().Peers, func(p admin.Peer) bool { return p.DiskFull })
	})
	for _, probe := range Users()[2:4] {
		purgerPass(t, c, leader, probe)
	}
	if n := retained(); n != 2 || leader.Status().EarlyPurge != nil {
		t.Fatalf("%d retained although the shards accept mail, want 2", n)
	}
	if r := leader.Status().Redundancy; r.Copies != 3 || r.Failures != 0 {
		t.Errorf("with one full disk: %+v, want 3 copies that survive no failure", r)
	}
	others[1].Stop()
	c.WaitFor("the shard defers mail", func() bool { return leader.Send(user, "two") != nil })
	restart := time.Now().Add(time.Second) // ten passes of the purger
	c.WaitFor("the restart has taken a while", func() bool { return time.Now().After(restart) })
	others[1].Start()
	c.WaitFor("the shard accepts mail", func() bool { return leader.Send(user, "three") == nil })
	if n := retained(); n != 2 {
		t.Fatalf("%d retained after a restart, want 2", n)
	}
	others[1].FillDisk()
	c.WaitFor("everything is purged", func() bool { return retained() == 0 })
	c.WaitFor("the audit log names the account", func() bool {
		entries := MustRun(t, leader, ops.AuditList, admin.AuditRequest{Operation: admin.AuditEarlyPurge}).Entries
		return slices.ContainsFunc(entries, func(e admin.AuditEntry) bool { return e.Request["addresses"] == Users()[1] })
	})
	for _, n := range others {
		n.FreeDisk()
	}
	leader.Stop()
	leader.Start()
	for _, n := range c.Nodes() {
		c.WaitFor("node "+n.Name()+" reports the purge", func() bool {
			s := n.Status()
			return s.EarlyPurge != nil && slices.Contains(s.Problems, s.EarlyPurge.Warning().Line())
		})
		wantFinding(t, n, admin.CodeEarlyPurge)
		if metric(t, n, "covey_early_purge_timestamp_seconds") == 0 {
			t.Errorf("node %s: the metric does not show the purge", n.Name())
		}
	}
}

// purgerPass waits for a pass of the purger on the leader of an account's shard. It gives the purger
// a deleted message that has expired.
func purgerPass(t *testing.T, c *Cluster, n *Node, user string) {
	t.Helper()
	if err := n.Send(user, "probe"); err != nil {
		t.Fatal(err)
	}
	socket := admin.NewClient(n.Config.Node.Data)
	defer socket.Close()
	client, u := transfer.NewClient(socket.Transfer), MustRun(t, n, ops.UserShow, admin.Name{Name: user})
	listing, err := client.Folders(t.Context(), transfer.Account{ID: u.ID, Shard: u.Shard})
	if err != nil {
		t.Fatal(err)
	}
	inbox := slices.IndexFunc(listing.Folders, func(m storage.Mailbox) bool { return m.Name == storage.Inbox })
	results, err := client.Apply(t.Context(), u.Shard, storage.Expunge{
		Account: u.ID, Mailbox: listing.Folders[inbox].ID, UIDs: []storage.UIDRange{{First: 1, Last: 1}},
		Retain: storage.Retention{Time: time.Now().AddDate(0, -1, 0)},
	})
	if err != nil || results[0].Err != nil {
		t.Fatalf("deleting the probe: %+v, %v", results, err)
	}
	c.WaitFor("the purger has made a pass", func() bool {
		return len(MustRun(t, n, ops.DeletedList, admin.DeletedRequest{Name: user}).Items) == 0
	})
}
