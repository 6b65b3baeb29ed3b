package repair

import (
	"fmt"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

func TestRemovalRule(t *testing.T) {
	type nodes = []covey.NodeID
	const leader, damaged = 1, 9
	for name, tt := range map[string]struct {
		voters, wanted   nodes
		silent, copying  covey.NodeID
		alsoDamaged      covey.NodeID
		joint, switching bool
		want             error
	}{
		"one of three":                {voters: nodes{1, 2, 9}, wanted: nodes{1, 2, 9}},
		"it has stopped":              {voters: nodes{1, 2, 9}, wanted: nodes{1, 2, 9}, silent: 9},
		"a move waits for it":         {voters: nodes{1, 2, 9}, wanted: nodes{1, 3, 9}},
		"a new leader added it back":  {voters: nodes{1, 2}, wanted: nodes{1, 2, 9}},
		"standby of a pair":           {voters: nodes{1}, wanted: nodes{1}},
		"standby of a damaged node":   {voters: nodes{1}, wanted: nodes{1}, alsoDamaged: 1, want: errAlsoDamaged(1)},
		"standby in a switch":         {voters: nodes{1}, wanted: nodes{9}, switching: true, want: errChanging},
		"standby in another's repair": {voters: nodes{1, 2}, wanted: nodes{1, 2, 3}, want: errChanging},
		"growing to five":             {voters: nodes{1, 2, 3}, wanted: nodes{1, 2, 3, 4, 9}},
		"two of three":                {voters: nodes{1, 2, 9}, wanted: nodes{1, 2, 9}, alsoDamaged: 2, want: errAlsoDamaged(2)},
		"one of two":                  {voters: nodes{1, 9}, wanted: nodes{1, 9}, want: errTwoVoters},
		"second of five":              {voters: nodes{1, 2, 3, 9}, wanted: nodes{1, 2, 3, 4, 9}, want: errChanging},
		"one of five is down":         {voters: nodes{1, 2, 3, 4, 9}, wanted: nodes{1, 2, 3, 4, 9}, silent: 4, want: errSilent(4)},
		"a voter needs a snapshot":    {voters: nodes{1, 2, 9}, wanted: nodes{1, 2, 9}, copying: 2, want: errSilent(2)},
		"joint consensus":             {voters: nodes{1, 2, 9}, wanted: nodes{1, 2, 9}, joint: true, want: errChanging},
	} {
		g := replica.Status{Leader: leader, Voters: tt.voters, Joint: tt.joint}
		for _, id := range without(tt.voters, leader) {
			g.Followers = append(g.Followers, replica.Follower{Node: id, Match: 7, Active: id != tt.silent, Snapshot: id == tt.copying})
		}
		s := situation{g, tt.wanted, tt.switching, func(id covey.NodeID) bool { return slices.Contains(nodes{damaged, tt.alsoDamaged}, id) }}
		if got := s.allowsRemoval(damaged); fmt.Sprint(got) != fmt.Sprint(tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
