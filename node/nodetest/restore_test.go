package nodetest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/durabletest/sqlitedisk"
	"github.com/covey-mail/covey/node/admin"
)

// backUp copies the disk of a node that does not run. The function returned puts the copy back,
// while the node does not run.
func backUp(t *testing.T, n *Node) (putBack func()) {
	t.Helper()
	if n.disk == nil {
		backup := filepath.Join(t.TempDir(), "backup")
		copyFolder(t, n.Config.Node.Data, backup)
		return func() {
			n.Wipe()
			copyFolder(t, backup, n.Config.Node.Data)
		}
	}
	backup := n.disk.Clone()
	return func() {
		d := &disk{Disk: backup.Clone()}
		err := n.disk.vfs.Close()
		if err == nil {
			d.vfs, err = sqlitedisk.Register(d)
		}
		if err != nil {
			t.Fatal(err)
		}
		n.disk = d
	}
}

// backUpOnline is backUp with a restart around it.
func backUpOnline(t *testing.T, n *Node) (putBack func()) {
	t.Helper()
	n.Stop()
	putBack = backUp(t, n)
	n.Start()
	n.cluster.Settle()
	return putBack
}

// startRestored starts nodes concurrently with accept_older_disks. Later starts are without it.
func startRestored(t *testing.T, nodes ...*Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	errs := make([]error, len(nodes))
	var starts sync.WaitGroup
	for i, n := range nodes {
		starts.Go(func() {
			n.Config.Cluster.AcceptOlderDisks = true
			errs[i] = n.TryStart(ctx)
			n.Config.Cluster.AcceptOlderDisks = false
		})
	}
	starts.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// awaitRestored waits until every running node sees a leader and no restore in every shard.
func (c *Cluster) awaitRestored() {
	c.t.Helper()
	c.WaitFor("the restore ends", func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(n *Node) bool {
			return n.Running() && slices.ContainsFunc(n.Status().Shards, func(sh admin.Shard) bool { return sh.Leader == "" || len(sh.Restoring) > 0 })
		})
	})
}

// awaitWaitingFor waits until n's status says that every shard waits for the other node alone.
func awaitWaitingFor(n, other *Node) {
	n.cluster.t.Helper()
	n.cluster.WaitFor("status names the missing node", func() bool {
		s := n.Status()
		return strings.Contains(strings.Join(s.Problems, "\n"), "covey node give-up "+other.Name()) &&
			!slices.ContainsFunc(s.Shards, func(sh admin.Shard) bool { return sh.Leader != "" || !slices.Equal(sh.Waiting, []string{other.Name()}) })
	})
}

// awaitAlike waits until all replicas have been compared, and none differs.
func (c *Cluster) awaitAlike(through *Node) {
	c.t.Helper()
	c.WaitFor("the replicas are alike", func() bool {
		return !slices.ContainsFunc(MustRun(c.t, through, ops.Compare, admin.Empty{}), func(s admin.Comparison) bool {
			return s.Differ || slices.ContainsFunc(s.Replicas, func(r admin.ComparedReplica) bool { return r.Error != "" })
		})
	})
}

func (c *Cluster) killAll() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

// sendToAll delivers a message to every user, with retries for what surely was not accepted.
func sendToAll(n *Node, subject string) {
	n.cluster.t.Helper()
	for _, user := range Users() {
		n.cluster.WaitFor("mail is accepted", func() bool { return n.Send(user, subject) == nil })
	}
}

func awaitSubjects(n *Node, user string, want ...string) {
	n.cluster.t.Helper()
	slices.Sort(want)
	n.cluster.WaitFor(fmt.Sprintf("%s has %q", user, want), func() bool {
		list, _, err := n.Inbox(user)
		var got []string
		for _, m := range list {
			got = append(got, m.Subject)
		}
		slices.Sort(got)
		return err == nil && slices.Equal(slices.Compact(got), want)
	})
}

// The two older copies start first and elect nobody. Afterwards any two nodes are a real majority.
func TestRestoreFromBackupsOfDifferentAges(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	var backups []func()
	for i, n := range c.nodes {
		sendToAll(c.nodes[0], fmt.Sprint("before ", i))
		for _, user := range Users() {
			awaitSubjects(n, user, []string{"before 0", "before 1", "before 2"}[:i+1]...)
		}
		c.awaitAlike(n)
		backups = append(backups, backUpOnline(t, n))
	}
	c.killAll()
	for _, putBack := range backups {
		putBack()
	}
	startRestored(t, c.nodes[:2]...)
	awaitWaitingFor(c.nodes[0], c.nodes[2])
	if _, err := Run(t.Context(), c.nodes[0], ops.NodeGiveUp, admin.NodeRequest{Node: c.nodes[1].Name()}); !errors.Is(err, covey.Denied) {
		t.Errorf("give up on a running node: %v, want Denied", err)
	}
	startRestored(t, c.nodes[2])
	c.awaitRestored()
	c.awaitAlike(c.nodes[0])

	sendToAll(c.nodes[0], "through the oldest")
	c.nodes[0].Stop()
	sendToAll(c.nodes[1], "after")
	c.killAll()
	for _, n := range []*Node{c.nodes[0], c.nodes[2], c.nodes[1]} {
		n.Start()
	}
	for _, user := range Users() {
		awaitSubjects(c.nodes[0], user, "before 0", "before 1", "before 2", "through the oldest", "after")
	}
}

// The operator gives up on a node through one of the others, while the directory has no leader.
func TestRestoreWithoutANode(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	putBack := backUpOnline(t, c.nodes[1])
	sendToAll(c.nodes[0], "before")
	for _, user := range Users() {
		awaitSubjects(c.nodes[0], user, "before")
	}
	c.awaitAlike(c.nodes[0])
	c.killAll()
	putBack()
	startRestored(t, c.nodes[:2]...)
	awaitWaitingFor(c.nodes[1], c.nodes[2])
	MustRun(t, c.nodes[1], ops.NodeGiveUp, admin.NodeRequest{Node: c.nodes[2].Name()})
	c.awaitRestored()
	sendToAll(c.nodes[1], "after")
	awaitSubjects(c.nodes[1], Users()[0], "before", "after")
}

// With one replica, a shard can be newer than the directory that the other nodes elect. The mail
// of an account that this directory does not know must not go to a new user.
func TestRestoreWithOlderDirectory(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 3, Replicas: 1})
	c.awaitAlike(c.nodes[0])
	c.killAll()
	backups := []func(){backUp(t, c.nodes[0]), backUp(t, c.nodes[1])}
	startRestored(t, c.nodes...)
	c.awaitRestored()
	hash := saltedHash("secret")
	addUsers := func(prefix string) (users []string) { // one in each shard
		for i := range 3 {
			users = append(users, fmt.Sprint(prefix, i, "@example.org"))
			c.addUser(admin.UserRequest{Address: users[i], Hash: &hash})
		}
		return users
	}
	for _, user := range addUsers("forgotten") {
		c.WaitFor("mail is accepted", func() bool { return c.nodes[0].Send(user, "private") == nil })
		awaitSubjects(c.nodes[0], user, "private")
	}
	c.killAll()
	for _, putBack := range backups {
		putBack()
	}
	startRestored(t, c.nodes[:2]...)
	MustRun(t, c.nodes[0], ops.NodeGiveUp, admin.NodeRequest{Node: c.nodes[2].Name()})
	c.WaitFor("the directory has a leader", func() bool { return c.nodes[0].Status().Shards[0].Leader != "" })
	if _, err := Run(t.Context(), c.nodes[0], ops.UserAdd, admin.UserRequest{Address: "early@example.org", Hash: &hash}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("create an account while a shard is missing: %v, want Unavailable", err)
	}
	startRestored(t, c.nodes[2])
	for _, user := range addUsers("new") {
		if u := MustRun(t, c.nodes[0], ops.UserShow, admin.Name{Name: user}); u.Messages != 0 {
			t.Errorf("%s has inherited %d messages", user, u.Messages)
		}
	}
	if !c.nodes[0].Logged("never reused") && !c.nodes[1].Logged("never reused") {
		t.Error("no warning about the mail of unknown accounts")
	}
}

// A node that joined after the other backups has the newest copy of everything.
func TestRestoreAcrossAReplacement(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	backups := []func(){backUpOnline(t, c.nodes[0]), backUpOnline(t, c.nodes[1])}
	gone, added := c.nodes[2], c.Node()
	added.Start()
	c.WaitFor("the node is replaced", func() bool {
		m, err := Run(t.Context(), c.nodes[0], ops.NodeReplace, admin.NodeRequest{Node: gone.Name(), By: added.Name()})
		return err == nil && m.Done
	})
	gone.Kill()
	c.Settle()
	sendToAll(added, "newest")
	for _, user := range Users() {
		awaitSubjects(added, user, "newest")
	}
	c.awaitAlike(added)
	c.killAll()
	for _, putBack := range backups {
		putBack()
	}
	startRestored(t, c.nodes[0], c.nodes[1], added)
	c.awaitRestored()
	c.Settle()
	for _, user := range Users() {
		awaitSubjects(c.nodes[0], user, "newest")
	}
}

// restore puts two nodes back to copies of different ages, and starts all in any order. The other
// nodes keep their disks, which hold everything that was acknowledged, so nothing may be lost.
func (s schedule) restore() {
	nodes := s.Nodes()
	s.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	s.t.Logf("back up nodes %d and %d", nodes[0].number, nodes[1].number)
	backups := []func(){backUpOnline(s.t, nodes[0]), backUpOnline(s.t, nodes[1])}
	nodes[0].Kill()
	s.awaitCommitsWithout(nodes[0], nodes[1])
	s.killAll()
	for _, putBack := range backups {
		putBack()
	}
	s.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	last := nodes[len(nodes)-1]
	s.t.Logf("restore, node %d last", last.number)
	startRestored(s.t, nodes[:len(nodes)-1]...)
	awaitWaitingFor(nodes[0], last)
	startRestored(s.t, last)
	s.awaitRestored()
	for _, n := range nodes {
		n.Stop()
		n.Start()
	}
	s.Settle()
}

// awaitCommitsWithout waits until every mailbox shard has advanced its commit index twice without
// hearing from a dead node. All that it committed before is on two other nodes then.
func (c *Cluster) awaitCommitsWithout(dead, through *Node) {
	c.t.Helper()
	commit, advances := make(map[covey.ShardID]uint64), make(map[covey.ShardID]int)
	c.WaitFor("shards commit without the dead node", func() bool {
		done := true
		for _, sh := range through.Status().Shards[1:] {
			heard := slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == dead.Name() && !r.Silent })
			if sh.Leader != "" && !sh.Unverified && !heard {
				if last, seen := commit[sh.ID]; seen && sh.Commit > last {
					advances[sh.ID]++
				}
				commit[sh.ID] = max(commit[sh.ID], sh.Commit)
			}
			done = done && advances[sh.ID] >= 2
		}
		return done
	})
}
