package lineage

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
)

func TestWhichTakeoverExcludesANode(t *testing.T) {
	t.Parallel()
	three := ids{1, 2, 3}
	for name, c := range map[string]struct {
		voters, links, permanent, survivors, removed ids
		starting                                     bool
		overruled                                    Kind
	}{
		"main node":                     {voters: ids{1}, survivors: ids{2}},
		"two voters":                    {voters: ids{1, 3}, links: ids{3}},
		"minority":                      {voters: three, links: ids{2}},
		"majority":                      {voters: three, links: ids{3}, overruled: Successor},
		"majority that is starting":     {voters: three, links: ids{3}, starting: true},
		"by a permanent standby":        {voters: three, links: ids{3}, permanent: ids{2}},
		"by a removed node":             {voters: ids{1}, removed: ids{2}, overruled: Successor},
		"one survivor was removed":      {voters: ids{1}, survivors: ids{2, 3}, removed: ids{3}},
		"on a copy of a running member": {voters: ids{1}, survivors: ids{9, 3, 4}, overruled: Copy},
		"on a copy and a real disk":     {voters: ids{1}, survivors: ids{3, 2}},
		"on a later disk of this node":  {voters: ids{1}, survivors: ids{1}},
	} {
		eitherCalls(t, name, func(t *testing.T, meet func(a, b *testNode) error) {
			withNodes(t, c.voters, func(t *testing.T, a, b, other *testNode) {
				a.links = c.links
				a.dir.add(4)
				a.dir.roles.Permanent = c.permanent
				for _, id := range c.removed {
					a.dir.remove(id)
				}
				if !c.starting {
					go a.Watch(t.Context())
					synctest.Wait()
				}
				b.dir.former = make([]string, maxFormer) // only the newest fit into a message
				b.takeOver(second)
				b.dir.survivors[home] = c.survivors
				for range 2 {
					wantError(t, meet(a, b), ErrConflict)
					equal(t, "excluded", a.excludedBy == 2, c.overruled == "")
					equal(t, "old cluster", a.conflict(2).Kind, c.overruled)
					equal(t, "new cluster", b.conflict(1).Kind, Predecessor)
					equal(t, "stopped", b.conflict(1).Stopped, c.overruled == "")
					equal(t, "split logged", strings.Contains(b.logged.String(), "is split"), c.overruled != "")
					equal(t, "successor excluded by", b.excludedBy, 0)

					// The decision outlasts its reason.
					other.replyErr = errDown
					a.restart()
				}
			})
		})
	}
}

func TestOtherRelationsStopNobody(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(a, b *testNode)
		kind    Kind
	}{
		"both took over": {func(a, _ *testNode) { a.takeOver(third) }, Sibling},
		"emptied disk":   {func(_, b *testNode) { b.dir.former = nil }, Replaced},
		"restore beside the member": {func(a, b *testNode) {
			b.dir.former = nil
			a.links = ids{2}
		}, ""},
		"reused machine": {func(a, b *testNode) {
			b.dir.former = nil
			a.dir.remove(2)
		}, ""},
	} {
		eitherCalls(t, name, func(t *testing.T, meet func(a, b *testNode) error) {
			withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
				b.takeOver(second)
				c.prepare(a, b)
				wantError(t, meet(a, b), ErrConflict)
				equal(t, "kind", a.conflict(2).Kind, c.kind)
				equal(t, "excluded by", ids{a.excludedBy, b.excludedBy}, ids{0, 0})
			})
		})
	}
}

func TestSurvivorOnADiskFromBeforeTheRecovery(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		b.takeOver(second)
		b.dir.add(1)
		wantError(t, b.meet(a), ErrConflict)
		equal(t, "kind", b.conflict(1).Kind, Older)
		equal(t, "outsider", b.conflict(1).Outsider, 1)
	})
}

func TestAncestryForAnotherNodeIsIgnored(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		b.takeOver(second)
		wantError(t, b.callOtherCluster(t.Context(), peer.Remote{Node: 3, Cluster: home}, "node1"), errUnexpected)
		wantError(t, a.callOtherCluster(t.Context(), peer.Remote{Node: 2, Cluster: third}, "node2"), errUnexpected)
		equal(t, "excluded by", a.excludedBy, 0)
	})
}

func TestUnrecordedSurvivors(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		equal(t, "known node", a.survivors(peer.Remote{Node: 2}, "node3", new(ancestry)), ids{2})
		equal(t, "known address", a.survivors(peer.Remote{Node: 9}, "node3", new(ancestry)), ids{3})
		equal(t, "neither", a.survivors(peer.Remote{Node: 9}, "node9", new(ancestry)), ids{9})
	})
}

func TestOnlyTheSurvivorItselfProvesACopy(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		equal(t, "after the caller's timeout", a.wereCopies(ctx, second.String(), ids{3}), true)
		a.dir.add(4)
		a.network["node4"] = b
		equal(t, "another member at its address", a.wereCopies(ctx, second.String(), ids{4}), false)
		b.takeOver(second)
		equal(t, "another node of the successor", a.wereCopies(ctx, second.String(), ids{3, 4}), true)
		equal(t, "in a third cluster", a.wereCopies(ctx, third.String(), ids{2}), false)
	})
}

func TestTakeoverByAnOlderVersion(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, c *testNode) {
		b.takeOver(second)
		b.replyErr = errOldVersion
		wantError(t, c.meet(b), ErrConflict)
		equal(t, "with the member's key, excluded by", c.excludedBy, 2)
		a.dir.nodes[2].Key = []byte("another key")
		for _, a.tookOver = range []bool{false, true} {
			wantError(t, a.meet(b), ErrConflict)
			equal(t, "excluded", a.excludedBy == 2, a.tookOver)
		}
	})
}

func TestNodeWithAnotherSecret(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		a.takeOver(second)
		a.dir.add(2)
		for _, c := range []struct {
			claimed, about covey.NodeID
			cluster        covey.ClusterID
			kind           Kind
		}{
			{0, 2, third, ""},
			{2, 2, second, ""},
			{3, 3, home, Predecessor},
			{3, 2, third, Replaced},
			{9, 2, home, Replaced},
		} {
			uri, err := url.Parse(fmt.Sprintf("covey://%s/%s", c.cluster, c.claimed))
			must(t, err)
			b.replyErr = errors.Join(peer.ErrOtherSecret, x509.UnknownAuthorityError{Cert: &x509.Certificate{URIs: []*url.URL{uri}}})
			wantError(t, a.meet(b), peer.ErrOtherSecret)
			equal(t, uri.String(), a.conflict(c.about).Kind, c.kind)
			a.forget(c.about)
		}
	})
}
