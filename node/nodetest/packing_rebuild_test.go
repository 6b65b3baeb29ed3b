package nodetest

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestRebuildPacksOfLastReplica(t *testing.T) {
	takesLongOrRaces(t)
	c := Started(t, 1, Options{Shards: 2})
	n := c.Nodes()[0]
	box := newFullInbox(t, n)
	wantJobs(t, compact(t, n, admin.CompactRequest{}), 1)
	if _, err := node.RebuildPacks(t.Context(), n.Config.Node.Data); !errors.Is(err, node.ErrLocked) {
		t.Errorf("on a running node: got %v, want ErrLocked", err)
	}
	n.Stop()
	execute(t, shardFile(n, box.shard), "UPDATE pack_data SET data = x'01'")
	notes, err := node.RebuildPacks(t.Context(), n.Config.Node.Data)
	noError(t, err)
	wantMention(t, "the notes", notes, "rebuilt pack", "INBOX")
	if result, err := node.Check(t.Context(), n.Config); err != nil || len(result.Problems) > 0 {
		t.Errorf("the check found %q; error %v", result.Problems, err)
	}
	n.Start()
	c.Settle()
	if got := box.fetch(t, n); len(got) != len(box.fetched) {
		t.Errorf("got %d responses, want %d", len(got), len(box.fetched))
	}
	runIMAP(t, n, box.user, "SELECT INBOX", "FETCH 1:* BODY[]", "MOVE 1:* Trash")
}

func TestRebuildPacksSkipsReplicatedShard(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Shards: 1})
		c.Settle()
		n := c.Nodes()[0]
		n.Stop()
		notes, err := node.RebuildPacks(t.Context(), n.Config.Node.Data)
		noError(t, err)
		wantMention(t, "the notes", notes, "shard 1: skipped")
		n.Start()
	})
}
