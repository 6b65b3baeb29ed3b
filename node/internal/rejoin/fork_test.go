package rejoin

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/internal/lineage"
)

func TestEstimate(t *testing.T) {
	const end = 20
	start := func(p lineage.Position) []lineage.Start {
		return []lineage.Start{{Logs: map[covey.ShardID]lineage.Position{1: p}}}
	}
	sole := start(lineage.Position{Last: 12, Commit: 10, Sole: true})
	voter := start(lineage.Position{Last: 12, Commit: 10})
	late := start(lineage.Position{Last: 30, Sole: true})
	for _, tc := range []struct {
		name      string
		past      past
		disagrees bool
		want      bounds
	}{
		{"ordinary takeover", past{shared: true}, false, bounds{20, 20}},
		{"restart after the takeover", past{late, true, false}, false, bounds{20, 20}},
		{"rolled-back main node", past{sole, true, true}, true, bounds{12, 12}},
		{"copy of a running main node", past{sole, true, false}, false, bounds{12, 12}},
		{"rolled-back voter", past{voter, true, true}, true, bounds{10, 12}},
		{"voter that restarted unseen", past{voter, true, false}, false, bounds{10, 20}},
		{"no shared start", past{sole, false, false}, false, bounds{0, 20}},
		{"other checksum without a start", past{shared: true}, true, bounds{0, 20}},
		{"stale stamp before the start", past{late, true, true}, false, bounds{0, 20}},
		{"accepted older disks", past{append(sole, lineage.Start{Accepted: true}), true, false}, false, bounds{0, 20}},
	} {
		if got := tc.past.estimate(1, end, tc.disagrees); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestProofOverridesEstimate(t *testing.T) {
	for proved, want := range map[bounds]bounds{
		{0, 20}:  {10, 12},
		{11, 11}: {11, 11},
		{3, 5}:   {3, 5},
		{15, 20}: {15, 20},
	} {
		if got := (bounds{10, 12}).within(proved); got != want {
			t.Errorf("with proof of %v: got %v, want %v", proved, got, want)
		}
	}
}

func TestOneRun(t *testing.T) {
	truncated := termLog{first: 20}
	for _, tc := range []struct {
		name   string
		log    termLog
		starts []uint64 // where the log ended
		want   bool
	}{
		{"one term", termLog{10, []uint64{2, 2, 2}}, nil, true},
		{"election in between", termLog{10, []uint64{1, 2, 2}}, nil, false},
		{"starts before and after", truncated, []uint64{9, 12}, true},
		{"start in between", truncated, []uint64{9, 10}, false},
		{"earlier starts are unknown", truncated, []uint64{12}, false},
	} {
		var p past
		for _, last := range tc.starts {
			p.unseen = append(p.unseen, lineage.Start{Logs: map[covey.ShardID]lineage.Position{1: {Last: last}}})
		}
		if got := p.oneRun(1, tc.log, 10, directory.LogEnd{Index: 12, Term: 2}); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

// A follower was killed before it had stored its commit index, and was started once more after its exclusion.
func TestIdleStartPutsNothingInDoubt(t *testing.T) {
	p := past{shared: true, unseen: []lineage.Start{{Logs: map[covey.ShardID]lineage.Position{1: {Last: 10, Commit: 8}}}}}
	for last, want := range map[uint64]age{10: beforeFork, 11: inDoubt} {
		if got := p.withoutIdleStarts(1, last).estimate(1, 12, false).ageOf(9); got != want {
			t.Errorf("log ends at %d: got age %d, want %d", last, got, want)
		}
	}
}
