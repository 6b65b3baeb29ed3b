package lineage

import (
	"maps"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

func TestLogsAreDescribed(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, b, _ *testNode) {
		a.commit("f", "g")
		a.groups[0].Committed = 6
		a.groups[0].Followers = []replica.Follower{{Node: 2, Match: 4}, {Node: 3, Match: 3}}
		a.groups = append(a.groups, replica.Status{Group: 1})
		sum := func(index uint64) uint32 { return replica.EntrySum(a.log.Group(0), index, 2) }
		equal(t, "positions", a.engine.positions(1), map[covey.ShardID]Position{0: {Last: 7, Commit: 6, Term: 2, Sole: true}})
		equal(t, "main node's tip", a.engine.tips(1, 2)[0], tip{Index: 6, Term: 2, Sum: sum(6), Sole: true, Acked: 4, AckedTerm: 2})
		tips := b.engine.tips(2, 1)
		equal(t, "standby's tip", tips[0], tip{Index: 5, Term: 2, Sum: sum(5), Appointed: 5})
		equal(t, "log", a.engine.logsAt(1, tips)[0], localLog{Position{Last: 7, Commit: 7, Term: 2, Sole: true}, 5, 2, sum(5)})
		equal(t, "logs without a tip", len(a.engine.logsAt(1, nil)), 0)

		a.setConf(&raftpb.ConfState{Voters: []uint64{1}, VotersOutgoing: []uint64{2}})
		equal(t, "sole voter during a switch", a.servesAlone(), false)
	})
}

func TestOnlyOpenShardsAreCompared(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, a, _, _ *testNode) {
		a.groups = append(a.groups, []replica.Status{{Group: 1}, {Group: 2, Voters: ids{1}}, {Group: 3, Voters: ids{1}}, {Group: 4, Voters: ids{1}}}...)
		a.dir.lost = []covey.ShardID{2}
		tips := a.engine.tips(1, 2)
		equal(t, "tips", slices.Sorted(maps.Keys(tips)), []covey.ShardID{0, 3})
		equal(t, "logs that are not empty", slices.Sorted(maps.Keys(a.engine.logsAt(1, tips))), []covey.ShardID{0})
	})
}

func TestSoleSinceIsTheFirstUnseenStartAfterARestore(t *testing.T) {
	t.Parallel()
	var r Record
	for i := range uint64(4) {
		r.Starts = append(r.Starts, start(i, Position{Last: 10 * i, Sole: true}))
		r.Starts[i].Accepted = i < 2
	}
	logs := map[covey.ShardID]localLog{shard: {Position: Position{Sole: true}, confIndex: 7}, 2: {}}
	for seen, want := range []uint64{20, 20, 20, 30, 7} {
		f := r.examine(&claim{Seen: r.Marks()[:seen]}, covey.DiskStamp{}, logs)
		equal(t, "sole since", f.SoleSince, map[covey.ShardID]uint64{shard: want})
		equal(t, "overrules", f.Stance == overrules, seen < 2)
	}
}

func TestOneForkedShardIsAFork(t *testing.T) {
	t.Parallel()
	logs := make(map[covey.ShardID]localLog)
	for id := range covey.ShardID(100) {
		logs[id] = localLog{sumAtTip: 1}
	}
	r := Record{Starts: []Start{start(1, Position{Term: 1, Sole: true})}}
	f := r.examine(&claim{Tips: map[covey.ShardID]tip{shard: {Index: 1, Term: 1, Sum: 2}}}, covey.DiskStamp{}, logs)
	equal(t, "forked", f.Forked, true)
	equal(t, "shards", f.Differs, []covey.ShardID{shard})
}
