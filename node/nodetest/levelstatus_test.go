package nodetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestLevelsAreShownDuringUpgrade(t *testing.T) {
	beside(t)
	const oldLevel = directory.LevelPeople - 1
	c := New(t, Options{Shards: 1, Configure: func(cfg *node.Config) {
		cfg.Listen.Console = []string{servertest.Address(t)}
		cfg.Listen.Metrics = []string{servertest.Address(t)}
	}})
	older := c.Node()
	older.Level = oldLevel
	older.Start()
	c.AddUsers()
	newer := c.Node()
	newer.Start()
	c.Settle()
	api := newAPIClient(t, newer, admin.Operator)
	console := newConsoleClient(t, newer, Users()[0], admin.Operator)
	checkMetrics := func(level, holdsBack float64) {
		t.Helper()
		for name, want := range map[string]float64{
			"covey_cluster_level": level,
			fmt.Sprintf("covey_member_level{member=%q}", older.Name()):      level,
			fmt.Sprintf("covey_member_level{member=%q}", newer.Name()):      directory.Level,
			fmt.Sprintf("covey_member_holds_back{member=%q}", older.Name()): holdsBack,
			fmt.Sprintf("covey_member_holds_back{member=%q}", newer.Name()): 0,
		} {
			if got := metric(t, newer, name); got != want {
				t.Errorf("%s = %v, want %v", name, got, want)
			}
		}
	}

	checkMetrics(oldLevel, 1)
	api.want(200, "GET /cluster", "", `"level":23`, `"held_back_by":["`+older.Name()+`"]`)
	api.want(200, "GET /nodes/"+older.Name(), "", `"level":23`, `"holds_back":true`)
	console.await(200, "GET /cluster", "The cluster is at level 23")
	console.await(200, "GET /cluster/node?id="+older.Name(), "23, which holds the cluster back")
	r, err := api.try("POST /backups", "")
	if err != nil || r.status != 503 || !strings.Contains(r.text, "backups on request") {
		t.Errorf("a feature that is off: got %d %s, %v, want 503 with its name", r.status, r.text, err)
	}

	older.Stop()
	older.Level = 0
	older.Start()
	c.WaitFor("the level rises", func() bool { return newer.Status().ClusterLevel == directory.Level })
	checkMetrics(directory.Level, 0)
	api.want(200, "GET /cluster", "", `"held_back_by":[]`)
	console.await(200, "GET /cluster", fmt.Sprintf("Cluster level %d.", directory.Level))
}
