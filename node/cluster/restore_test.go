package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

// reportOf is the report of a node whose directory and shard 1 end at an index.
func reportOf(node covey.NodeID, index uint64, members ...covey.NodeID) nodeReport {
	r := replica.Report{Node: node, LastTerm: 2, LastIndex: index, Voters: members}
	return nodeReport{Groups: map[covey.ShardID]replica.Report{0: r, 1: r}, Members: members}
}

func TestCensusWaitsFor(t *testing.T) {
	type reports = map[covey.NodeID]nodeReport
	type nodes = []covey.NodeID
	old, newer, newest := reportOf(1, 10, 1, 2, 3), reportOf(2, 20, 1, 2, 3), reportOf(3, 30, 1, 2, 3)
	replaced, stopped := reportOf(2, 20, 1, 2, 4), reportOf(3, 30, 1, 2, 3)
	replaced.Removed = nodes{3}
	stopped.Stopped = []covey.ShardID{1}
	delete(stopped.Groups, 1)
	for name, tc := range map[string]struct {
		rounds        []reports
		givenUp, want nodes
	}{
		"missing node":               {rounds: []reports{{1: old, 2: newer}}, want: nodes{3}},
		"all there":                  {rounds: []reports{{1: old, 2: newer, 3: newest}}},
		"given up":                   {rounds: []reports{{1: old, 2: newer}}, givenUp: nodes{3}},
		"members of the newest copy": {rounds: []reports{{1: old, 2: replaced}}, want: nodes{4}},
		"stopped replica":            {rounds: []reports{{1: old, 2: newer, 3: stopped}}, want: nodes{3}},
		"older copy dies":            {rounds: []reports{{1: old, 2: newer, 3: newest}, {1: old, 3: newest}}},
		"newest copy dies":           {rounds: []reports{{1: old, 2: newer, 3: newest}, {1: old, 2: newer}}, want: nodes{3}},
		"newest dies, given up":      {rounds: []reports{{1: old, 2: newer, 3: newest}, {1: old, 2: newer}}, givenUp: nodes{3}},
	} {
		c := reportSet{self: 1, reports: reports{}}
		for _, fresh := range tc.rounds {
			c.update(fresh, tc.givenUp)
		}
		s := c.survey(1)
		if !slices.Equal(s.Waiting, tc.want) {
			t.Errorf("%s: waits for %v, want %v", name, s.Waiting, tc.want)
		}
		if slices.ContainsFunc(s.Reports, func(r replica.Report) bool { return slices.Contains(tc.givenUp, r.Node) }) {
			t.Errorf("%s: a copy that was given up on still competes", name)
		}
	}
}

// A handshake that began just before a node renewed its stamp is no evidence of an older disk.
func TestJudgeStale(t *testing.T) {
	l := &Links{staleStamps: make(map[covey.NodeID]staleStamp)}
	known, previous, now := covey.DiskStamp{Count: 5, Mark: 1}, covey.DiskStamp{Count: 4, Mark: 1}, time.Now()
	if l.recordStaleStamp(1, previous, known, now) || l.recordStaleStamp(1, previous, known, now.Add(time.Second)) {
		t.Error("the previous stamp is rejected as an older disk at once")
	}
	if _, refused := l.Refused(1); refused {
		t.Error("status would show the node as refused")
	}
	if !l.recordStaleStamp(1, previous, known, now.Add(2*maxHandshake)) {
		t.Error("a node that keeps showing the previous stamp is not refused")
	}
	if !l.recordStaleStamp(2, covey.DiskStamp{Count: 3}, known, now) || !l.recordStaleStamp(3, covey.DiskStamp{Count: 5, Mark: 2}, known, now) {
		t.Error("a stamp that no race explains is not refused at once")
	}
}
