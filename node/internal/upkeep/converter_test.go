package upkeep

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func runConverter(s *Service, ctx context.Context) { s.Converter.Run(ctx) }

func (c *testCluster) converted() bool {
	return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return !n.checksummed })
}

func (n *testNode) wantWaiting(text string) {
	n.c.t.Helper()
	n.c.pass(time.Minute)
	n.c.waitFor("status mentions "+text, func() bool {
		r := n.report()
		return r.WithoutChecksums == 1 && strings.Contains(r.ChecksumsDetail, text)
	})
}

func (n *testNode) convertNow() (skipped []string) {
	n.c.unlocked(func() { skipped = n.service.Converter.ConvertNow(n.c.t.Context(), func(int, int) {}) })
	return skipped
}

func TestReplicasConvertInTurn(t *testing.T) {
	withCluster(t, 3, 1, func(t *testing.T, c *testCluster) {
		c.start(runConverter)
		c.waitFor("all have checksums", c.converted)
		for _, n := range c.nodes {
			if r := n.report(); n.ledRewrite || c.transfers != 1 || r.WithoutChecksums > 0 {
				t.Errorf("node %d: rewritten as the leader: %t, %d transfers, report %+v", n.id, n.ledRewrite, c.transfers, r)
			}
		}
		c.calls = 0
		c.pass(time.Minute)
		if c.calls > 0 {
			t.Errorf("idle nodes sent %d requests", c.calls)
		}
		c.nodes[0].checksummed = false
		c.waitFor("an old snapshot is converted", c.converted)
	})
}

func TestTinyDatabaseKeepsItsLeader(t *testing.T) {
	withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
		c.size = maxTiny
		c.start(runConverter)
		c.waitFor("all have checksums", c.converted)
		if c.transfers > 0 {
			t.Errorf("got %d transfers", c.transfers)
		}
	})
}

func TestConversionWaits(t *testing.T) {
	for want, change := range map[string]func(n, other *testNode){
		"finalized":           func(n, _ *testNode) { n.c.level-- },
		"disk space":          func(n, _ *testNode) { n.full = true },
		"new layout":          func(n, _ *testNode) { n.oldLayout = true },
		"election":            func(n, _ *testNode) { n.c.leader = 0 },
		"add them first":      func(n, _ *testNode) { n.c.leader = n.id },
		"database is damaged": func(n, _ *testNode) { n.pageErr = errPage },
		"interrupted":         func(n, _ *testNode) { n.checkErr = covey.Errorf(covey.InUse, "interrupted") },
		"is down":             func(_, other *testNode) { other.down = true },
		"replica is damaged":  func(_, other *testNode) { other.finding = errPage },
		"being copied":        func(_, other *testNode) { other.empty = true },
		"replicas differ":     func(_, other *testNode) { other.differs = true },
		"has no digest":       func(_, other *testNode) { other.noDigest = true },
		"stopping": func(n, other *testNode) {
			n.onCheck = func() { other.notReady = covey.Errorf(covey.Unavailable, "stopping") }
		},
		"fails its check": func(n, other *testNode) {
			n.violations = []error{errViolation}
			other.violations = n.violations
		},
	} {
		t.Run(want, func(t *testing.T) {
			withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
				n := c.nodes[1]
				change(n, c.nodes[2])
				n.start(runConverter)
				n.wantWaiting(want)
				if len(n.verified) > 6 {
					t.Errorf("got %d checks, want a backoff", len(n.verified))
				}
			})
		})
	}
}

func TestSoleVoterConvertsLargeDatabaseOnRequest(t *testing.T) {
	for standbys := range 2 {
		withCluster(t, 1, standbys, func(t *testing.T, c *testCluster) {
			n := c.nodes[0]
			c.start(runConverter)
			n.wantWaiting("covey compact")
			n.checkErr = covey.InUse
			if skipped := n.convertNow(); len(skipped) != 1 || n.checksummed {
				t.Errorf("without a check: skipped %q", skipped)
			}
			n.checkErr = nil
			if skipped := n.convertNow(); skipped != nil || !c.converted() {
				t.Errorf("not all were converted; skipped %q", skipped)
			}
			n.checksummed = false
			c.size = maxSmall
			c.waitFor("a small one is converted", c.converted)
		})
	}
}

func TestConvertingReplicaAvoidsLeadership(t *testing.T) {
	withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
		n := c.nodes[1]
		claimed := func() (is bool) {
			c.unlocked(func() { is = c.nodes[0].service.Converter.ClaimedBy(t.Context(), n.id, c.shard) })
			return is
		}
		n.start(runConverter)
		c.waitFor("the rewrite starts", func() bool { return n.rewriting })
		if !claimed() {
			t.Error("the leader does not see the claim")
		}
		c.leader = n.id
		c.pass(leaderPollInterval)
		if n.rewriting || n.checksummed || claimed() {
			t.Error("the conversion has continued after an election")
		}
	})
}

func TestOnlyLargeDirectoryMakesNodeUnready(t *testing.T) {
	for _, tc := range []struct {
		shard   covey.ShardID
		size    int64
		unready bool
	}{{covey.DirectoryShard, maxSmall + 1, true}, {covey.DirectoryShard, maxSmall, false}, {1, maxSmall + 1, false}} {
		withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
			c.shard, c.size = tc.shard, tc.size
			n := c.nodes[1]
			n.start(runConverter)
			c.waitFor("the rewrite starts", func() bool { return n.rewriting })
			if err := n.service.Converter.Ready(); (err != nil) != tc.unready {
				t.Errorf("%+v: got %v", tc, err)
			}
			c.waitFor("the node is ready", func() bool { return n.checksummed && n.service.Converter.Ready() == nil })
		})
	}
}

func TestSnapshotAfterChecksIsCheckedToo(t *testing.T) {
	withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
		c.shard = covey.DirectoryShard
		n := c.nodes[1]
		n.start(runConverter)
		c.waitFor("the node drains", func() bool { return n.service.Converter.Ready() != nil })
		n.generation++
		n.differs = true
		n.wantWaiting("replicas differ")
	})
}
