package nodetest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// identifiers holds what a user's mail clients remember about the INBOX.
type identifiers struct {
	validity uint32
	uidls    []string
	objects  []string // FETCH responses with EMAILID
}

func identify(n *Node, user string) (ids identifiers) {
	n.cluster.t.Helper()
	n.cluster.WaitFor(user+" can read the INBOX", func() bool {
		var err error
		ids, err = tryIdentify(n, user)
		return err == nil
	})
	return ids
}

func tryIdentify(n *Node, user string) (ids identifiers, err error) {
	imap, err := n.Login(user)
	if err != nil {
		return ids, err
	}
	defer imap.Close()
	view, err := imap.View("EXAMINE", "INBOX", mailclient.Subjects)
	if err != nil {
		return ids, err
	}
	ids.validity = view.Validity
	responses, err := imap.IMAP("UID FETCH 1:* (EMAILID)")
	if err != nil {
		return ids, err
	}
	for _, r := range responses {
		if _, id, ok := strings.Cut(r.Text, "EMAILID "); ok {
			ids.objects = append(ids.objects, id)
		}
	}
	pop3, err := n.Maildrop(user)
	if err != nil {
		return ids, err
	}
	defer pop3.Close()
	drops, err := pop3.Drops()
	for _, d := range drops {
		ids.uidls = append(ids.uidls, d.UIDL)
	}
	if err == nil {
		_, err = pop3.Ask("QUIT")
	}
	return ids, err
}

// checkRenewed compares an INBOX before and after it went back to its first kept messages and then
// received one more.
func checkRenewed(t *testing.T, before, after identifiers, kept int) {
	t.Helper()
	if after.validity <= before.validity {
		t.Errorf("UIDVALIDITY went from %d to %d", before.validity, after.validity)
	}
	if len(after.uidls) != kept+1 || !slices.Equal(after.uidls[:kept], before.uidls[:kept]) || slices.Contains(before.uidls, after.uidls[kept]) {
		t.Errorf("UIDLs went from %q to %q, want the first %d and a new one", before.uidls, after.uidls, kept)
	}
	if len(after.objects) != kept+1 || slices.Contains(before.objects, after.objects[kept]) {
		t.Errorf("EMAILIDs went from %q to %q, want a new one last", before.objects, after.objects)
	}
}

// awaitFailure waits until a node stops by itself, and returns the reason.
func awaitFailure(n *Node) error {
	n.cluster.t.Helper()
	n.cluster.WaitFor("the node stops by itself", func() bool {
		select {
		case <-n.running().Failed():
			return true
		default:
			return false
		}
	})
	return n.detach().Stop()
}

// startTogether starts nodes that wait for each other, and returns their errors.
func startTogether(t *testing.T, nodes ...*Node) []error {
	errs := make([]error, len(nodes))
	var starts sync.WaitGroup
	for i, n := range nodes {
		starts.Go(func() { errs[i] = n.TryStart(t.Context()) })
	}
	starts.Wait()
	return errs
}

func TestRecoverOneOfThree(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	lost, survivor, user := c.nodes[:2], c.nodes[2], Users()[0]
	// The first two nodes were a pair. Until that has ended, a recovery counts as a takeover.
	c.WaitFor("the end of the pair", func() bool {
		return slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Logged("the pair has ended") })
	})
	sendToAll(lost[0], "before")
	c.awaitAlike(lost[0])

	survivor.Kill()
	if _, err := node.Recover(t.Context(), survivor.Config, admin.RecoverRequest{}); !errors.Is(err, covey.Denied) {
		t.Fatalf("recover a stopped node while the others run: %v, want a refusal", err)
	}
	if _, err := Run(t.Context(), lost[0], ops.ClusterRecover, admin.RecoverRequest{Force: true}); !errors.Is(err, covey.Denied) {
		t.Fatalf("recover with two of three nodes running: %v, want a refusal", err)
	}
	sendToAll(lost[0], "lost")
	hash := saltedHash("secret")
	var lostUser admin.User
	c.WaitFor("an account is created", func() (ok bool) {
		u, err := Run(t.Context(), lost[0], ops.UserAdd, admin.UserRequest{Address: "lost@example.org", Hash: &hash})
		lostUser = u
		return err == nil
	})
	before := identify(lost[0], user)
	c.killAll()

	plan, err := node.Recover(t.Context(), survivor.Config, admin.RecoverRequest{})
	if err != nil || plan.Started || len(plan.Excluded) != 2 || plan.Shards[1].Accounts+plan.Shards[2].Accounts != len(Users()) {
		t.Fatalf("plan: %+v, %v", plan, err)
	}
	if plan, err = node.Recover(t.Context(), survivor.Config, admin.RecoverRequest{Survivors: plan.Survivors}); err != nil {
		t.Fatal(err)
	}
	if _, err := node.Recover(t.Context(), survivor.Config, admin.RecoverRequest{}); !errors.Is(err, node.ErrRecoveryStarted) {
		t.Fatalf("second run: %v", err)
	}
	// Putting the committed plan back simulates a crash before the node has recorded any progress.
	planFile := filepath.Join(survivor.Config.Node.Data, "recovery.json")
	committed, err := os.ReadFile(planFile)
	if err != nil {
		t.Fatal(err)
	}
	survivor.Start()
	survivor.Kill()
	if err := os.WriteFile(planFile, committed, 0o600); err != nil {
		t.Fatal(err)
	}
	survivor.Start()
	if s := survivor.Status(); s.Cluster != plan.Cluster || len(s.Peers) != 1 || s.OutboundHold == nil {
		t.Fatalf("status after the recovery: %+v", s)
	}
	sendToAll(survivor, "after")
	checkRenewed(t, before, identify(survivor, user), 1)
	if u := MustRun(t, survivor, ops.UserAdd, admin.UserRequest{Address: "new@example.org", Hash: &hash}); u.ID <= lostUser.ID {
		t.Errorf("a new account has ID %d, although the lost nodes had assigned %d", u.ID, lostUser.ID)
	}

	for round := range 2 { // the second time, the old nodes remember
		for i, err := range startTogether(t, lost...) {
			if err == nil || !strings.Contains(err.Error(), "recovered without this node") {
				t.Fatalf("start %d of old node %d: %v", round, i, err)
			}
		}
	}
	for _, n := range lost {
		n.Wipe()
		n.Config.Cluster.Join = []string{survivor.PeerAddr()}
		n.Start()
	}
	c.WaitFor("the replicas are rebuilt", func() bool {
		return !slices.ContainsFunc(survivor.Status().Shards, func(sh admin.Shard) bool { return len(sh.Wanted) != 3 })
	})
	c.Settle()
	c.awaitAlike(survivor)
	survivor.Kill()
	for _, user := range Users() {
		awaitSubjects(lost[0], user, "before", "after")
	}
}

func TestRecoverTwoOfFive(t *testing.T) {
	takesLong(t)
	c := Started(t, 5, Options{Shards: 4})
	sendToAll(c.nodes[0], "before")
	c.awaitAlike(c.nodes[0])
	lostShard := c.nodes[0].Shard(Users()[0])
	doomed := c.nodes[0].Status().Shards[lostShard].Wanted
	survivors := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return slices.Contains(doomed, n.Name()) })
	behind, ahead := survivors[0], survivors[1]

	// Only one survivor hears of the latest mail and of a new account.
	behind.Kill()
	sendToAll(ahead, "latest")
	hash := saltedHash("secret")
	c.addUserThrough(ahead, admin.UserRequest{Address: "latest@example.org", Hash: &hash})
	complete := make(map[string]bool)
	shards := ahead.Status().Shards
	for _, user := range Users() {
		id := ahead.Shard(user)
		complete[user] = slices.Contains(shards[id].Wanted, ahead.Name())
	}
	c.WaitFor("the replicas of the running survivor have everything", func() bool {
		return !slices.ContainsFunc(ahead.Status().Shards, func(sh admin.Shard) bool {
			return slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == ahead.Name() && r.Lag > 0 })
		})
	})
	// Both survivors restart. If one were still a leader, it would bring the other up to date.
	c.killAll()
	if err := errors.Join(startTogether(t, survivors...)...); err != nil {
		t.Fatal(err)
	}

	plan := MustRun(t, behind, ops.ClusterRecover, admin.RecoverRequest{})
	if len(plan.Survivors) != 2 || plan.Shards[0].Source != ahead.Name() || !slices.Contains(plan.Shards[lostShard].Addresses, Users()[0]) {
		t.Fatalf("plan: %+v", plan)
	}
	MustRun(t, behind, ops.ClusterRecover, admin.RecoverRequest{Survivors: plan.Survivors})
	for _, n := range survivors {
		if err := awaitFailure(n); !errors.Is(err, node.ErrRestart) {
			t.Fatal(err)
		}
	}
	if err := errors.Join(startTogether(t, survivors...)...); err != nil {
		t.Fatal(err)
	}
	behind.Shard("latest@example.org")
	for _, user := range Users() {
		switch {
		case plan.Shards[ahead.Shard(user)].Outcome == admin.ShardLost:
			if reply, _ := rcpt(t, behind, user); !strings.HasPrefix(reply, "4") {
				t.Errorf("RCPT for %s, whose shard is lost: %s", user, reply)
			}
			if _, _, err := ahead.Inbox(user); err == nil || !strings.Contains(err.Error(), "UNAVAILABLE") {
				t.Errorf("INBOX of %s, whose shard is lost: %v", user, err)
			}
		case complete[user]:
			awaitSubjects(behind, user, "before", "latest")
		default:
			awaitSubjects(ahead, user, "before")
		}
	}

	for _, id := range behind.Status().LostShards {
		MustRun(t, behind, ops.ShardRecreate, admin.ShardRequest{Shard: id})
		if _, err := Run(t.Context(), behind, ops.ShardRecreate, admin.ShardRequest{Shard: id}); !admin.NotFound(err) {
			t.Errorf("recreate shard %d again: %v", id, err)
		}
	}
	sendToAll(ahead, "after")
	awaitSubjects(behind, Users()[0], "after")
	c.Settle()
}

func (c *Cluster) addUserThrough(n *Node, req admin.UserRequest) {
	c.t.Helper()
	c.WaitFor("account "+req.Address+" is created", func() bool {
		_, err := Run(c.t.Context(), n, ops.UserAdd, req)
		return err == nil || errors.Is(err, covey.Exists)
	})
}

// Mail that arrives right after a restored node starts must not get a UIDL that clients have seen.
func TestRenewAfterSnapshot(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	user := Users()[0]
	sendToAll(c.nodes[0], "before")
	first := identify(c.nodes[0], user)
	c.killAll()
	var snapshots []func()
	for _, n := range c.nodes {
		snapshots = append(snapshots, backUp(t, n))
	}
	if err := errors.Join(startTogether(t, c.nodes...)...); err != nil {
		t.Fatal(err)
	}
	sendToAll(c.nodes[0], "lost")
	before := identify(c.nodes[0], user)
	if before.validity != first.validity || before.objects[0] != first.objects[0] {
		t.Errorf("a normal start changed %+v to %+v", first, before)
	}
	c.killAll()
	for i, n := range c.nodes {
		snapshots[i]()
		if err := node.RequestRenewal(n.Config.Node.Data, admin.RenewRequest{}); err != nil {
			t.Fatal(err)
		}
	}
	startRestored(t, c.nodes...)
	sendToAll(c.nodes[1], "after")
	checkRenewed(t, before, identify(c.nodes[2], user), 1)
}

// Held mail stays in the queue across a recovery and a restart, until it is released.
func TestRecoverHoldsOutboundMail(t *testing.T) {
	takesLong(t)
	e := withServers(t, 3)
	survivor, user := e.nodes[0], Users()[0]
	MustRun(t, survivor, ops.QueueHold, admin.HoldRequest{Hold: true})
	e.awaitAlike(survivor)
	e.submit(survivor, user, 0, "queued")
	e.awaitAlike(survivor)
	survivor.Kill() // it never learns of the release
	e.WaitFor("the hold ends", func() bool {
		_, err := Run(t.Context(), e.nodes[1], ops.QueueHold, admin.HoldRequest{})
		return err == nil
	})
	e.WaitFor("the message is sent", func() bool { return e.copies(0, "queued") > 0 })
	e.killAll()

	sent := e.copies(0, "queued")
	if _, err := node.Recover(t.Context(), survivor.Config, admin.RecoverRequest{Survivors: []string{survivor.Name()}}); err != nil {
		t.Fatal(err)
	}
	survivor.Start()
	e.submit(survivor, user, 1, "later")
	survivor.Stop()
	survivor.Start()
	page := MustRun(t, survivor, ops.OutgoingMail, admin.OutgoingRequest{Shard: survivor.Shard(user)})
	if len(page.Messages) != 2 || page.Messages[1].Recipients[0].State != "held" || e.copies(0, "queued") != sent || e.copies(1, "later") != 0 {
		t.Fatalf("mail was sent during the hold; the queue has %+v", page.Messages)
	}
	MustRun(t, survivor, ops.QueueHold, admin.HoldRequest{})
	e.WaitFor("released mail is sent", func() bool { return e.copies(1, "later") == 1 })
}

// A survivor is lost in the middle of a forced recovery, in a cluster that was never upgraded.
func TestRecoverAgainAfterAnotherLoss(t *testing.T) {
	takesLong(t)
	c := New(t, Options{Shards: 3, Replicas: 1})
	for range 3 {
		n := c.Node()
		n.Level = directory.LevelBackup - 1
		n.Start()
	}
	c.AddUsers()
	c.Settle()
	survivor := c.nodes[0]
	sendToAll(survivor, "before")
	c.WaitFor("the replicas that have moved away are deleted", func() bool {
		files, _ := filepath.Glob(filepath.Join(survivor.Config.Node.Data, "shards", "*.db"))
		return len(files) == 1
	})
	c.nodes[2].Kill()
	if _, err := Run(t.Context(), survivor, ops.ClusterRecover, admin.RecoverRequest{}); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Fatalf("recover without force: %v", err)
	}
	plan := MustRun(t, survivor, ops.ClusterRecover, admin.RecoverRequest{Force: true})
	MustRun(t, survivor, ops.ClusterRecover, admin.RecoverRequest{Force: true, Survivors: plan.Survivors})
	c.killAll()

	survivor.Level = 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	started := make(chan error, 1)
	go func() { started <- survivor.TryStart(ctx) }()
	c.WaitFor("the node waits", func() bool { return survivor.Logged("waiting for a survivor") })
	cancel()
	if err := <-started; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	plan, err := node.Recover(t.Context(), survivor.Config, admin.RecoverRequest{Force: true, Survivors: []string{survivor.Name()}})
	if err != nil {
		t.Fatal(err)
	}
	survivor.Start()
	if lost := survivor.Status().LostShards; len(lost) != 2 {
		t.Fatalf("lost shards: %v", lost)
	}
	for _, user := range Users() {
		if plan.Shards[survivor.Shard(user)].Outcome == admin.ShardIntact {
			awaitSubjects(survivor, user, "before")
		}
	}
}
