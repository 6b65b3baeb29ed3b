package status

import (
	"math"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// redundancy returns nil until this node knows the mailbox shards.
func (s *Service) redundancy(shards []admin.Shard, pair pairView) *admin.Redundancy {
	up := map[string]bool{}
	writable := map[string]bool{}
	for _, n := range s.cfg.View.WithoutStandbys() {
		up[n.ID.String()] = s.cfg.Links.Connected(n.ID)
		writable[n.ID.String()] = s.cfg.Links.Connected(n.ID) && !s.cfg.Links.DiskFull(n.ID)
	}
	r := countCopies(shards, up, s.cfg.Directory.Settings().Replicas)
	if r != nil { // a full disk has its copy, but cannot help to accept mail
		r.Failures = countCopies(shards, writable, r.Replicas).Failures
	}
	if r != nil && pair.Main != 0 {
		countPairCopies(r, shards, pair, s.cfg.Links.Connected(pair.Standby))
	}
	return r
}

// countCopies implements redundancy. up has an entry for each member that is not a standby.
func countCopies(shards []admin.Shard, up map[string]bool, replicas int) *admin.Redundancy {
	r := &admin.Redundancy{Replicas: replicas, Copies: math.MaxInt, Failures: math.MaxInt}
	for _, sh := range shards {
		var voters, copies int
		for _, p := range sh.Replicas {
			if p.Learner {
				continue
			}
			unusable := p.Damaged && p.Node != sh.Leader // a damaged leader still serves what it can read
			keepsUp := !p.Silent && !p.Copying && !p.Stopped && !unusable && p.Behind == nil
			current := keepsUp && !slices.Contains(sh.Differ, p.Node) && !slices.Contains(sh.Restoring, p.Node)
			voters++
			if current && up[p.Node] {
				copies++
			}
		}
		// The directory holds no mail, but no mail is available for long without its quorum.
		quorum := voters/2 + 1
		r.Failures = min(r.Failures, max(0, copies-quorum))
		if sh.ID == covey.DirectoryShard {
			continue
		}
		r.Copies = min(r.Copies, copies)
		if copies < replicas && len(up) > 1 {
			r.Short = append(r.Short, sh.ID)
		}
	}
	if r.Copies == math.MaxInt {
		return nil
	}
	return r
}

// countPairCopies corrects the redundancy of a pair, whose second copy is not a voter.
func countPairCopies(r *admin.Redundancy, shards []admin.Shard, pair pairView, standbyUp bool) {
	r.Pair = true
	r.Failures = 0
	r.Short = nil
	sb := describeStandby(pair.Standby, shards, pair)
	// The report leaves out the shards that the main node does not lead yet. During a conversion, it lacks them.
	bothComplete := sb.Incomplete == 0 && describeStandby(pair.Main, shards, pair).Incomplete == 0
	switching := pair.Switching && pair.report.InSync && bothComplete
	switch {
	case !pair.current:
		r.Copies = 0
	case standbyUp && (r.Copies > 0 && sb.Current() || switching):
		r.Copies = 2
		return
	default:
		r.Copies = min(r.Copies, 1)
	}
	for _, sh := range shards {
		if sh.ID != covey.DirectoryShard {
			r.Short = append(r.Short, sh.ID)
		}
	}
}
