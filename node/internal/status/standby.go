package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

// pairReportTTL is how long metrics rely on the main node's last report.
const pairReportTTL = 5 * time.Second

// A pairView is what this node knows about the pair. It is zero if there is none, or if it is ending.
type pairView struct {
	directory.Pair
	report  cluster.PairReport // zero if the main node has never responded
	current bool               // the report is up to date
}

// queryPair asks the main node for the state of the pair.
func (s *Service) queryPair(ctx context.Context) pairView {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	_, err := s.cfg.Member.Pair(ctx)
	v := s.knownPair()
	v.current = v.current && err == nil
	return v
}

// knownPair is like queryPair, but makes no request.
func (s *Service) knownPair() (v pairView) {
	if roles := s.cfg.Directory.Standbys(); !roles.Ending && roles.Pair.Main != 0 {
		v.Pair = roles.Pair
		v.report, _ = s.cfg.Member.LastPair()
		v.current = time.Since(v.report.Received) < pairReportTTL
	}
	return v
}

// describeStandby describes a standby's copy of the given shards, which are as their leaders see them.
func describeStandby(id covey.NodeID, shards []admin.Shard, pair pairView) *admin.Standby {
	sb := &admin.Standby{Permanent: id != pair.Standby, State: admin.StandbyInSync}
	for _, sh := range shards {
		if sh.Leader == "" || sh.Unverified {
			sb.State = admin.StandbyUnknown
		}
		i := slices.IndexFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == id.String() })
		if i < 0 {
			sb.Incomplete++
			sb.Lag += sh.Commit
			continue
		}
		r := sh.Replicas[i]
		sb.Lag += r.Lag
		sb.Silent = sb.Silent || r.Silent
		if r.Copying || r.Stopped || r.Damaged || slices.Contains(sh.Differ, r.Node) || neverReplicated(sh, r) {
			sb.Incomplete++
		}
		if r.Behind != nil && (sb.BehindSince.IsZero() || r.Behind.Before(sb.BehindSince)) {
			sb.BehindSince = *r.Behind
		}
	}
	if !sb.Permanent {
		pair.describe(sb)
	} else if sb.State == admin.StandbyInSync && (sb.Lag > 0 || sb.Incomplete > 0) {
		sb.State = admin.StandbyBehind
	}
	if sb.State == admin.StandbyInSync { // entries in flight have not been acknowledged
		sb.Lag = 0
		sb.BehindSince = time.Time{}
	}
	return sb
}

// neverReplicated reports whether a replica exists only in the shard's configuration, as it does if
// the shard was created while its node was down. Only the shard's first leader can tell: a later one
// also counts the whole log as lag for a complete replica that has not responded to it yet.
func neverReplicated(sh admin.Shard, r admin.Replica) bool {
	const firstLeaderTerm = 2 // a group is created in term 1
	return sh.Term == firstLeaderTerm && r.Silent && r.Lag == sh.Commit
}

// describe sets the state of the pair's standby. Only the main node's report can tell whether it is
// in sync, since the replicas are sampled at different times.
func (v pairView) describe(sb *admin.Standby) {
	reported := admin.StandbyBehind
	if v.report.InSync {
		reported = admin.StandbyInSync
	}
	switch {
	case !v.current:
		*sb = admin.Standby{State: admin.StandbyUnknown, Incomplete: sb.Incomplete, LastHeard: v.report.Received}
		if !sb.LastHeard.IsZero() {
			sb.LastState = reported
		}
	case v.Switching:
		sb.State = admin.StandbySwitching
	case v.report.InSync && sb.Incomplete > 0: // a replica has stopped, or differs
		sb.State = admin.StandbyBehind
	default:
		sb.State = reported
		sb.Alone = v.report.Alone
		sb.BehindSince = v.report.Since
	}
}

// addStandbyStatus describes the standbys, and warns of those that do not protect the mail.
func (s *Service) addStandbyStatus(status *admin.Status, pair pairView) {
	roles := s.cfg.Directory.Standbys()
	main := pair.Main.String()
	for i, p := range status.Peers {
		status.Peers[i].Main = p.Node == main
		if p.Node == main {
			main = cmp.Or(p.Hostname, p.Node)
		}
	}
	for i, p := range status.Peers {
		id, err := covey.ParseNodeID(p.Node)
		if err != nil || !roles.Has(id) {
			continue
		}
		status.Peers[i].Standby = describeStandby(id, status.Shards, pair)
		sb := status.Peers[i].Standby
		if p.State == "refused" && sb.State == admin.StandbyInSync {
			sb.State = admin.StandbyBehind // it no longer has what it confirmed
		}
		if s.inConflict(id) || s.inConflict(pair.Main) {
			continue
		}
		if f, found := explainStandby(status.Peers[i], main, time.Now()); found {
			if f.Code == admin.CodeStandbyBehind && hasDamage(status) {
				f.Fix = damageAdvice
			}
			if slices.ContainsFunc(status.Shards, func(sh admin.Shard) bool { return slices.Contains(sh.Differ, p.Node) }) {
				f.Fix = `it will not catch up; see "Replicas differ" in docs/guides/troubleshooting.md`
			}
			addProblem(status, f)
		}
	}
}

// explainStandby returns the finding about a standby that needs attention. main names the main node.
func explainStandby(p admin.Peer, main string, now time.Time) (f admin.Finding, found bool) {
	sb := p.Standby
	name := cmp.Or(p.Hostname, p.Node)
	f = admin.Finding{
		Check:   "replicas",
		Code:    admin.CodeStandbyBehind,
		Status:  admin.FindingWarning,
		Message: "standby " + name + " is " + sb.Summary(now),
	}
	switch {
	case !sb.NeedsAttention():
		return f, false
	case sb.State == admin.StandbySwitching && (p.State != "alive" || p.Unresponsive):
		f.Code = admin.CodeSwitching
		f.Status = admin.FindingProblem
		f.Message = "a switch is waiting for " + name + ", which does not respond"
		f.Fix = "start it, or if it is lost, switch it off and run `covey cluster takeover` on " + main
	case sb.State == admin.StandbySwitching:
		f.Code = admin.CodeSwitching
		f.Fix = "keep both nodes running until it has finished"
	case sb.State == admin.StandbyUnknown && !sb.Permanent:
		f.Code = admin.CodeMainDown
		f.Status = admin.FindingProblem
		f.Message = fmt.Sprintf("the main node %s does not respond, and standby %s is %s", main, name, sb.Summary(now))
		f.Fix = "start the main node, or if it is lost, switch it off and run `covey cluster takeover` on the standby; " +
			"a main node with an empty disk counts as lost"
	case sb.Silent:
		f.Fix = "start it, or check the network between the nodes"
	case p.DiskFull:
		f.Fix = "its disk is full: free space there, or give it a larger disk"
	default:
		f.Fix = "wait until it has caught up; if it does not, check its log, its disk and the network"
	}
	return f, true
}
