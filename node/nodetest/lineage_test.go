package nodetest

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// syncedPair returns a pair whose users have the message "before".
func syncedPair(t *testing.T) (c *Cluster, main, standby *Node) {
	p := newSplitPair(t, nil)
	paired(p.Cluster, p.old, p.survivor)
	return p.Cluster, p.old, p.survivor
}

// snapshotRunning is backUp for a running node. The copy has the node's current start and stamp.
func snapshotRunning(t *testing.T, n *Node) (putBack func()) {
	dir := filepath.Join(t.TempDir(), "copy")
	WaitFor(t, "the disk does not change during a copy", func() bool { return copyUnchanged(n.Config.Node.Data, dir) })
	return func() {
		n.Wipe()
		copyFolder(t, dir, n.Config.Node.Data)
	}
}

// withBothCopies runs a test with a copy of a stopped node's disk, and with one of a running node's.
func withBothCopies(t *testing.T, test func(t *testing.T, snapshot func(*testing.T, *Node) func())) {
	runSimulated(t, "stopped", func(t *testing.T) { test(t, backUpOnline) })
	runSimulated(t, "running", func(t *testing.T) { test(t, snapshotRunning) })
}

func conflictLines(n *Node) (lines []string) {
	for _, f := range n.Status().Warnings {
		if f.Code == admin.CodeHistoryConflict {
			lines = append(lines, f.Line())
		}
	}
	return lines
}

// awaitAlarm waits until n reports a conflict that contains all the texts.
func awaitAlarm(n *Node, texts ...string) {
	n.cluster.t.Helper()
	n.cluster.WaitFor("status reports "+strings.Join(texts, ", "), func() bool {
		lines := strings.Join(conflictLines(n), "\n")
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(lines, text) })
	})
}

func awaitNoAlarm(nodes ...*Node) {
	for _, n := range nodes {
		n.cluster.t.Helper()
		n.cluster.WaitFor("no conflict is reported", func() bool { return len(conflictLines(n)) == 0 })
	}
}

func wantStopReason(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

// sendToBoth delivers a message to every user, and waits until the standby has applied it.
func sendToBoth(main, standby *Node, subject string) {
	sendToAll(main, subject)
	paired(main.cluster, main, standby)
	main.cluster.awaitAlike(main)
}

func awaitAllInboxes(n *Node, subjects ...string) {
	n.cluster.t.Helper()
	for _, user := range Users() {
		awaitSubjects(n, user, subjects...)
	}
}

// rejoinAndExpect merges a stopped node, which must leave exactly these messages.
func rejoinAndExpect(old, survivor *Node, subjects ...string) {
	p := splitPair{old.cluster, old, survivor}
	p.t.Helper()
	p.rejoin()
	p.expectAll(subjects...)
}

func TestRolledBackMainNodeDoesNotStart(t *testing.T) {
	takesLong(t)
	withBothCopies(t, func(t *testing.T, snapshot func(*testing.T, *Node) func()) {
		_, a, b := syncedPair(t)
		revert := snapshot(t, a)
		sendToBoth(a, b, "after")
		a.Stop()
		revert()
		a.StandbyTimeout = waitTimeout
		wantStopReason(t, a.TryStart(t.Context()), "rolled back")

		b.Stop() // both remember the result
		splitPair{b.cluster, b, a}.expectRefusal("covey cluster takeover on this node")
		wantStopReason(t, a.TryStart(t.Context()), "rolled back")
		b.Start()
		awaitAlarm(b, a.Name(), "rolled back", "covey cluster takeover")

		takeOverOn(t, b)
		awaitAllInboxes(b, "before", "after")
		awaitNoAlarm(b)
	})
}

func TestRollbackIsUndone(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c, a, b := syncedPair(t)
		revert := snapshotRunning(t, a)
		sendToBoth(a, b, "after")
		a.Stop()
		current := backUp(t, a)
		a.StandbyTimeout = waitTimeout

		revert()
		wantStopReason(t, a.TryStart(t.Context()), "rolled back")
		current()
		a.Start()
		paired(c, a, b)
		awaitNoAlarm(a, b)

		a.Stop()
		revert()
		wantStopReason(t, a.TryStart(t.Context()), "rolled back")
		b.Stop()
		for _, n := range c.nodes {
			if err := node.RequestRenewal(n.Config.Node.Data, admin.RenewRequest{}); err != nil {
				t.Fatal(err)
			}
		}
		startRestored(t, a, b)
		c.awaitRestored()
		for _, n := range c.nodes {
			n.Stop()
			n.Start()
		}
		sendToBoth(a, b, "accepted")
		awaitAllInboxes(a, "before", "after", "accepted")
		awaitNoAlarm(a, b)
	})
}

// The rolled-back node gets ahead in every counter while its standby is down.
func TestStandbyDoesNotFollowAnotherHistory(t *testing.T) {
	takesLong(t)
	withBothCopies(t, func(t *testing.T, snapshot func(*testing.T, *Node) func()) {
		_, a, b := syncedPair(t)
		revert := snapshot(t, a)
		sendToBoth(a, b, "after")
		b.Stop()
		a.Stop()
		revert()
		for _, subject := range []string{"first", "second", "third"} {
			a.Stop()
			a.Start()
			sendToAll(a, subject)
		}
		b.Start()
		wantStopReason(t, awaitFailure(a), "rolled back")

		b.Stop() // accepting older disks would lose the mail of one side
		startRestored(t, a, b)
		awaitAlarm(a, "rolled back", "covey cluster takeover")
		a.Stop()
		takeOverOn(t, b)
		awaitAllInboxes(b, "before", "after")
		rejoinAndExpect(a, b, "before", "after", "first", "second", "third")
	})
}

// Both nodes are sole voters, and both have restarted, so each has entries that the other lacks.
func TestRevertedSwitchStopsTheOldMainNode(t *testing.T) {
	takesLong(t)
	withBothCopies(t, func(t *testing.T, snapshot func(*testing.T, *Node) func()) {
		c, a, b := syncedPair(t)
		revert := snapshot(t, a)
		sendToBoth(a, b, "after")
		c.WaitFor("the switch has finished", func() bool {
			s, err := Run(t.Context(), b, ops.ClusterSwitch, admin.SwitchRequest{Main: b.Name()})
			return err == nil && s.Done
		})
		a.Stop()
		b.Stop()
		revert()
		a.Start()
		for range 4 {
			sendToAll(a, "forked")
		}
		b.Start()
		wantStopReason(t, awaitFailure(a), "rolled back")
		awaitAlarm(b, a.Name(), "covey cluster rejoin")
		awaitAllInboxes(b, "before", "after")
	})
}

func TestDiskFromBeforeTheStandbyJoined(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 1, Options{Shards: 2})
		a, b := c.nodes[0], c.Node()
		revert := snapshotRunning(t, a)
		b.Start()
		sendToBoth(a, b, "after")
		a.Stop()
		revert()
		err := a.TryStart(t.Context())
		if err == nil {
			err = awaitFailure(a)
		}
		wantStopReason(t, err, "rolled back")
	})
}

func TestRolledBackStandbyStopsNobodyElse(t *testing.T) {
	takesLong(t)
	withBothCopies(t, func(t *testing.T, snapshot func(*testing.T, *Node) func()) {
		_, a, b := syncedPair(t)
		revert := snapshot(t, b)
		sendToBoth(a, b, "after")
		b.Stop()
		revert()
		b.Start()
		awaitAlarm(a, b.Name(), "rolled back", "covey cluster rejoin")
		WaitFor(t, "the standby says why it is not ready", func() bool { return strings.Contains(b.Status().Reason, "rolled back") })
		for _, p := range a.Status().Peers {
			if p.Standby != nil && p.Standby.State == admin.StandbyInSync {
				t.Error("the rolled-back standby is in sync")
			}
		}
		sendToAll(a, "alone")
	})
}

func TestMinorityOnlyRaisesAnAlarm(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Shards: 2})
		a, b, newer := c.nodes[0], c.nodes[1], c.nodes[2]
		c.killAll()
		reverts := []func(){backUp(t, a), backUp(t, b)}
		if err := errors.Join(startTogether(t, c.nodes...)...); err != nil {
			t.Fatal(err)
		}
		sendToAll(a, "after")
		c.awaitAlike(newer)
		c.killAll()
		for _, revert := range reverts {
			revert()
		}
		if err := errors.Join(startTogether(t, c.nodes...)...); err != nil {
			t.Fatal(err)
		}
		awaitAlarm(a, "this node was rolled back", "stop node "+newer.Name())
		awaitAlarm(newer, "stop this node")
		sendToAll(a, "forked")
		awaitAllInboxes(b, "forked")
	})
}

func TestRemovedStandbyOnlyRaisesAnAlarm(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c, a, b := syncedPair(t)
		c.Unplug(a)
		takeOverOn(t, b)
		c.WaitFor("the standby is removed", func() bool {
			_, _ = Run(t.Context(), a, ops.NodeRemove, admin.NodeRequest{Node: b.Name()})
			return len(a.Status().Peers) == 1
		})
		c.Heal()
		a.Stop()
		a.Start()
		for _, n := range c.nodes {
			awaitAlarm(n, "split", "covey cluster rejoin")
			sendToAll(n, "split")
		}
		a.Stop()
		rejoinAndExpect(a, b, "before", "split", "split")
		a.Start()
		paired(c, b, a)
		awaitNoAlarm(a, b)
	})
}

// No node that the old main node knows is left.
func TestAnyNodeOfASuccessorExcludes(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c, a, b := syncedPair(t)
		c.Unplug(a)
		sendToAll(a, "alone")
		a.Kill()
		c.Heal()
		takeOverOn(t, b)
		third := c.Node()
		third.Start()
		paired(c, b, third)
		b.Kill()
		takeOverOn(t, third)
		rejoinAndExpect(b, third, "before")
		b.Start()
		a.StandbyTimeout = waitTimeout
		wantStopReason(t, a.TryStart(t.Context()), "covey cluster rejoin")
		awaitAlarm(third, a.Name(), "covey cluster rejoin")
		rejoinAndExpect(a, third, "before", "alone") // through the standby
		a.Start()
		awaitNoAlarm(a, b, third)
	})
}

func TestTakeoverOnACopyStopsNobody(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c, a, b := syncedPair(t)
		a.Stop()
		b.Stop()
		rehearsal := c.Node()
		copyFolder(t, b.Config.Node.Data, rehearsal.Config.Node.Data)
		if _, err := node.Recover(t.Context(), rehearsal.Config, admin.RecoverRequest{Takeover: true, Start: true}); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(startTogether(t, a, b)...); err != nil {
			t.Fatal(err)
		}
		rehearsal.Start()
		awaitAlarm(rehearsal, "still running")
		sendToBoth(a, b, "after")
	})
}

func TestEmptiedMainNodeDoesNotBlockTakeover(t *testing.T) {
	takesLong(t)
	for _, secret := range []string{"same secret", "new secret"} {
		runSimulated(t, secret, func(t *testing.T) {
			_, a, b := syncedPair(t)
			a.Kill()
			a.Wipe()
			if secret == "new secret" {
				a.Config.Cluster.SecretFile = ""
			}
			a.Start()
			awaitAlarm(b, "unrelated cluster", "covey cluster takeover")
			takeOverOn(t, b)
			awaitAllInboxes(b, "before")
		})
	}
}

func TestTakeoverIncludesALaterMember(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c, a, b := syncedPair(t)
		b.Stop()
		later := c.Node()
		later.Start()
		c.WaitFor("the third node votes", func() bool {
			return !slices.ContainsFunc(a.Status().Shards, func(sh admin.Shard) bool {
				return !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == later.Name() && !r.Learner })
			})
		})
		sendToAll(a, "after")
		a.Kill()
		b.Start()
		c.WaitFor("a recovery would include both", func() bool {
			plan, err := Run(t.Context(), later, ops.ClusterRecover, admin.RecoverRequest{})
			return err == nil && len(plan.Survivors) == 2
		})
		takeOverOn(t, b, later)
		awaitAllInboxes(b, "before", "after")
	})
}

// runSimulated runs a parallel subtest on simulated time.
func runSimulated(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simtime.Test(t, test)
	})
}
