package cluster

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

// A replica lags once it has lacked for a while what was committed at some moment, however fast
// it runs after the others; one that is always a little behind does not.
func TestLags(t *testing.T) {
	const self, other = covey.NodeID(1), covey.NodeID(2)
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	type step struct {
		after     time.Duration
		has       uint64
		committed uint64
		silent    bool
		since     time.Duration // -1: it does not lag
	}
	for name, steps := range map[string][]step{
		"idle":                   {{0, 5, 5, false, -1}, {time.Hour, 5, 5, false, -1}},
		"always a little behind": {{0, 5, 9, false, -1}, {8 * time.Second, 10, 15, false, -1}, {16 * time.Second, 16, 21, false, -1}, {24 * time.Second, 22, 30, false, -1}},
		"it stands": {{0, 5, 5, false, -1}, {time.Second, 5, 6, false, -1}, {2 * time.Second, 5, 7, false, -1}, {12 * time.Second, 5, 9, false, time.Second},
			{time.Hour, 8, 9, false, 12 * time.Second}, {2 * time.Hour, 9, 9, false, -1}},
		"it falls behind further":        {{0, 5, 50, false, -1}, {10 * time.Second, 40, 500, false, 0}, {20 * time.Second, 49, 5000, false, 0}, {30 * time.Second, 50, 6000, false, 10 * time.Second}},
		"silent, with all that there is": {{0, 5, 5, false, -1}, {time.Second, 5, 5, true, -1}, {11 * time.Second, 5, 5, true, time.Second}, {12 * time.Second, 5, 5, false, -1}},
	} {
		var led, followed lags
		for i, s := range steps {
			now := began.Add(s.after)
			led.update(now, self, []replica.Status{{Group: 3, Leader: self, Heard: s.committed, Followers: []replica.Follower{{Node: other, Match: s.has, Active: !s.silent}}}})
			check := func(what string, l *lags, node covey.NodeID) {
				t.Helper()
				since, lacks := l.since(3, node)
				if lacks != (s.since >= 0) || lacks && !since.Equal(began.Add(s.since)) {
					t.Errorf("%s, %s, step %d: since %v, %v; want %v", name, what, i, since.Sub(began), lacks, s.since)
				}
			}
			check("a follower", &led, other)
			if !s.silent {
				followed.update(now, self, []replica.Status{{Group: 3, Leader: other, Applied: s.has, Heard: s.committed}})
				check("this node", &followed, self)
			}
		}
	}
}

// What is on its way to a shard does not count, and what has left is forgotten.
func TestLagsOfMembers(t *testing.T) {
	var l lags
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	look := func(after time.Duration, followers ...replica.Follower) {
		l.update(began.Add(after), 1, []replica.Status{
			{Group: 0, Leader: 1, Heard: 9, Followers: followers}, {Group: 4, Leader: 1, Heard: 9, Followers: followers},
		})
	}
	comes, stays := replica.Follower{Node: 2, Learner: true, Active: true}, replica.Follower{Node: 3, Active: true}
	look(0, comes, stays)
	look(time.Minute, comes, stays)
	for c, want := range map[replicaID]bool{{0, 2}: true, {0, 3}: true, {4, 2}: false, {4, 3}: true} {
		if _, lacks := l.since(c.group, c.node); lacks != want {
			t.Errorf("%+v lags: %v", c, lacks)
		}
	}
	look(2*time.Minute, comes)
	if _, lacks := l.since(4, 3); lacks {
		t.Error("a node that is no member any more lags")
	}
}

// A node that has just taken over does not know what the leader before it has, which is gone. That
// one lacked nothing while it led.
func TestLagOfTheLeaderBefore(t *testing.T) {
	var l lags
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	l.update(began, 1, []replica.Status{{Group: 3, Leader: 2, Applied: 9, Heard: 9}})
	for _, after := range []time.Duration{time.Hour, time.Hour + lagThreshold} {
		l.update(began.Add(after), 1, []replica.Status{{Group: 3, Leader: 1, Heard: 9, Followers: []replica.Follower{{Node: 2}}}})
	}
	if since, lacks := l.since(3, 2); !lacks || !since.Equal(began.Add(time.Hour)) {
		t.Errorf("since %v, %v; want one hour", since.Sub(began), lacks)
	}
}

// Of a long time as much is kept as of a short one, and the moments are as exact as their age
// asks for.
func TestRemember(t *testing.T) {
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var list []commit
	const looks = 100_000
	for i := range uint64(looks) {
		list = appendCommit(list, commit{i + 1, began.Add(time.Duration(i) * time.Second)})
	}
	if len(list) > maxCommits {
		t.Errorf("%d moments are kept", len(list))
	}
	now := began.Add(looks * time.Second)
	for _, lacked := range []uint64{1, looks / 2, looks - 5000, looks - 50} { // the first that a replica has not
		at, lacks := missingSince(list, lacked-1)
		since := began.Add(time.Duration(lacked-1) * time.Second)
		if off := at.Sub(since); !lacks || off < 0 || off > now.Sub(since)/8 {
			t.Errorf("lacked for %v: off by %v", now.Sub(since), off)
		}
	}
}
