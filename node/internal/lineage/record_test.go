package lineage

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
)

func TestTheNewestStartsAreKept(t *testing.T) {
	t.Parallel()
	for shards, keep := range map[covey.ShardID]int{1: 256, 63: 64, 1000: 8} {
		logs := make(map[covey.ShardID]Position)
		for id := range shards {
			logs[id] = Position{}
		}
		var r Record
		for boot := range uint64(300) {
			r.addStart(boot+1, logs)
		}
		oldest := uint64(301 - keep)
		equal(t, "starts", len(r.Starts), keep)
		equal(t, "oldest start", r.Starts[0].Boot, oldest)
		equal(t, "lacks another start of that age", r.Lacks([]Mark{{Boot: oldest}}), true)
		equal(t, "lacks a forgotten start", r.Lacks([]Mark{{Boot: oldest - 1}}), false)

		older := Record{Starts: slices.Clone(r.Starts)}
		r.addStart(301, logs)
		equal(t, "a copy lacks the next start", older.Lacks(r.Marks()), true)
		older.addStart(301, logs)
		equal(t, "also after its own", older.Lacks(r.Marks()), true)
		equal(t, "an empty record lacks it", new(Record).Lacks(r.Marks()), false)
	}
}

func TestUnseenStarts(t *testing.T) {
	t.Parallel()
	r := Record{Starts: []Start{start(1, Position{}), start(2, Position{}), start(3, Position{})}}
	for seen := range 4 {
		starts, shared := r.Unseen(append(r.Marks()[:seen], Mark{Boot: 3}))
		equal(t, "unseen", starts, r.Starts[seen:])
		equal(t, "shared", shared, seen > 0)
	}
}

func TestRecordCoversOneNodeAndCluster(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		must(t, a.meet(b))
		a.note(Conflict{Kind: Older, Node: 2, Stopped: true, Served: true})
		a.note(Conflict{Kind: Older, Node: 3, Stopped: true})
		a.note(Conflict{Kind: Older, Node: 4, Served: true})
		a.fence(2)
		a.takeOver(second)
		must(t, a.Err())
		r := a.stored()
		equal(t, "starts, nodes seen and conflicts", []int{len(r.Starts), len(r.Seen), len(r.Conflicts)}, []int{1, 0, 1})
		equal(t, "node with unmerged mail", a.conflict(2).Kind, Predecessor)

		a.folder.ID = 9
		r = a.stored()
		equal(t, "what a new node inherits", len(r.Starts)+len(r.Conflicts), 0)
	})
}

func TestStartNeedsItsRecord(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		a.fillDisk()
		wantError(t, a.recordStart(*a.engine), syscall.ENOSPC)
		b.disk.Flip("/data/lineage.json", 0, 1)
		equal(t, "advice for a corrupt file", strings.Contains(fmt.Sprint(b.recordStart(*b.engine)), "delete it"), true)
		must(t, WhyStopped(&b.folder))
	})
}

func TestRecordIsStoredOnceTheDiskHasSpace(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		a.fillDisk()
		must(t, a.meet(b))
		must(t, a.meet(b))
		a.disk.Heal()
		a.prune()
		equal(t, "warnings", strings.Count(a.logged.String(), "cannot store"), 1)
		equal(t, "warnings with a healthy disk", b.logged.String(), "")
		equal(t, "stored marks", a.stored().Seen[2], b.record.Marks())

		before := a.disk.Ops()
		must(t, a.meet(b))
		a.prune()
		equal(t, "disk operations without news", a.disk.Ops(), before)

		c.accepting = true
		c.restart()
		c.fillDisk()
		wantError(t, c.meet(b), covey.Unavailable)
	})
}
