package nodetest

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// corruptPacks damages a node's packs, and checks that every kind of check names the repair.
func corruptPacks(t *testing.T, c *Cluster, n *Node, box fullInbox, repair string) {
	t.Helper()
	n.Stop()
	execute(t, shardFile(n, box.shard), "UPDATE pack_data SET data = substr(data, 1, length(data) - 1)")
	result, err := node.Check(t.Context(), n.Config)
	noError(t, err)
	wantMention(t, "the check of the stopped node", result.Problems, repair)
	n.Start()
	c.Settle()
	wantMention(t, "the check of the running node", MustRun(t, n, ops.NodeCheck, admin.Empty{}).Problems, repair)
	wantMention(t, "the comparison", MustRun(t, c.Nodes()[0], ops.CompareContents, admin.Empty{}), repair)
}

func TestCorruptPackInCluster(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, r repairRig) {
		through, victim := r.nodes[0], r.nodes[1]
		r.breakPacks(victim)
		r.WaitFor("a command meets the pack", func() bool {
			if d, err := through.Login(r.box.user); err == nil {
				defer d.Close()
				_, _ = d.IMAP("EXAMINE INBOX")
				_, _ = d.IMAP("COPY 1 Trash") // fails if the victim leads
			}
			return len(through.Status().Repairs) > 0
		})
		r.wantRepaired(victim)
		wantMention(t, "the status", through.Status().Repairs, "corrupt pack", victim.Name())
	})
}

func TestCorruptPackOnSingleNode(t *testing.T) {
	beside(t)
	const repair = "covey restore"
	c := Started(t, 1, Options{Shards: 2, Configure: smallLogSegments})
	n := c.Nodes()[0]
	box := newFullInbox(t, n)
	wantJobs(t, compact(t, n, admin.CompactRequest{}), 1)
	run := backUpNode(t, n)
	runIMAP(t, n, box.user, "SELECT INBOX", `STORE 2:60 +FLAGS (\Deleted)`, "EXPUNGE") // so that a pack is due to be rewritten
	corruptPacks(t, c, n, box, repair)
	wantSpaceReclaimed(t, n, repair)
	box.wantUnchanged(t, restoredNode(t, run))
}

func TestCorruptPackAffectsOnlyItsAccount(t *testing.T) {
	beside(t)
	c := Started(t, 1, Options{Shards: 2})
	n := c.Nodes()[0]
	box := newFullInbox(t, n)
	wantJobs(t, compact(t, n, admin.CompactRequest{}), 1)
	backUp := newBackup(t, n)
	_, _, err := backUp()
	noError(t, err)
	runIMAP(t, n, box.user, "SELECT INBOX", `STORE 1 +FLAGS (\Flagged)`) // so that the next run reads the pack
	corruptPacks(t, c, n, box, "covey restore")

	d, err := n.Login(box.user)
	noError(t, err)
	defer d.Close()
	_, err = d.IMAP("SELECT INBOX")
	noError(t, err)
	if _, err := d.IMAP("MOVE 1 Trash"); err == nil || n.Status().Shards[box.shard].Stopped != "" {
		t.Fatalf("MOVE: got error %v and status %+v, want an error and a running shard", err, n.Status().Shards[box.shard])
	}

	noError(t, n.Send(Users()[1], "after the corruption"))
	noError(t, n.Send(box.user, "after the corruption"))
	first, _, err := newBackup(t, n)()
	noError(t, err)
	if first.Messages != fullInboxSize+2 || first.Unreadable == 0 || len(first.Lost) != 1 {
		t.Errorf("a first run: got %+v, want all messages, and one range of them reported", first)
	}
	result, run, err := backUp()
	noError(t, err)
	if len(result.Lost) != 1 || !result.Lost[0].AllChanges || result.Lost[0].Account != box.user || result.Lost[0].Folder != "INBOX" || result.Unreadable == 0 {
		t.Errorf("got %+v, want the changes of %s reported as lost", result, box.user)
	}
	if result.Messages != fullInboxSize+2 {
		t.Errorf("the run has %d messages, want the %d of the previous run and two new ones", result.Messages, fullInboxSize)
	}
	restored := box.fetch(t, restoredNode(t, run))
	if len(restored) != len(box.fetched)+1 || !cmp.Equal(box.fetched[:fullInboxSize], restored[:fullInboxSize]) {
		t.Errorf("restored %d messages, want the %d old ones unchanged and a new one", len(restored)-1, fullInboxSize)
	}
}
