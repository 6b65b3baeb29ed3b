package rejoin

import (
	"testing"

	"github.com/covey-mail/covey"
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
