package nodetest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// leadsNothing waits until all nodes know that others lead every shard, and the directory.
func leadsNothing(t *testing.T, c *Cluster, gone *Node) {
	t.Helper()
	for _, n := range c.Nodes() {
		c.WaitFor("others lead all shards, says node "+n.Name(), func() bool {
			return !slices.ContainsFunc(n.Status().Shards, func(sh admin.Shard) bool { return sh.Leader == "" || sh.Leader == gone.Name() })
		})
	}
}

// While the disk of one node is full, all users get mail, change it and read it, through every
// node, and the directory is changed. Nothing that was acknowledged on the way is lost.
func TestFullDiskHandsOver(t *testing.T) {
	takesLongOrRaces(t)
	c := Started(t, 3, Options{})
	first := c.Nodes()[0].Status().Shards[0].Leader
	full := c.Nodes()[slices.IndexFunc(c.Nodes(), func(n *Node) bool { return n.Name() == first })]
	load := c.Load(c.Nodes()...)
	load.More(2)
	full.FillDisk()
	leadsNothing(t, c, full)
	load.More(2)
	load.Check()
	for _, n := range c.Nodes() {
		for _, u := range Users() {
			if err := n.Send(u, "through "+n.Name()); err != nil {
				t.Errorf("%s, through node %s: %v", u, n.Name(), err)
			}
		}
		d, err := n.Login(Users()[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"SELECT INBOX", "COPY 1 Archive", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE"} {
			if _, err := d.IMAP(command); err != nil {
				t.Errorf("at node %s: %v", n.Name(), err)
			}
		}
		d.Close()
	}
	for _, u := range Users()[1:] {
		list, _, err := full.Inbox(u)
		if want := len(load.Ledgers()[u].Acked) + len(load.Ledgers()[u].Unknown) + len(c.Nodes()); err != nil || len(list) > want || len(list) < len(c.Nodes()) {
			t.Errorf("%s has %d messages, want %d; %v", u, len(list), want, err)
		}
	}
	hash := saltedHash("secret")
	MustRun(t, full, ops.UserAdd, admin.UserRequest{Address: "late@example.org", Hash: &hash})
	becomes(t, full, 200, "the disk of this node has been full ")
	if s := full.Status(); !s.DiskFull || s.DiskFullSince == nil || !s.DiskFullSince.After(s.Started) {
		t.Errorf("disk full: %v since %v; the node started at %v", s.DiskFull, s.DiskFullSince, s.Started)
	}
	full.FreeDisk()
	c.Settle() // with as many shards led by each
}

// When all disks are full senders are told to come back, mail is read and deleted, and all goes
// on when there is room.
func TestAllDisksFull(t *testing.T) {
	beside(t)
	c := Started(t, 3, Options{Shards: 2})
	user := Users()[0]
	if err := c.Nodes()[0].Send(user, "before"); err != nil {
		t.Fatal(err)
	}
	for i, n := range c.Nodes() {
		if i == 2 { // which has room, and may not say that all is well
			becomes(t, n, 200, "shards 1, 2: new mail is deferred because the disks of these nodes are full: ")
		}
		n.FillDisk()
	}
	for _, n := range c.Nodes() {
		c.WaitFor("node "+n.Name()+" takes nothing", func() bool {
			return mailclient.Code(n.Send(user, "while all are full")) == "452"
		})
		c.WaitFor("a session at node "+n.Name()+" outlasts the handovers", func() bool {
			d, err := n.Login(user)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			for _, command := range []string{"SELECT INBOX", "FETCH 1 BODY.PEEK[]", `STORE 1 +FLAGS (\Deleted)`} {
				_, err := d.IMAP(command)
				if err != nil && strings.Contains(err.Error(), "moved to another node") {
					return false // a client reconnects
				}
				if err != nil {
					t.Errorf("at node %s: %v", n.Name(), err)
				}
			}
			return true
		})
	}
	for _, n := range c.Nodes() {
		n.FreeDisk()
	}
	for _, n := range c.Nodes() {
		c.WaitFor("node "+n.Name()+" takes mail again", func() bool { return n.Send(user, "after, through "+n.Name()) == nil })
	}
}

// Replicas on a full disk fall behind, and everybody who asks is told which, where, since when
// and what to do. With room they catch up, and nobody is told anything any more.
func TestLagIsTold(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	full, others := leaderOf(t, c, Users()[0])
	full.FillDisk()
	leadsNothing(t, c, full)
	c.WaitFor("both shards have mail that the full node lacks", func() bool { // until its next look at the disk it takes some
		for _, u := range Users() {
			if err := full.Send(u, "on two disks"); err != nil {
				t.Error(err)
			}
		}
		return !slices.ContainsFunc(others[0].Status().Shards[1:], func(sh admin.Shard) bool {
			return !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == full.Name() && r.Lag > 0 })
		})
	})
	becomes(t, full, 200, "no up-to-date copy on node "+full.Name())
	for _, n := range c.Nodes() {
		c.WaitFor("node "+n.Name()+" tells what lags", func() bool {
			s := n.Status()
			told := slices.ContainsFunc(s.Problems, func(p string) bool {
				return strings.HasPrefix(p, "shards 1, 2: no up-to-date copy on node "+full.Name()+" since ") && strings.Contains(p, "its disk is full")
			})
			marked := true
			for _, sh := range s.Shards[1:] {
				marked = marked && slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool {
					return r.Node == full.Name() && r.Lag > 0 && !r.Silent && r.Behind != nil && r.Behind.After(s.Started)
				})
			}
			return told && marked
		})
	}
	// What accounts hold it hears from the others, and does not look up in copies that lag.
	for _, quota := range []int64{1, 0} {
		MustRun(t, others[0], ops.UserSet, admin.UserRequest{Address: Users()[0], Quota: &quota})
		c.WaitFor("the full node goes by what the others have", func() bool {
			code := mailclient.Code(full.Send(Users()[0], "through the full node"))
			return (code == "452") == (quota > 0)
		})
	}
	// It still votes: with one of the others gone, the rest has what was acknowledged.
	others[0].Kill()
	full.FreeDisk()
	for _, u := range Users() {
		c.WaitFor(u+" gets mail from two nodes", func() bool { return others[1].Send(u, "later") == nil })
	}
	others[0].Start()
	c.Settle()
	for _, n := range c.Nodes() {
		c.WaitFor("node "+n.Name()+" has nothing to tell", func() bool { return len(n.Status().Problems) == 0 })
		if _, text := readyz(t, n); text != "ready\n" {
			t.Errorf("node %s: /readyz says %q", n.Name(), text)
		}
	}
}

// A full node takes in no copies of shards that go on without it: they would fill the rest of its
// disk again and again. It gets them when there is room.
func TestFullDiskTakesNoCopies(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 1, Configure: func(cfg *node.Config) {
		cfg.Limits.LogKeep, cfg.Limits.CheckpointEvery = 1, node.Duration(time.Second)
	}})
	user := Users()[0]
	full, others := leaderOf(t, c, user)
	full.FillDisk()
	leadsNothing(t, c, full)
	copies := func() int { return strings.Count(full.log.String(), "fetching snapshot") }
	before := copies()
	c.WaitFor("the others have cut their logs, and offer a copy", func() bool {
		for range 10 { // the leader keeps sending entries until hundreds are unacknowledged
			if err := others[0].Send(user, "on two disks"); err != nil {
				t.Fatal(err)
			}
		}
		return slices.ContainsFunc(others[0].Status().Shards, func(sh admin.Shard) bool {
			return sh.ID == 1 && slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == full.Name() && r.Copying })
		})
	})
	if err := full.Send(user, "through the full node"); err != nil {
		t.Error(err)
	}
	if n := copies() - before; n > 0 {
		t.Errorf("the full node has begun to take in %d copies", n)
	}
	full.Stop()
	full.Start()
	becomes(t, full, 200, "the disk of this node has been full ")
	full.FreeDisk()
	// Settle is not enough: it tolerates a replica that lags by a few entries.
	c.WaitFor("the node fetches the copy that it refused", func() bool { return copies() > before })
	c.Settle()
}
