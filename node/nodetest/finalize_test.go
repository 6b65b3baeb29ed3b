package nodetest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// previousLevel is that of the last version without finalization.
const previousLevel = directory.LevelFinalize - 1

// heldUpgrade returns an upgraded cluster in which only the last node is manual.
func heldUpgrade(t *testing.T, nodes int) *Cluster {
	c := New(t, Options{Shards: 1, Configure: func(cfg *node.Config) {
		cfg.Listen.Console = []string{servertest.Address(t)}
		cfg.Listen.Metrics = []string{servertest.Address(t)}
	}})
	for range nodes {
		n := c.Node()
		n.Level = previousLevel
		n.Start()
	}
	c.AddUsers()
	c.Settle()
	c.Nodes()[nodes-1].Config.Cluster.Finalize = "manual"
	for _, n := range c.Nodes() {
		n.Stop()
		n.Level = 0
		n.Start()
	}
	for _, n := range c.Nodes() {
		c.WaitFor("the upgrade waits", func() bool {
			u := n.Status().Upgrade
			return u != nil && u.Waiting
		})
	}
	return c
}

func wantTooOld(t *testing.T, n *Node) {
	t.Helper()
	n.Level = previousLevel
	err := n.TryStart(t.Context())
	if !errors.Is(err, feature.ErrTooNew) {
		t.Fatalf("start of the previous version: got %v, want %v", err, feature.ErrTooNew)
	}
	n.Level = 0
}

func TestFinalizeInConsole(t *testing.T) {
	beside(t)
	n := heldUpgrade(t, 1).Nodes()[0]
	api := newAPIClient(t, n, admin.Operator)
	console := newConsoleClient(t, n, Users()[0], admin.Operator)
	api.want(200, "GET /cluster", "", `"waiting":true`, `"manual_nodes":["`+n.Name()+`"]`)
	console.await(200, "GET /cluster", "covey cluster finalize")
	console.await(200, "POST /cluster/finalize", "Finalize the upgrade?")
	if got := metric(t, n, "covey_upgrade_waiting"); got != 1 {
		t.Errorf("covey_upgrade_waiting is %v before the confirmation, want 1", got)
	}
	console.await(200, "POST /cluster/finalize", "The upgrade is finalized", "confirmed")
	api.want(200, "POST /cluster/finalize", "", fmt.Sprintf(`"previous_level":%d`, directory.Level))
	if got := metric(t, n, "covey_upgrade_waiting"); got != 0 {
		t.Errorf("covey_upgrade_waiting is %v, want 0", got)
	}
}

func TestPreviousVersionStopsBeforeItWrites(t *testing.T) {
	beside(t)
	n := heldUpgrade(t, 1).Nodes()[0]
	MustRun(t, n, ops.ClusterFinalize, admin.Empty{})
	n.Stop()
	read := func() (all []byte) {
		for _, name := range []string{"node.toml", "directory.db", "lineage.json"} {
			b, err := os.ReadFile(filepath.Join(n.Config.Node.Data, name))
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, b...)
		}
		return all
	}
	before := read()
	wantTooOld(t, n)
	if !bytes.Equal(before, read()) {
		t.Error("the data directory has changed")
	}
	n.Start()
}

func TestNodeThatMissedFinalization(t *testing.T) {
	takesLongOrRaces(t)
	c := heldUpgrade(t, 3)
	first, manual := c.Nodes()[0], c.Nodes()[2]
	c.Settle()
	manual.Stop()
	if got := MustRun(t, first, ops.ClusterFinalize, admin.Empty{}); got.PreviousLevel != previousLevel {
		t.Fatalf("got %+v, want the level to have been held at %d", got, previousLevel)
	}
	wantTooOld(t, manual)
	manual.Start()
	c.WaitFor("it learns of the finalization", func() bool { return manual.Status().ClusterLevel == directory.Level })
	c.Settle()
}

func TestFinalizationSurvivesPowerCut(t *testing.T) {
	beside(t)
	for seed := range uint64(4) {
		c := New(t, Options{Shards: 1, PowerCuts: true})
		n := c.Node()
		n.Level = previousLevel
		n.Start()
		n.Stop()
		n.Level = 0
		n.Start()
		MustRun(t, n, ops.ClusterFinalize, admin.Empty{})
		n.CutPower(seed)
		wantTooOld(t, n)
	}
}
