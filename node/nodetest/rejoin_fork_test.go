package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// copyOldDisk restarts the main node, and returns a function that reverts it to that moment.
func (p splitPair) copyOldDisk(t *testing.T) (revert func()) {
	paired(p.Cluster, p.old, p.survivor)
	p.old.Stop()
	revert = backUp(t, p.old)
	p.old.Start()
	paired(p.Cluster, p.old, p.survivor)
	return revert
}

// serveReverted starts the old node on an earlier disk, out of the survivor's reach.
func (p splitPair) serveReverted(revert func()) {
	p.old.Stop()
	revert()
	p.Unplug(p.old)
	p.old.Start()
}

func (p splitPair) expectAll(want ...string) {
	p.t.Helper()
	for _, user := range Users() {
		p.expect(user, "INBOX", want...)
	}
}

func (p splitPair) expectRefusal(text string) {
	p.t.Helper()
	if _, err := node.Rejoin(p.t.Context(), p.old.Config, node.RejoinOptions{}); err == nil || !strings.Contains(err.Error(), text) {
		p.t.Fatalf("rejoin: got %v, want %q", err, text)
	}
}

func (p splitPair) validity() (v uint32) {
	p.WaitFor("the Inbox can be read", func() bool {
		var err error
		_, v, err = p.survivor.Inbox(Users()[0])
		return err == nil
	})
	return v
}

func (p splitPair) forgetStarts() {
	if err := os.Remove(filepath.Join(p.old.Config.Node.Data, "lineage.json")); err != nil {
		p.t.Fatal(err)
	}
}

func (p splitPair) awaitThreeVoters(n *Node) {
	p.WaitFor("every shard has three current voters", func() bool {
		return !slices.ContainsFunc(n.Status().Shards, func(sh admin.Shard) bool {
			return sh.Changing || len(sh.Replicas) != 3 || slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Learner || r.Lag > 0 })
		})
	})
}

func expectSaved(t *testing.T, list []admin.SavedMail, user, subject string) {
	t.Helper()
	for _, saved := range list {
		files, _ := filepath.Glob(filepath.Join(saved.Dir, "*.eml"))
		for _, file := range files {
			if b, _ := os.ReadFile(file); saved.Address == user && strings.Contains(string(b), "Subject: "+subject) {
				return
			}
		}
	}
	t.Errorf("message %q of %s is not among the saved mail: %+v", subject, user, list)
}

func TestRejoinAfterRollbackAndTakeover(t *testing.T) {
	takesLong(t)
	for _, evidence := range []string{"starts", "logs", "mail"} {
		t.Run(evidence, func(t *testing.T) {
			p, u, hash := newSplitPair(t, nil), Users(), saltedHash("secret")
			revert := p.copyOldDisk(t)
			sendToAll(p.old, "first")
			sendToAll(p.old, "second")
			p.addUserThrough(p.old, admin.UserRequest{Address: "one@example.org", Hash: &hash})
			paired(p.Cluster, p.old, p.survivor)
			p.serveReverted(revert)
			p.addUserThrough(p.old, admin.UserRequest{Address: "other@example.org", Hash: &hash}) // with the same ID
			sendToAll(p.old, "reverted")
			p.WaitFor("mail is accepted", func() bool { return p.old.Send("other@example.org", "private") == nil })
			p.old.Stop()
			p.Heal()
			p.expectRefusal("covey cluster takeover")
			p.takeOver()
			purged := u[len(u)-1] // whose message is the last shared one of its shard
			p.deleteForGood(purged)
			MustRun(t, p.survivor, ops.UserRename, admin.RenameRequest{Address: u[0], To: "renamed@example.org"})
			u[0] = "renamed@example.org"
			if evidence != "starts" {
				p.forgetStarts()
			}
			if evidence != "logs" {
				wantJobs(t, compact(t, p.survivor, admin.CompactRequest{Erase: true}), 1) // truncates the logs
			}
			otherCopy := backUp(t, p.old)
			for range 2 {
				r, err := node.Rejoin(t.Context(), p.old.Config, node.RejoinOptions{})
				if err != nil || r.Renewed || (len(r.Problems) > 0) != (evidence == "mail") || r.Erased.IsZero() != (evidence == "logs") {
					t.Fatalf("rejoin: %+v, %v", r, err)
				}
				if len(r.Unowned) != 1 || !r.Unowned[0].Reused || r.Unowned[0].Messages != 1 {
					t.Errorf("accounts without an owner: %+v", r.Unowned)
				}
				if evidence == "mail" {
					expectSaved(t, r.Uncertain, purged, "before")
				}
				for _, user := range u[:len(u)-1] {
					p.expect(user, "INBOX", "before", "first", "second", "reverted")
				}
				p.expect(purged, "INBOX", "reverted")
				p.expect("one@example.org", "INBOX")
				otherCopy()
			}
		})
	}
}

func TestRejoinAfterRevertedSwitch(t *testing.T) {
	takesLong(t)
	p := newSplitPair(t, nil)
	revert := p.copyOldDisk(t)
	sendToAll(p.old, "first")
	paired(p.Cluster, p.old, p.survivor)
	startSwitch(p.old, p.survivor)
	awaitSwitched(p.Cluster, p.survivor, p.old)
	p.serveReverted(revert)
	sendToAll(p.old, "reverted")
	p.old.Stop()
	p.Heal()
	before := p.validity()
	if r := p.rejoin(); !r.SameCluster || !r.Renewed || r.Replace != "" {
		t.Errorf("report: %+v", r)
	}
	renewed := p.validity()
	p.rejoin()
	if again := p.validity(); renewed == before || again != renewed {
		t.Errorf("UIDVALIDITY was %d, %d and %d; want one renewal", before, renewed, again)
	}
	p.expectAll("before", "first", "reverted")
	p.old.Start()
	paired(p.Cluster, p.survivor, p.old)
}

func TestRejoinNodeThatServedNothing(t *testing.T) {
	takesLong(t)
	for _, role := range []string{"standby", "former main node"} {
		t.Run(role, func(t *testing.T) {
			p := newSplitPair(t, nil)
			revert := p.copyOldDisk(t)
			startSwitch(p.old, p.survivor)
			awaitSwitched(p.Cluster, p.survivor, p.old)
			if role == "standby" {
				revert = backUpOnline(t, p.old)
				paired(p.Cluster, p.survivor, p.old)
			}
			p.deleteForGood(Users()[0])
			p.old.Stop()
			revert()
			before := p.validity()
			if r := p.rejoin(); r.Merged != 0 || r.Renewed || p.validity() != before {
				t.Errorf("report: %+v", r)
			}
			p.old.Start()
			paired(p.Cluster, p.survivor, p.old)
		})
	}
}

func TestRejoinMemberRevertedToBeforeTakeover(t *testing.T) {
	takesLong(t)
	p := newSplitPair(t, nil)
	paired(p.Cluster, p.old, p.survivor)
	revert := backUpOnline(t, p.survivor)
	p.takeOver()
	p.rejoin()
	p.old.Start()
	paired(p.Cluster, p.survivor, p.old)
	p.old, p.survivor = p.survivor, p.old
	startSwitch(p.old, p.survivor)
	awaitSwitched(p.Cluster, p.survivor, p.old)
	p.old.Stop()
	revert()
	if r := p.rejoin(); r.Merged != 0 || r.Renewed || r.Replace != "" {
		t.Errorf("report: %+v", r)
	}
	p.old.Start()
	paired(p.Cluster, p.survivor, p.old)
}

// The standby never heard of the third node, which has become a voter meanwhile.
func TestRejoinVotersOneAfterAnother(t *testing.T) {
	takesLong(t)
	p := newSplitPair(t, nil)
	paired(p.Cluster, p.old, p.survivor)
	p.survivor.Stop()
	third := p.Node()
	third.Start()
	p.WaitFor("the third node votes", func() bool {
		return !slices.ContainsFunc(p.old.Status().Shards, func(sh admin.Shard) bool {
			return !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == third.Name() && !r.Learner })
		})
	})
	sendToAll(p.old, "later")
	third.Kill()
	p.takeOver()
	for _, p.old = range []*Node{third, p.old} {
		p.rejoin()
		p.expectAll("before", "later")
	}
}

func TestRejoinVoterWithNewerMail(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	p := splitPair{c, c.nodes[2], c.nodes[0]}
	sendToAll(p.old, "before")
	p.awaitThreeVoters(p.old)
	startTwo := func() {
		started := make(chan error)
		for _, n := range c.nodes[:2] {
			go func() { started <- n.TryStart(t.Context()) }()
		}
		if err := errors.Join(<-started, <-started); err != nil {
			t.Fatal(err)
		}
	}
	c.nodes[0].Kill()
	c.nodes[1].Kill()
	revertFirst, revertSecond := backUp(t, c.nodes[0]), backUp(t, c.nodes[1])
	startTwo()
	sendToAll(p.old, "newer")
	p.awaitThreeVoters(p.old)
	for _, n := range c.nodes {
		n.Kill()
	}
	revertFirst()
	revertSecond()
	startTwo()
	sendToAll(p.survivor, "reverted")
	if r := p.rejoin(); !r.Renewed || r.Replace != p.old.Name() {
		t.Errorf("report: %+v", r)
	}
	p.expectAll("before", "newer", "reverted")
}

func TestRejoinKeepsSnoozesAndReportsTheRest(t *testing.T) {
	takesLong(t)
	p, u := newSplitPair(t, func(cfg *node.Config) { cfg.Listen.HTTP = []string{"127.0.0.1:0"} }), Users()
	p.split()
	sendToAll(p.old, "alone")
	if err := p.old.Snooze(u[0], "secret", "INBOX", 2); err != nil {
		t.Fatal(err)
	}
	p.session(p.old, u[1], "SELECT INBOX", `STORE 1:2 +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, p.old, ops.UserRename, admin.RenameRequest{Address: u[2], To: "renamed@example.org"})
	p.takeOver()
	r := p.rejoin()
	expectSaved(t, r.Deleted, u[1], "alone")
	want := []admin.UnmergedChange{{Subject: "accounts"}, {Address: u[1], Subject: "deletion of older messages"}}
	if !slices.Equal(r.Changes, want) {
		t.Errorf("changes: got %+v, want %+v", r.Changes, want)
	}
	a := MustRun(t, p.survivor, ops.UserShow, admin.Name{Name: u[0]})
	if n, err := p.survivor.SetSnoozes(t.Context(), transfer.Account{ID: a.ID, Shard: a.Shard}, time.Now().Add(-time.Minute)); n != 1 || err != nil {
		t.Fatalf("due times: got %d, %v; want 1", n, err)
	}
	awaitSubjects(p.survivor, u[0], "before", "alone")
}

func TestRejoinRemovedNodeThatCameBackAsMain(t *testing.T) {
	takesLong(t)
	p := newSplitPair(t, nil)
	revert := p.copyOldDisk(t)
	startSwitch(p.old, p.survivor)
	awaitSwitched(p.Cluster, p.survivor, p.old)
	p.old.Stop()
	p.WaitFor("the node is removed", func() bool {
		move, err := Run(t.Context(), p.survivor, ops.NodeRemove, admin.NodeRequest{Node: p.old.Name()})
		return err == nil && move.Done
	})
	p.serveReverted(revert)
	sendToAll(p.old, "reverted")
	p.old.Stop()
	p.Heal()
	if r := p.rejoin(); !r.Renewed {
		t.Errorf("report: %+v", r)
	}
	p.expectAll("before", "reverted")
}

func TestRejoinRevertedToBeforeItsRejoin(t *testing.T) {
	takesLong(t)
	p := newSplitPair(t, nil)
	p.split()
	sendToAll(p.old, "alone")
	p.takeOver()
	revert := backUp(t, p.old)
	p.rejoin()
	p.old.Start()
	paired(p.Cluster, p.survivor, p.old)
	newer := p.old.Name()
	p.old.Stop()
	if r := p.rejoin(); r.Absent != "" {
		t.Errorf("a repeated run reports its own new node: %+v", r)
	}
	revert()
	if r := p.rejoin(); r.Absent != newer || !r.AbsentStandby {
		t.Fatalf("got %+v, want the absent standby %s", r, newer)
	}
	p.WaitFor("the node is removed", func() bool {
		move, err := Run(t.Context(), p.survivor, ops.NodeRemove, admin.NodeRequest{Node: newer})
		return err == nil && move.Done
	})
	p.old.Start()
	paired(p.Cluster, p.survivor, p.old)
	p.expectAll("before", "alone")
}

// Like a successor of an older version, this one has seen no starts and cannot compare logs.
func TestRejoinAfterTakeoverWithoutStarts(t *testing.T) {
	takesLong(t)
	p, u := newSplitPair(t, nil), Users()
	paired(p.Cluster, p.old, p.survivor)
	p.survivor.Stop()
	splitPair{p.Cluster, p.survivor, p.old}.forgetStarts()
	p.WaitFor("the standby is removed", func() bool { // or the erasure would wait for it
		move, err := Run(t.Context(), p.old, ops.NodeRemove, admin.NodeRequest{Node: p.survivor.Name()})
		return err == nil && move.Done
	})
	sendToAll(p.old, "alone")
	wantJobs(t, compact(t, p.old, admin.CompactRequest{Erase: true}), 1) // truncates the logs
	p.takeOver()
	purged := u[len(u)-1] // whose message is the last shared one of its shard
	p.deleteForGood(purged)
	MustRun(t, p.survivor, ops.UserRename, admin.RenameRequest{Address: purged, To: "renamed@example.org"})
	p.rejoin()
	p.expect("renamed@example.org", "INBOX", "alone")
	p.expect(u[0], "INBOX", "before", "alone")
}

func TestRejoinAccountIDsAssignedInOneSecond(t *testing.T) {
	takesLong(t)
	p, hash := newSplitPair(t, nil), saltedHash("secret")
	revert := p.copyOldDisk(t)
	startSwitch(p.old, p.survivor)
	awaitSwitched(p.Cluster, p.survivor, p.old)
	p.serveReverted(revert)
	var ours, theirs string
	p.WaitFor("both sides assign an ID in the same second", func() bool {
		ours = fmt.Sprintf("%d@example.org", time.Now().UnixNano())
		theirs = "other" + ours
		p.addUserThrough(p.old, admin.UserRequest{Address: ours, Hash: &hash})
		p.addUserThrough(p.survivor, admin.UserRequest{Address: theirs, Hash: &hash})
		a := MustRun(t, p.old, ops.UserShow, admin.Name{Name: ours})
		b := MustRun(t, p.survivor, ops.UserShow, admin.Name{Name: theirs})
		return a.ID == b.ID && a.Created.Equal(b.Created)
	})
	p.WaitFor("mail is accepted", func() bool { return p.old.Send(ours, "private") == nil })
	p.WaitFor("mail is accepted", func() bool { return p.survivor.Send(theirs, "own") == nil })
	p.old.Stop()
	p.Heal()
	r := p.rejoin()
	if !slices.ContainsFunc(r.Unowned, func(u admin.UnownedAccount) bool { return u.Address == ours && u.Reused && u.Messages == 1 }) {
		t.Errorf("accounts without an owner: %+v, want %s", r.Unowned, ours)
	}
	p.expect(theirs, "INBOX", "own")
}

// The cluster has emptied the node's shards, so it also lacks the mail from before the fork.
func TestRejoinAfterAcceptedLoss(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	p := splitPair{c, c.nodes[2], c.nodes[0]}
	lost, _ := ledBy(t, c, p.old)
	sendToAll(p.old, "before")
	awaitAllInboxes(p.old, "before")
	revert := backUpOnline(t, p.old)
	sendToAll(p.old, "after")
	p.old.Stop()
	revert()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if p.old.TryStart(ctx) == nil { // it records a start
		p.old.Kill()
	}
	p.expectRefusal("only this node has some shards")
	p.WaitFor("the node is removed", func() bool {
		move, err := Run(t.Context(), p.survivor, ops.NodeRemove, admin.NodeRequest{Node: p.old.Name(), AcceptLoss: true})
		return err == nil && move.Done
	})
	r, err := node.Rejoin(t.Context(), p.old.Config, node.RejoinOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("report: %+v", r)
	for _, user := range lost {
		if !slices.ContainsFunc(r.Uncertain, func(s admin.SavedMail) bool { return s.Address == user }) {
			p.expect(user, "INBOX", "before")
		}
	}
}
