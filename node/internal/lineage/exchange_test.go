package lineage

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
)

func TestLinkNeedsARecentCheck(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		wantError(t, b.AdmitLink(1), covey.Unavailable)
		must(t, a.meet(b))
		equal(t, "calls", b.calls.Load(), 2)
		advance(15 * time.Second)
		b.prune()
		must(t, errors.Join(a.AdmitLink(2), b.AdmitLink(1), b.AdmitNode(1)))
		advance(1)
		wantError(t, b.AdmitLink(1), covey.Unavailable)
		b.prune()
		equal(t, "passes kept", len(b.passed), 0)

		b.dir.level--
		must(t, b.AdmitLink(1))
		c.accepting = true
		c.restart()
		must(t, c.AdmitLink(1))
	})
}

func TestStartingNodeAllowsNoLinks(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		a.Checker = New(a.cfg)
		a.Accept()
		for _, err := range []error{a.AdmitLink(2), a.meet(b), b.meet(a)} {
			equal(t, "error", err, errStarting)
		}
		equal(t, "conflicts", a.Conflicts(), nil)
	})
}

func TestUnexpectedNodeAtAnAddress(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		a.dir.nodes[2].Stamp.Count = 9 // must not be held against node 3
		wantError(t, a.BeforeLink(t.Context(), 2, "node3"), covey.Denied)
		must(t, errors.Join(c.Err(), c.AdmitLink(1)))
		equal(t, "nobody", a.BeforeLink(t.Context(), 2, "nowhere"), errDown)
		equal[error](t, "itself", a.BeforeLink(t.Context(), 2, "node1"), covey.Unavailable)
		b.cluster = covey.ClusterID{}
		wantError(t, a.meet(b), peer.ErrNoCluster)
		equal(t, "conflicts", len(a.Conflicts()), 0)
	})
}

func TestRolledBackMainNodeStops(t *testing.T) {
	t.Parallel()
	for name, rollBack := range map[string]func(a, b *testNode){
		"lost start": (*testNode).rollBack,
		"lost stamp": func(_, b *testNode) { b.dir.nodes[1].Stamp.Count++ },
		"lost entry": func(_, b *testNode) { b.commit("f") },
		"reverted switch": func(_, b *testNode) {
			b.commit("f")
			b.setVoters(2)
		},
		"served": func(a, b *testNode) {
			b.commit("f")
			a.groups[0].Term++
			a.commit("g", "h")
		},
	} {
		eitherCalls(t, name, func(t *testing.T, meet func(a, b *testNode) error) {
			withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
				rollBack(a, b)
				wantError(t, meet(a, b), ErrConflict)
				equal(t, "on the standby", b.conflict(1), Conflict{
					Kind: Older, Node: 1, Addr: "node1", Cluster: home.String(), Outsider: 1,
					Stopped: true, Served: name == "served", Member: true, Since: time.Now(), Last: time.Now(),
				})
				equal(t, "on the main node", a.conflict(2).Kind, Newer)
				equal(t, "served", a.conflict(2).Served, name == "served")
				equal(t, "advises a takeover", strings.Contains(fmt.Sprint(a.stopErr), "cluster takeover"), true)
				must(t, b.Err())

				starts := a.record.Marks()
				a.restart()
				b.restart()
				equal(t, "starts after the proof", a.record.Marks(), starts)
				for _, err := range []error{a.Err(), WhyStopped(&a.folder), a.AdmitNode(2), b.AdmitNode(1)} {
					wantError(t, err, covey.Denied)
				}
				a.dir.remove(3)
				wantError(t, meet(a, c), ErrConflict)
				equal(t, "a node without evidence learns of the stop", c.conflict(1).Stopped, true)
				equal(t, "accuser", a.stored().RolledBack, 2)
			})
		})
	}
}

func TestWhoMayStopARolledBackNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		voters, ownLinks, accuserLinks ids
		removed, accepting, stops      bool
		outsider                       covey.NodeID
	}{
		"main node":        {voters: ids{2}, stops: true, outsider: 1},
		"one of two":       {voters: ids{1, 2}, stops: true, outsider: 1},
		"majority":         {voters: ids{1, 2, 3}, ownLinks: ids{3}, accuserLinks: ids{3}, stops: true, outsider: 1},
		"no majority":      {voters: ids{1, 2, 3}, ownLinks: ids{2}, accuserLinks: ids{1}, outsider: 1},
		"half":             {voters: ids{1, 2, 3, 4}, accuserLinks: ids{3}, outsider: 1},
		"minority":         {voters: ids{1, 2, 3}, ownLinks: ids{3}, outsider: 2},
		"removed node":     {voters: ids{1}, removed: true, outsider: 2},
		"during a restore": {voters: ids{1}, accepting: true, outsider: 1},
	} {
		eitherCalls(t, name, func(t *testing.T, meet func(a, b *testNode) error) {
			withNodes(t, c.voters, func(t *testing.T, a, b, _ *testNode) {
				a.accepting = c.accepting
				a.rollBack(b)
				a.links = c.ownLinks
				b.links = c.accuserLinks
				if c.removed {
					a.dir.remove(2)
				}
				wantError(t, meet(a, b), ErrConflict)
				equal(t, "out of service", a.Err() != nil, c.stops)
				equal(t, "links closed", a.rechecked, c.stops)
				equal(t, "reported as stopped", b.conflict(1).Stopped, c.stops)
				equal(t, "outsider", ids{a.conflict(2).Outsider, b.conflict(1).Outsider}, ids{c.outsider, c.outsider})
				must(t, errors.Join(a.stopErr, WhyStopped(&a.folder), b.Err()))
			})
		})
	}
}

func TestMajorityContinuesIfNobodyIsToBlame(t *testing.T) {
	withNodes(t, ids{1, 2, 3}, func(t *testing.T, a, b, _ *testNode) {
		a.commit("x")
		b.commit("y")
		for outsider, links := range [][2]ids{{{3}, {3}}, {nil, {3}}, {{3}, nil}} {
			a.links, b.links = links[0], links[1]
			wantError(t, a.meet(b), ErrConflict)
			equal(t, "kind", a.conflict(2).Kind, Diverged)
			equal(t, "outsider", a.stored().Conflicts[2].Outsider, covey.NodeID(outsider))
			must(t, errors.Join(a.Err(), b.Err()))
		}
	})
}

func TestRestoreAcceptsAnOlderDisk(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		a.rollBack(b)
		wantError(t, a.meet(b), ErrConflict)
		for _, accepting := range []bool{true, false} {
			for _, n := range []*testNode{a, b} {
				n.accepting = accepting
				n.restart()
			}
			must(t, errors.Join(a.Err(), a.meet(b), b.AdmitNode(1)))
			if accepting {
				a.Accept()
			}
		}
		r := a.stored()
		equal(t, "stopped", r.Stopped, false)
		equal(t, "the third start was accepted", r.Starts[2].Accepted, true)

		c.commit("f")
		wantError(t, c.meet(a), ErrConflict)
		must(t, a.Err())
		equal(t, "outsider after missing the restore", c.conflict(1).Outsider, 3)
	})
}

func TestCurrentDiskReturnsAfterItsCopyHasPassed(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		current := a.disk.Clone()
		a.restart()
		must(t, a.meet(b))
		b.dir.nodes[1].Stamp.Count++
		for range 2 {
			wantError(t, a.meet(b), ErrConflict)
			equal(t, "retracted", b.stored().Retracted, ids{1})
		}
		equal(t, "starts kept for a rejoin", b.stored().Seen[1], a.record.Marks())
		equal(t, "starts required", b.compose(1).Claim.Seen, a.record.Marks()[:1])
		a.disk = current
		a.stamp.Count++
		a.restart()
		must(t, a.meet(b))

		must(t, c.meet(b))
		b.retractPass(3, c.record.Marks()) // its only start
		a.rollBack(b)
		wantError(t, a.meet(b), ErrConflict) // this start has never passed
		equal(t, "retracted", b.stored().Retracted, nil)
	})
}

func TestOutdatedDirectoryProvesNothing(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		a.dir.nodes[2].Stamp.Count++
		a.dir.cluster = third
		must(t, a.meet(b))
		c.takeOver(second)
		wantError(t, a.meet(c), errStarting)
		wantError(t, c.meet(a), errStarting)
		equal(t, "excluded by", a.excludedBy, 0)
	})
}

func TestNodeOfAnOlderVersion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stamp                                                        uint64 // the directory has 5
		accuses, upgraded, accepting, removed, proved, main, standby bool

		kind     Kind
		outsider covey.NodeID
	}{
		"current":                  {stamp: 5},
		"ahead":                    {stamp: 6, main: true},
		"stale":                    {stamp: 4, kind: Older, outsider: 2},
		"stale in a restore":       {stamp: 4, accepting: true, upgraded: true},
		"main node has counted up": {stamp: 6, proved: true, main: true, kind: Older, outsider: 2},
		"standby has counted up":   {stamp: 6, proved: true, standby: true, kind: Older, outsider: 2},
		"main node is repaired":    {stamp: 5, proved: true, main: true},
		"follower is repaired":     {stamp: 6, proved: true},
		"downgraded":               {stamp: 5, upgraded: true, kind: Downgraded},
		"removed":                  {stamp: 5, upgraded: true, removed: true},
		"accuser":                  {accuses: true, kind: Newer, outsider: 1},
		"removed accuser":          {accuses: true, removed: true, kind: Newer, outsider: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
				must(t, a.meet(b))
				a.cfg.Accepting = c.accepting
				a.dir.nodes[2].Stamp.Count = 5
				b.stamp.Count = c.stamp
				b.replyErr = errOldVersion
				if c.accuses {
					b.replyErr = errOldAccuses
				}
				if !c.upgraded {
					a.dir.level--
				}
				if c.removed {
					a.dir.remove(2)
				}
				if c.proved {
					a.note(Conflict{Kind: Older, Node: 2})
				}
				if c.main {
					a.setVoters(2)
				}
				if c.standby {
					a.dir.roles.Permanent = ids{2}
				}
				equal(t, "may link", a.meet(b) == nil, c.kind == "")
				equal(t, "kind", a.stored().Conflicts[2].Kind, c.kind)
				equal(t, "outsider", a.conflict(2).Outsider, c.outsider)
				equal(t, "stops", a.stopErr != nil, c.outsider == 1)
				equal(t, "marks", a.stored().Seen[2], b.record.Marks())
			})
		})
	}
}

func TestMessageLimits(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		for excess, want := range []error{nil, covey.Invalid} {
			for _, m := range []message{
				{Addr: strings.Repeat("x", 300+excess)},
				{Marks: make([]Mark, 256+excess)},
				{Claim: &claim{Seen: make([]Mark, 256+excess)}},
				{Relayed: &Conflict{Kind: "k", Cluster: "c", Addr: strings.Repeat("x", 598+excess)}},
				{Ancestry: &ancestry{Former: make([]string, 64+excess)}},
				{Ancestry: &ancestry{Survivors: make(ids, directory.MaxNodes+excess)}},
			} {
				m.Cluster = home
				m.To = 1
				_, _, err := a.network["node2"].call(t.Context(), "node1", &m)
				wantError(t, err, want)
			}
		}
		for _, request := range []string{`{`, `{"finding":{}}`} {
			_, err := a.Serve(t.Context(), peer.Remote{Node: 2}, []byte(request))
			wantError(t, err, covey.Invalid)
		}
	})
}
