package nodetest

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// withDamagedLeader runs a test on three nodes. The first page of a table is damaged on the one that the
// operator wants to lead.
func withDamagedLeader(t *testing.T, table string, test func(t *testing.T, r repairRig, leader *Node)) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		zones := 0
		r := newRepairRig(t, Started(t, 3, Options{Shards: 1, Configure: func(cfg *node.Config) {
			zones++
			cfg.Node.Zone = fmt.Sprint("zone", zones)
		}}))
		victim := r.nodes[2]
		MustRun(t, victim, ops.ClusterSet, admin.Settings{LeaderZone: &victim.Config.Node.Zone})
		victim.Stop()
		page, err := strconv.ParseInt(queryShard(t, victim, 1, "SELECT rootpage FROM sqlite_schema WHERE name = '"+table+"'")[0], 10, 64)
		noError(t, err)
		r.overwrite(victim, 1, page)
		victim.Start()
		r.WaitFor("the damaged node leads", func() bool {
			leader, _ := leaderOf(t, r.Cluster, r.box.user)
			return leader == victim
		})
		test(t, r, victim)
	})
}

func TestSelfRepairAfterFailedRead(t *testing.T) {
	withDamagedLeader(t, "pack_data", func(t *testing.T, r repairRig, leader *Node) {
		r.box.wantUnchanged(t, r.nodes[0])
		if !leader.Logged("a database is damaged; transferring shard leadership") {
			t.Error("the leader has not handed over")
		}
		r.wantRepaired(leader)
	})
}

// The other replicas commit the delivery that stops their leader.
func TestSelfRepairStoresRetryOnce(t *testing.T) {
	withDamagedLeader(t, "known", func(t *testing.T, r repairRig, leader *Node) {
		user := Users()[1]
		r.WaitFor("the message is accepted", func() bool { return r.nodes[0].Send(user, "once") == nil })
		r.wantRepaired(leader)
		r.WaitFor("the inbox can be read", func() bool {
			list, _, err := leader.Inbox(user)
			if err == nil && len(list) != 1 {
				t.Errorf("got %v, want one message", list)
			}
			return err == nil
		})
	})
}
