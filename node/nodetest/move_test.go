package nodetest

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// Accounts move around and back while mail arrives, and no message is lost, deferred or duplicated.
func TestMoveAccountsUnderLoad(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	nodes := c.Nodes()
	load := c.Load(nodes...)
	load.More(2)
	for i, user := range Users()[:2] {
		n := nodes[i]
		home := n.Shard(user)
		for _, to := range []int{int(home)%4 + 1, int(home)} {
			Call[admin.Move](t, n, admin.UserMove, map[string]any{"address": user, "shard": to})
			if got := n.Shard(user); int(got) != to {
				t.Fatalf("%s is in shard %d, want %d", user, got, to)
			}
			load.More(2)
		}
	}
	load.Stop()
	c.WaitFor("the delivery queues are empty", func() bool { return len(queued(t, nodes[0]).Deliveries) == 0 })
	load.Check()
}

// A client sees the same mailbox after a move. A message whose RCPT preceded the move follows the
// account, even to a shard that has received it for another recipient.
func TestMoveKeepsIdentity(t *testing.T) {
	takesLong(t)
	c := Started(t, 1, Options{Replicas: 1})
	n, user, other := c.Nodes()[0], Users()[0], Users()[1]
	large := "Subject: large\r\n\r\n" + strings.Repeat("some text\r\n", 40_000) + "."
	send := open(t, n, user).Ask
	if reply, err := send(large); err != nil {
		t.Fatal(reply, err)
	}
	view := func() (lines []string) {
		conn, err := n.Login(user)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, command := range []string{"STATUS INBOX (UIDVALIDITY UIDNEXT HIGHESTMODSEQ MAILBOXID)", "EXAMINE INBOX", "FETCH 1:* (UID MODSEQ EMAILID THREADID BODY.PEEK[])"} {
			list, err := conn.IMAP(command)
			if err != nil {
				t.Fatal(err)
			}
			lines = append(lines, fmt.Sprint(list))
		}
		return lines
	}
	before, pending := view(), open(t, n, user, other)
	MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: user, Shard: n.Shard(other)})
	if diff := cmp.Diff(before, view()); diff != "" {
		t.Errorf("the mailbox changed (-before +after):\n%.2000s", diff)
	}
	if reply, err := pending.Ask("Subject: late\r\n\r\n."); err != nil {
		t.Fatal(reply, err)
	}
	c.WaitFor("the delivery queue is empty", func() bool { return len(queued(t, n).Deliveries) == 0 })
	for _, u := range []string{user, other} {
		if got := times(t, n, u, "late"); got != 1 {
			t.Errorf("%s has %d copies of the message, want 1", u, got)
		}
	}
}

// moveUser repeats a move until it succeeds.
func moveUser(n *Node, user string, to covey.ShardID) {
	n.cluster.t.Helper()
	n.cluster.WaitFor(user+" has moved", func() bool {
		_, err := Run(n.cluster.t.Context(), n, ops.UserMove, admin.MoveRequest{Address: user, Shard: to})
		return err == nil
	})
}

// duringMove starts a move that takes a few seconds, and calls fn once it is copying or has ended.
func duringMove(t *testing.T, n *Node, user string, to covey.ShardID, fn func()) (err error) {
	t.Helper()
	if reply, err := open(t, n, user).Ask("Subject: large\r\n\r\n" + strings.Repeat("some text\r\n", 3000) + "."); err != nil {
		t.Fatal(reply, err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, err = Run(t.Context(), n, ops.UserMove, admin.MoveRequest{Address: user, Shard: to, Rate: 16_000})
	}()
	n.cluster.WaitFor("the move has started", func() bool {
		select {
		case <-done:
			return true
		default:
			_, err := Run(t.Context(), n, ops.UserMoving, admin.Name{Name: user})
			return err == nil
		}
	})
	if log := MustRun(t, n, ops.AuditList, admin.AuditRequest{Operation: admin.UserMove}); len(log.Entries) == 0 {
		t.Error("the audit log has no entry for the running move")
	}
	fn()
	<-done
	return err
}

func TestMoveOutlastsTheLeader(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	n := others[0]
	to := n.Shard(user)%4 + 1
	_ = duringMove(t, n, user, to, func() { // the move may fail, and is then repeated
		leader.Kill()
		c.WaitFor("a message is accepted", func() bool { return n.Send(user, "during") == nil })
	})
	moveUser(n, user, to)
	leader.Start()
	awaitSubjects(leader, user, "large", "during")
	c.WaitFor("the first message is there once", func() bool { return times(t, n, user, "large") == 1 })
}

func TestRemoveDuringMove(t *testing.T) {
	takesLong(t)
	c := Started(t, 1, Options{Replicas: 1})
	n, user := c.Nodes()[0], Users()[0]
	a := MustRun(t, n, ops.FindAccount, admin.Name{Name: user}).Current
	err := duringMove(t, n, user, a.Shard%4+1, func() { MustRun(t, n, ops.UserRemove, admin.Name{Name: user}) })
	if err != nil && !errors.Is(err, covey.NotFound) {
		t.Error(err)
	}
	MustRun(t, n, ops.UserRevive, admin.ReviveRequest{ID: a.ID})
	moveUser(n, user, a.Shard%4+1)
	if got := times(t, n, user, "large"); got != 1 {
		t.Errorf("%d copies after the account was revived, want 1", got)
	}
}

// The webmail session and its Undo button survive a move. A POP3 session ends without deleting anything.
func TestSessionsDuringMove(t *testing.T) {
	takesLong(t)
	c, w := written(t, 1, time.Minute, 0)
	n, user, id := c.Nodes()[0], Users()[0], fmt.Sprintf("%032x", 1)
	if err := n.Send(user, "kept"); err != nil {
		t.Fatal(err)
	}
	before, pop3 := identify(n, user), popIn(t, n, user)
	defer pop3.Close()
	if reply, err := pop3.Ask("DELE 1"); err != nil {
		t.Fatal(reply, err)
	}
	number := w.send(id, "Quarterly figures", Users()[1:2])
	moveUser(n, user, n.Shard(user)%4+1)
	if at, _ := w.post("/undo", url.Values{"letter": {number}, "id": {id}}); at != "/write" || !w.has("Drafts", "Quarterly figures") || w.has("Sent", "Quarterly figures") {
		t.Errorf("Undo led to %s, or the message is not only in Drafts", at)
	}
	if reply, err := pop3.Ask("QUIT"); err == nil || strings.Contains(fmt.Sprint(reply, err), "[AUTH]") {
		t.Errorf("QUIT after the move: %v, %v", reply, err)
	}
	if diff := cmp.Diff(before, identify(n, user), cmp.AllowUnexported(identifiers{})); diff != "" {
		t.Errorf("the mailbox changed (-before +after):\n%s", diff)
	}
}

// A backup that overlaps a move has the account once. After a purge, the account can be restored
// into the shard that it had left.
func TestBackupDuringMove(t *testing.T) {
	takesLong(t)
	ctx, c := t.Context(), Started(t, 1, Options{Replicas: 1})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n, user := c.Nodes()[0], Users()[0]
	home := n.Shard(user)
	check(n.Send(user, "before"))
	client := admin.NewClient(n.Config.Node.Data)
	defer client.Close()
	key, err := backup.NewKey()
	check(err)
	repo, err := backup.Create(ctx, backup.NewDirStore(t.TempDir()), key)
	check(err)
	var once sync.Once
	var moveErr error
	_, err = repo.Run(ctx, backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}, backup.RunOptions{Progress: func(p backup.Progress) {
		if p.Phase == "reading mail" && p.Done == 2 {
			once.Do(func() {
				_, moveErr = Run(ctx, n, ops.UserMove, admin.MoveRequest{Address: user, Shard: (home+1)%4 + 1})
			})
		}
	}})
	check(errors.Join(err, moveErr))
	src, err := repo.OpenRun(ctx, time.Time{})
	check(err)
	owners, err := src.FindAccounts(ctx, user)
	check(err)
	var found []transfer.Account
	for shard := covey.ShardID(1); shard <= 4; shard++ {
		check(src.Accounts(ctx, shard, func(a transfer.Account) error {
			if a.ID == owners[0].ID {
				found = append(found, a)
			}
			return nil
		}))
	}
	if len(found) != 1 || found[0] != owners[0].Account || found[0].Shard == home {
		t.Fatalf("the backup has %+v; its directory has %+v, which has left shard %d", found, owners[0].Account, home)
	}

	MustRun(t, n, ops.UserPurge, admin.Name{Name: user})
	c.WaitFor("the account is restored", func() bool {
		_, err := Run(ctx, n, ops.RestoreAccount, admin.RestoreAccountRequest{Account: owners[0].Dumped})
		return err == nil
	})
	check(n.Send(user, "after"))
	awaitSubjects(n, user, "after")
}
