package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
)

// Failures lists what is wrong with the nodes, the shards and the account database, as short phrases.
func Failures(s admin.Status) []string {
	var problems []string
	if !s.Ready {
		problems = append(problems, "this node is not ready")
	}
	for _, p := range s.Peers {
		name := "node " + cmp.Or(p.Hostname, p.Node)
		if p.Hostname != "" && slices.ContainsFunc(s.Peers, func(q admin.Peer) bool { return q.Hostname == p.Hostname && q.Node != p.Node }) {
			name += fmt.Sprintf(" (%.8s)", p.Node)
		}
		switch {
		case p.State == "unknown":
			problems = append(problems, name+" is in an unknown state")
		case p.State == "left":
			problems = append(problems, name+" has left (it was shut down)")
		case p.State != "alive":
			problems = append(problems, name+" is "+p.State)
		case p.DiskFull:
			problems = append(problems, name+" is out of disk space")
		}
	}
	shards := make(map[string]int)
	for _, g := range s.Shards {
		shards[shardProblem(g)]++
	}
	delete(shards, "")
	for _, problem := range slices.Sorted(maps.Keys(shards)) {
		problems = append(problems, textclean.Plural(shards[problem], "shard")+" "+problem)
	}
	if s.AccountsProblem != "" {
		problems = append(problems, "account database lookups are failing")
	}
	return problems
}

// shardProblem returns what is wrong with a shard, worded to follow "2 shards". It returns "" for a
// shard that is ok or only moving.
func shardProblem(g admin.Shard) string {
	switch state := ShardState(g); {
	case state == "ok", state == "moving":
		return ""
	case g.Stopped != "" && g.Leader == "":
		return "unavailable, with a stopped replica"
	case state == "damaged":
		return "with a damaged replica"
	case state == "repairing":
		return "being repaired"
	case g.Stopped != "":
		return "with a stopped replica"
	case len(g.Differ) > 0:
		return "with replicas that differ"
	case g.Leader == "":
		return "without a leader"
	case len(g.Restoring) > 0:
		return "being restored"
	case g.Unverified:
		return "with an unresponsive leader"
	}
	return "degraded"
}

// ShardState summarizes the state of a shard.
func ShardState(g admin.Shard) string {
	switch {
	case g.Stopped != "":
		return "stopped: " + g.Stopped
	case len(g.Differ) > 0:
		return "REPLICAS DIFFER on " + strings.Join(g.Differ, ", ") + ": see \"Replicas differ\" in docs/guides/troubleshooting.md"
	case len(g.Waiting) > 0:
		return "no leader: waiting for " + strings.Join(g.Waiting, ", ")
	case g.Leader == "":
		return "no leader"
	case len(g.Restoring) > 0:
		return "restoring on " + strings.Join(g.Restoring, ", ")
	case g.Unverified:
		return "unknown: the leader did not respond"
	case hasRepair(g, admin.RepairDamaged):
		return "damaged"
	case hasRepair(g, admin.RepairCopying):
		return "repairing"
	case moveStalled(g):
		return "degraded"
	case moving(g):
		return "moving"
	case slices.ContainsFunc(g.Replicas, func(r admin.Replica) bool { return r.Silent || r.Copying || r.Behind != nil }):
		return "degraded"
	}
	return "ok"
}

func hasRepair(g admin.Shard, state string) bool {
	return slices.ContainsFunc(g.Repairs, func(r admin.Repair) bool { return r.State == state })
}

// moveStalled reports whether a learner that should become a voter is not responding, which blocks
// the move.
func moveStalled(g admin.Shard) bool {
	return slices.ContainsFunc(g.Replicas, func(r admin.Replica) bool { return r.Learner && r.Silent && slices.Contains(g.Wanted, r.Node) })
}

// moving reports whether a shard's voters differ from those in the shard map.
func moving(g admin.Shard) bool {
	var voters []string
	for _, r := range g.Replicas {
		if !r.Learner {
			voters = append(voters, r.Node)
		}
	}
	wanted := slices.Clone(g.Wanted)
	slices.Sort(voters)
	slices.Sort(wanted)
	return len(wanted) > 0 && !slices.Equal(voters, wanted)
}

// Delayed returns the length of the outbound queue and the age of its oldest message, or zeros unless
// that message has waited unusually long.
func Delayed(shards []admin.Shard, now time.Time) (messages int, age time.Duration) {
	const long = time.Hour // greylisting delays are shorter
	for _, sh := range shards {
		messages += sh.Outgoing
		if sh.OldestOutgoing != nil {
			age = max(age, now.Sub(*sh.OldestOutgoing))
		}
	}
	if age < long {
		return 0, 0
	}
	return messages, age
}

// CheckQueue reports outbound mail that has waited unusually long.
func (d *Doctor) CheckQueue() {
	if messages, age := Delayed(d.Status.Shards, d.Now); messages > 0 {
		d.addCoded("queue", admin.FindingWarning, admin.CodeQueueDelayed, fmt.Sprintf("the outbound queue has %s, and the oldest has waited for %s", textclean.Plural(messages, "message"), textclean.Plural(int(age.Hours()), "hour")),
			"check the replies of the remote servers with `covey queue list`")
	}
}

// MarkUnresponsive changes the state of nodes that did not answer, but that gossip still considers
// alive. A page that is refreshed every second can show this at once, because it corrects itself.
func MarkUnresponsive(peers []admin.Peer) {
	for i, p := range peers {
		if p.Unresponsive {
			peers[i].State = "not responding"
		}
	}
}
