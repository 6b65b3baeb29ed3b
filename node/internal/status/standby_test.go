package status

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

func TestDescribeStandby(t *testing.T) {
	const main, standby = covey.NodeID(1), covey.NodeID(2)
	now := time.Now()
	before := now.Add(-time.Minute)
	view := func(status replica.PairStatus, current, switching bool) pairView {
		status.Since = before
		return pairView{directory.Pair{Main: main, Standby: standby, Switching: switching}, cluster.PairReport{PairStatus: status, Received: before}, current}
	}
	inSync, alone := replica.PairStatus{InSync: true}, replica.PairStatus{Alone: true}
	for _, tt := range []struct {
		pair    pairView
		replica admin.Replica // in each of two shards
		summary string
		code    admin.Code
	}{
		{view(inSync, true, false), admin.Replica{Lag: 3}, "in sync", ""},
		{view(inSync, true, false), admin.Replica{Silent: true}, "not responding, but has all mail so far", admin.CodeStandbyBehind},
		{view(inSync, true, false), admin.Replica{Stopped: true}, "behind by 0 log entries, has no complete copy of 2 shards", admin.CodeStandbyBehind},
		{view(alone, true, false), admin.Replica{Lag: 3}, "behind by 6 log entries and 1m0s; the main node continues alone", admin.CodeStandbyBehind},
		{view(inSync, true, true), admin.Replica{}, "handing over to the new main node (a switch is in progress)", admin.CodeSwitching},
		{view(inSync, false, true), admin.Replica{}, "in an unknown state; it was in sync when the main node last responded, 1m0s ago", admin.CodeMainDown},
		{view(alone, false, false), admin.Replica{}, "in an unknown state; it was NOT in sync when the main node last responded, 1m0s ago", admin.CodeMainDown},
		{pairView{}, admin.Replica{}, "in sync", ""},
		{pairView{}, admin.Replica{Lag: 1}, "behind by 2 log entries", ""},
		{pairView{}, admin.Replica{Lag: 1, Behind: &before}, "behind by 2 log entries and 1m0s", admin.CodeStandbyBehind},
		{pairView{}, admin.Replica{Copying: true, Lag: 5}, "behind by 10 log entries, has no complete copy of 2 shards", admin.CodeStandbyBehind},
	} {
		tt.replica.Node = standby.String()
		sh := admin.Shard{Leader: main.String(), Replicas: []admin.Replica{{Node: main.String()}, tt.replica}}
		sb := describeStandby(standby, []admin.Shard{sh, sh}, tt.pair)
		f, found := explainStandby(admin.Peer{State: "alive", Standby: sb}, "main", now)
		if !found {
			f.Code = ""
		}
		if got := sb.Summary(now); got != tt.summary || f.Code != tt.code {
			t.Errorf("got %q with finding %q, want %q with %q", got, f.Code, tt.summary, tt.code)
		}
	}
}

func TestCopiesDuringSwitch(t *testing.T) {
	const main, standby = covey.NodeID(1), covey.NodeID(2)
	pair := pairView{directory.Pair{Main: main, Standby: standby, Switching: true}, cluster.PairReport{PairStatus: replica.PairStatus{InSync: true}}, true}
	old := admin.Replica{Node: standby.String()}
	// In a conversion, the new main node may have no replica yet.
	for want, replicas := range map[int][]admin.Replica{1: {old}, 2: {old, {Node: main.String(), Learner: true}}} {
		r := &admin.Redundancy{Copies: 1}
		if countPairCopies(r, []admin.Shard{{ID: 1, Leader: old.Node, Replicas: replicas}}, pair, true); r.Copies != want {
			t.Errorf("got %d copies, want %d", r.Copies, want)
		}
	}
}

func TestInterruptedSwitchNamesTakeover(t *testing.T) {
	f, _ := explainStandby(admin.Peer{State: "dead", Standby: &admin.Standby{State: admin.StandbySwitching}}, "mail2", time.Now())
	if !strings.Contains(f.Fix, "`covey cluster takeover` on mail2") {
		t.Errorf("got %q, want advice to take over on the survivor", f.Line())
	}
}
