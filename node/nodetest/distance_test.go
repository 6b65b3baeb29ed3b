package nodetest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestLeaderZone(t *testing.T) {
	servertest.TakesLong(t)
	c := Started(t, 3, Options{Configure: func(cfg *node.Config) { cfg.Node.Zone = []string{"a", "a", "b"}[len(cfg.Cluster.Join)] }})
	first, last := c.Nodes()[0], c.Nodes()[2]
	if _, err := Run(t.Context(), first, ops.ClusterSet, admin.Settings{LeaderZone: new("c")}); !errors.Is(err, covey.Invalid) {
		t.Errorf("a zone without nodes: got %v, want Invalid", err)
	}
	MustRun(t, first, ops.ClusterSet, admin.Settings{LeaderZone: new("b")})
	c.WaitFor("zone b leads every group", func() bool {
		return !slices.ContainsFunc(first.Status().Shards, func(sh admin.Shard) bool { return sh.Leader != last.Name() })
	})
	last.Stop()
	last.Config.Node.Zone = "c"
	last.Start()
	c.WaitFor("a warning about the empty zone", func() bool {
		return slices.ContainsFunc(first.Status().Problems, func(p string) bool { return strings.Contains(p, `leader zone "b"`) })
	})
}

// At 64 KiB per second, the copy of 8 MiB outlasts any wait, unless the limit is lifted.
func TestStandbyBandwidth(t *testing.T) {
	servertest.TakesLong(t)
	c := Started(t, 1, Options{Shards: 1, Configure: func(cfg *node.Config) {
		cfg.Limits.SegmentSize, cfg.Limits.LogKeep, cfg.Limits.CheckpointEvery = 1<<20, 1, node.Duration(100*time.Millisecond)
	}})
	main := c.Nodes()[0]
	d, err := main.beginData(Users()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.Ask("Subject: large\r\n\r\n" + strings.Repeat(strings.Repeat("x", 62)+"\r\n", 8<<20/64) + "."); err != nil {
		t.Fatal(err)
	}
	main.Stop() // the final checkpoint lets the log be truncated
	main.Start()

	standby := c.Node()
	standby.Config.Node.Standby, standby.Config.Node.StandbyBandwidth = true, 64<<10
	standby.Start()
	onStandby := func() (r admin.Replica) {
		replicas := main.Status().Shards[1].Replicas
		if i := slices.IndexFunc(replicas, func(r admin.Replica) bool { return r.Node == standby.Name() }); i >= 0 {
			r = replicas[i]
		}
		return r
	}
	c.WaitFor("an estimate for the copy", func() bool {
		r := onStandby()
		return r.Copying && r.Copy.Remaining > 0 && r.Copy.Size > 8<<20 && r.Copy.Sent < r.Copy.Size
	})
	standby.Stop()
	standby.Config.Node.StandbyBandwidth = 0
	standby.Start()
	c.WaitFor("the copy is complete", func() bool { return onStandby() == admin.Replica{Node: standby.Name(), Learner: true, Standby: true} })
}
