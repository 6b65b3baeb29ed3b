package lineage

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

func TestAlarmsExpire(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		a.links = ids{2}
		for conflict, lifetime := range map[Conflict]time.Duration{
			{Kind: Copy, Node: 2, Addr: "node2"}:                      30 * time.Second,
			{Kind: Older, Node: 9, Served: true}:                      30 * time.Second,
			{Kind: Predecessor, Node: 9, Stopped: true}:               time.Hour,
			{Kind: Predecessor, Node: 9, Stopped: true, Served: true}: 7 * 24 * time.Hour,
		} {
			for range 2 { // each contact renews it
				a.note(conflict)
				advance(lifetime - 1)
				a.prune()
				equal(t, "before "+lifetime.String(), len(a.Conflicts()), 1)
			}
			must(t, a.AdmitNode(2))
			advance(1)
			equal(t, "after "+lifetime.String(), len(a.Conflicts()), 0)
			a.prune()
			equal(t, "stored", len(a.stored().Conflicts), 0)
		}
		a.note(Conflict{Kind: Predecessor, Node: 9, Addr: "node2", Stopped: true})
		equal(t, "after the machine has joined again", len(a.Conflicts()), 0)
	})
}

func TestRollbackAlarmLastsUntilRemoval(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		for i, kind := range []Kind{Older, Newer, Diverged, Downgraded} {
			first := time.Now()
			a.note(Conflict{Kind: kind, Node: 2, Served: true})
			equal(t, "stopped at first", a.conflict(2).Stopped, false)
			advance(365 * 24 * time.Hour)
			equal(t, "kind", a.conflict(2).Kind, kind)
			a.note(Conflict{Kind: kind, Node: 2, Stopped: true})
			equal(t, "stop is stored", a.stored().Conflicts[2].Stopped, true)
			a.note(Conflict{Kind: kind, Node: 2})
			equal(t, "merged", a.conflict(2), Conflict{Kind: kind, Node: 2, Stopped: true, Served: true, Member: true, Since: first, Last: time.Now()})
			since, refused := a.Refused(2)
			equal(t, "refused since the first contact", refused && since.Equal(first), true)
			equal(t, "log lines", strings.Count(a.logged.String(), "\n"), i+1)
		}
		a.dir.remove(2)
		equal(t, "after the removal", len(a.Conflicts()), 0)
	})
}

func TestConflictsAreBounded(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		for id := range covey.NodeID(directory.MaxNodes) {
			a.record.Conflicts[10+id] = Conflict{Kind: Copy, Node: 10 + id}
		}
		a.note(Conflict{Kind: Copy, Node: 9})
		a.note(Conflict{Kind: Sibling, Node: 10})
		equal(t, "conflicts", len(a.storedConflicts()), directory.MaxNodes)
		equal(t, "the first", a.storedConflicts()[0].Kind, Sibling)
	})
}

func TestEachKindIsDescribed(t *testing.T) {
	t.Parallel()
	for conflict, want := range map[Conflict]string{
		{Kind: Older}:                      "disk of node mx was rolled back",
		{Kind: Newer}:                      "disk of this node was rolled back",
		{Kind: Diverged}:                   "different histories",
		{Kind: Downgraded}:                 "before the last upgrade",
		{Kind: Predecessor}:                "is still running",
		{Kind: Predecessor, Stopped: true}: "has not rejoined",
		{Kind: Successor}:                  "has taken over from this cluster",
		{Kind: Copy}:                       "another copy",
		{Kind: Sibling}:                    "a takeover of its own",
		{Kind: Replaced}:                   "an unrelated cluster",
	} {
		if got := conflict.describe("mx"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdvice(t *testing.T) {
	const (
		rejoinHere  = "stop this node and run `covey cluster rejoin` here"
		rejoinThere = "stop node mx, and run `covey cluster rejoin` on it"
	)
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		for i, c := range []struct {
			kind                        Kind
			outsider, main, fencedBy    covey.NodeID
			voters, permanent, replicas ids
			stopped                     bool
			want                        string
		}{
			{kind: Downgraded, want: "upgrade it again"},
			{kind: Predecessor, stopped: true, want: "run `covey cluster rejoin` on it"},
			{kind: Predecessor, want: "stop it and run `covey cluster rejoin`"},
			{kind: Successor, want: rejoinHere + ", or stop that node"},
			{kind: Copy, want: "if that was a rehearsal"},
			{kind: Sibling, want: "stop the node that is not to continue"},
			{kind: Replaced, main: 2, voters: ids{1}, permanent: ids{3}, want: "stop it, run `covey cluster takeover`"},
			{kind: Replaced, voters: ids{2}, permanent: ids{1}, want: "stop it, run `covey cluster takeover`"},
			{kind: Replaced, permanent: ids{2}, want: "stop it, run `covey node remove"},
			{kind: Replaced, voters: ids{2}, want: "stop it, start mx with an empty"},
			{kind: Replaced, voters: ids{2, 3}, permanent: ids{1}, want: "stop it, start mx with an empty"},
			{kind: Older, outsider: 2, replicas: ids{1, 2}, want: "some shards cannot work"},
			{kind: Older, outsider: 2, voters: ids{1}, replicas: ids{1, 2, 3}, stopped: true, want: rejoinThere},
			{kind: Older, outsider: 2, voters: ids{1}, replicas: ids{1}, permanent: ids{2}, want: rejoinThere},
			{kind: Older, outsider: 2, replicas: ids{1}, want: "start all other nodes"},
			{kind: Older, outsider: 2, main: 2, replicas: ids{2}, want: "stop node mx, run `covey cluster takeover`"},
			{kind: Older, outsider: 1, want: "the cluster has continued from that disk"},
			{kind: Older, outsider: 1, main: 1, want: "stop this node, run `covey cluster takeover`"},
			{kind: Newer, outsider: 1, main: 2, want: rejoinHere},
			{kind: Newer, outsider: 1, fencedBy: 2, want: rejoinHere},
			{kind: Diverged, main: 1, want: "start all other nodes"},
		} {
			if c.voters == nil {
				c.voters = ids{1, 2, 3}
			}
			a.setVoters(c.voters...)
			a.dir.roles = directory.Standbys{Pair: directory.Pair{Main: c.main}, Permanent: c.permanent}
			a.dir.shardMap = map[covey.ShardID]ids{shard: c.replicas}
			a.record.RolledBack = c.fencedBy
			_, fix := a.Explain(Conflict{Kind: c.kind, Node: 2, Outsider: c.outsider, Stopped: c.stopped}, "mx")
			if !strings.HasPrefix(fix, c.want) {
				t.Errorf("case %d: got %q, want %q", i, fix, c.want)
			}
		}
	})
}
