package nodetest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func onThreeNodes(t *testing.T, test func(t *testing.T, r repairRig)) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) { test(t, newRepairRig(t, Started(t, 3, Options{Shards: 1}))) })
}

func TestSelfRepairOncePerDay(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, r repairRig) {
		victim, other := r.nodes[1], r.nodes[0]
		victim.Stop()
		noError(t, os.Remove(r.file(victim, 1)))
		victim.Start()
		r.wantRepaired(victim)
		wantMention(t, "another node's warnings", other.Status().Warnings, "was repaired", victim.Name(), "missing or outdated")

		aside := r.file(victim, 1) + ".damaged"
		_, err := os.Stat(aside)
		noError(t, err)
		compact(t, other, admin.CompactRequest{Erase: true})
		if _, err := os.Stat(aside); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the erasure has left %s: %v", aside, err)
		}

		MustRun(t, other, ops.UserAdd, admin.UserRequest{Address: "limited@example.org", Hash: new(saltedHash("secret")), Quota: new(int64(1 << 30))})
		r.breakShard(victim, 1)
		r.await(victim, admin.RepairDamaged, "replace the disk")
		wantMention(t, "another node's problems", other.Status().Problems, "replace the disk", "compaction is suspended")
		r.WaitFor("the node accepts mail without its replica", func() bool { return victim.Send("limited@example.org", "quota") == nil })
	})
}

func TestSelfRepairOfDirectory(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, r repairRig) {
		founder, running := r.nodes[0], r.nodes[1] // the founder has no join addresses
		r.breakShard(founder, covey.DirectoryShard)
		r.wantRepaired(founder)

		MustRun(t, running, ops.NodeCheck, admin.Empty{}) // leaves nothing for the next checkpoint to write over the damage
		for page := range int64(20) {
			r.overwrite(running, covey.DirectoryShard, page+2)
		}
		r.find(running)
		r.wantRepaired(running)

		founder.Stop()
		r.overwrite(founder, covey.DirectoryShard, 1)
		wantMention(t, "the second start with damage", founder.TryStart(t.Context()), "replace the disk")
	})
}

func TestSelfRepairWaitsForAllVoters(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, r repairRig) {
		victim, down := r.nodes[0], r.nodes[1]
		r.breakPacks(victim)
		down.Stop()
		r.find(victim)
		r.await(victim, admin.RepairDamaged, "waits for the replica on node "+down.Name())
		r.WaitFor("the damaged replica completes the quorum", func() bool { return victim.Send(Users()[1], "meanwhile") == nil })
		victim.Kill()
		victim.Start()
		r.await(victim, admin.RepairDamaged, down.Name())
		r.wantKept(victim)
		down.Start()
		r.wantRepaired(victim)
	})
}

func TestSelfRepairFindsDormantDamageElsewhere(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, r repairRig) {
		first, second, sound := r.nodes[0], r.nodes[1], r.nodes[2]
		r.breakPacks(second)
		r.breakPacks(first)
		r.find(first)
		r.await(first, admin.RepairDamaged, "damaged too")
		r.await(second, admin.RepairDamaged, "damaged too")
		r.wantKept(first)
		r.wantKept(second)
		r.box.wantUnchanged(t, sound)

		// What the manual advises.
		fresh := r.Node()
		fresh.Start()
		r.WaitFor("the node is replaced", func() bool {
			m, err := Run(t.Context(), sound, ops.NodeReplace, admin.NodeRequest{Node: first.Name(), By: fresh.Name()})
			return err == nil && m.Done
		})
		first.Kill()
		r.wantRepaired(second)
	})
}

func TestSelfRepairLosesSecondNode(t *testing.T) {
	for _, step := range []string{"removing replica from this node", "set a damaged database aside"} {
		t.Run(step, func(t *testing.T) {
			onThreeNodes(t, func(t *testing.T, r repairRig) {
				victim := r.nodes[0]
				victim.Stop()
				lost, others := leaderOf(t, &Cluster{t: t, nodes: r.nodes[1:]}, r.box.user)
				whenLogged(victim, step, func() { r.Unplug(lost) })
				r.breakShard(victim, 1)
				r.await(victim, admin.RepairCopying, "")
				lost.Kill()

				survivors := []*Node{victim, others[0]}
				var plan admin.RecoverPlan
				r.WaitFor("a recovery is possible", func() bool {
					var err error
					plan, err = Run(t.Context(), victim, ops.ClusterRecover, admin.RecoverRequest{Force: true})
					return err == nil
				})
				MustRun(t, victim, ops.ClusterRecover, admin.RecoverRequest{Force: true, Survivors: plan.Survivors})
				for _, n := range survivors {
					if err := awaitFailure(n); !errors.Is(err, node.ErrRestart) {
						t.Fatal(err)
					}
				}
				noError(t, errors.Join(startTogether(t, survivors...)...))
				r.box.wantUnchanged(t, others[0])
			})
		})
	}
}

// The power fails after more and more disk operations since the leader decided on the removal, until the
// repair finishes first.
func TestSelfRepairWithPowerCuts(t *testing.T) {
	takesLong(t)
	for _, id := range []covey.ShardID{covey.DirectoryShard, 1} {
		for after, interrupted := 2, true; interrupted && !t.Failed(); after++ {
			interrupted = false
			t.Run(fmt.Sprintf("shard %d after %d", id, after), func(t *testing.T) {
				simtime.Test(t, func(t *testing.T) { interrupted = cutPowerInRepair(t, id, after) })
			})
			switch {
			case !*nightly:
				after *= 3
			case after > 40: // the snapshot is being received, which package replica tests step by step
				after += 10
			}
		}
	}
}

func cutPowerInRepair(t *testing.T, id covey.ShardID, after int) (interrupted bool) {
	c := New(t, Options{Shards: 1, PowerCuts: true})
	victim := c.Node()
	victim.Start()
	var armed sync.Once
	for range 2 {
		n := c.Node()
		whenLogged(n, "removing a damaged replica", func() { armed.Do(func() { victim.disk.StopAfter(after) }) })
		n.Start()
	}
	c.AddUsers()
	c.Settle()
	r := repairRig{Cluster: c, t: t, box: newFullInbox(t, victim)}
	victim.Stop()
	r.overwrite(victim, id, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // simulated time
	defer cancel()
	if victim.TryStart(ctx) == nil {
		<-ctx.Done()
	}
	armed.Do(func() {})
	interrupted = !victim.Logged("repaired a damaged database")
	victim.CutPower(uint64(after))
	victim.Start()
	r.wantRepaired(victim)
	return interrupted && after < 2000
}

func TestSelfRepairInPair(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		c, main, standby := startedPair(t, Options{Shards: 1})
		r := newRepairRig(t, c)
		r.breakShard(standby, 1)
		r.wantRepaired(standby)
		r.breakShard(standby, covey.DirectoryShard)
		paired(c, main, standby)

		r.breakPacks(main)
		r.find(main)
		r.await(main, admin.RepairDamaged, "covey cluster switch")
		r.wantKept(main)
		MustRun(t, main, ops.ClusterSwitch, admin.SwitchRequest{})
		r.wantRepaired(main)
		paired(c, standby, main)

		main, standby = standby, main
		standby.Stop()
		r.WaitFor("the main node continues alone", func() bool { return main.Send(r.box.user, "one copy") == nil })
		r.breakShard(main, 1)
		standby.Start()
		r.await(main, admin.RepairDamaged, "covey cluster takeover")
		r.WaitFor("status shows what a takeover would lose", func() bool {
			return slices.ContainsFunc(main.Status().Shards[1].Replicas, func(p admin.Replica) bool { return p.Node == standby.Name() && p.Lag > 0 })
		})
	})
}

func TestSelfRepairSparesStandbyOfDamagedMainNode(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		c, main, standby := startedPair(t, Options{Shards: 1})
		r := newRepairRig(t, c)
		r.breakPacks(main)
		r.breakShard(standby, 1)
		r.await(standby, admin.RepairDamaged, "damaged too")
		r.wantKept(standby)
	})
}

func TestTakeoverWithDamagedShardServesTheOthers(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		c, main, standby := startedPair(t, Options{Shards: 2})
		r := newRepairRig(t, c)
		paired(c, main, standby)
		main.Kill()
		damaged := 3 - r.box.shard
		r.breakShard(standby, damaged)
		req := admin.RecoverRequest{Takeover: true, Force: true}
		plan := MustRun(t, standby, ops.ClusterRecover, req)
		wantMention(t, "the plan", plan.Shards[damaged].Warning, "damaged database")
		req.Survivors = plan.Survivors
		MustRun(t, standby, ops.ClusterRecover, req)
		if err := awaitFailure(standby); !errors.Is(err, node.ErrRestart) {
			t.Fatal(err)
		}
		standby.Start()
		r.await(standby, admin.RepairDamaged, "no other replica")
		if got := r.box.fetch(t, standby); len(got) != len(r.box.fetched) {
			t.Errorf("got %d responses, want %d", len(got), len(r.box.fetched))
		}
	})
}

func TestSelfRepairKeepsOnlyCopy(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		r := newRepairRig(t, Started(t, 1, Options{Shards: 2}))
		n := r.nodes[0]
		n.Stop()
		sound, err := os.ReadFile(r.file(n, r.box.shard))
		noError(t, err)
		r.breakShard(n, r.box.shard)
		r.await(n, admin.RepairDamaged, "no other replica")
		elsewhere := slices.IndexFunc(Users(), func(u string) bool { return n.Shard(u) != r.box.shard })
		noError(t, n.Send(Users()[elsewhere], "unaffected"))
		if reply, _ := rcpt(t, n, r.box.user); strings.HasPrefix(reply, "5") {
			t.Errorf("RCPT for the damaged shard: %s", reply)
		}
		_, _ = Run(t.Context(), n, ops.CompactStart, admin.CompactRequest{Erase: true}) // must not take the bodies for garbage
		ctxtime.Sleep(t.Context(), time.Minute)

		n.Stop()
		noError(t, os.WriteFile(r.file(n, r.box.shard), sound, 0o600))
		n.Start()
		r.box.wantUnchanged(t, n)
		if repairs := n.Status().Repairs; len(repairs) > 0 {
			t.Errorf("after a clean check: %+v", repairs)
		}
	})
}

func TestSelfRepairDuringUpgrade(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		c := New(t, Options{Shards: 1})
		for range 3 {
			n := c.Node()
			n.Level = directory.LevelRules
			n.Config.Node.Zone = fmt.Sprint("zone", n.number)
			n.Start()
		}
		c.AddUsers()
		r := newRepairRig(t, c)
		victim := c.nodes[0]
		MustRun(t, victim, ops.ClusterSet, admin.Settings{LeaderZone: &victim.Config.Node.Zone})
		r.breakPacks(victim)
		c.WaitFor("the damaged node leads", func() bool {
			leader, _ := leaderOf(t, c, r.box.user)
			return leader == victim || victim.Logged("a database is damaged")
		})
		r.box.wantUnchanged(t, c.nodes[1]) // the failed read makes it give up the leadership
		r.await(victim, admin.RepairDamaged, "upgrade is finalized")
		r.wantKept(victim)
		if _, err := os.Stat(victim.Config.Node.Data + "/repairs.json"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("repairs.json before the upgrade is finalized: %v", err)
		}

		for _, n := range c.nodes {
			n.Stop()
			n.Level = 0
			n.Start()
		}
		MustRun(t, victim, ops.NodeCheck, admin.Empty{})
		r.wantRepaired(victim)
	})
}
