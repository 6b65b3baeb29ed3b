package control

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/retention"
)

// purgeAttention is how long an early purge counts against the cluster's health. The purge itself
// frees the disk, so it would otherwise be visible only for seconds.
const purgeAttention = time.Hour

// addWarnings adds what is known about the safety of the mail: its copies, early purges and backups.
func (s *Server) addWarnings(status *admin.Status, pair pairView) {
	s.addLeaderZoneWarning(status)
	addDiskWarnings(status)
	if status.Redundancy = s.redundancy(status.Shards, pair); status.Redundancy != nil && len(status.Redundancy.Short) > 0 && !status.Redundancy.Pair {
		f := s.explainShort(status.Redundancy)
		status.Warnings, status.Problems = append(status.Warnings, f), append(status.Problems, f.Line())
	}
	if status.EarlyPurge = retention.RecentEarlyPurge(s.cfg.Directory, time.Now()); status.EarlyPurge != nil {
		f := status.EarlyPurge.Warning()
		if status.Warnings = append(status.Warnings, f); time.Since(status.EarlyPurge.Time) < purgeAttention {
			status.Problems = append(status.Problems, f.Line())
		}
	}
	if v := status.Backup.Verification; v != nil && v.Damaged > 0 { // Backup.Problems has the line
		status.Warnings = append(status.Warnings, v.Warning())
	}
	if good := status.Backup.LastGood; good != nil && good.Versioning != "" { // no mail is at risk, so it is not a problem
		status.Warnings = append(status.Warnings, admin.Finding{Check: "backup", Status: admin.FindingWarning, Message: good.Versioning})
	}
}

// redundancy returns nil until this node knows the mailbox shards.
func (s *Server) redundancy(shards []admin.Shard, pair pairView) *admin.Redundancy {
	up, writable := map[string]bool{}, map[string]bool{}
	for _, n := range s.withoutStandbys() {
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
			current := !p.Silent && !p.Copying && !p.Stopped && p.Behind == nil && !slices.Contains(sh.Differ, p.Node) && !slices.Contains(sh.Restoring, p.Node)
			if voters++; current && up[p.Node] {
				copies++
			}
		}
		// The directory holds no mail, but no mail is available for long without its quorum.
		if r.Failures = min(r.Failures, max(0, copies-(voters/2+1))); sh.ID == covey.DirectoryShard {
			continue
		}
		if r.Copies = min(r.Copies, copies); copies < replicas && len(up) > 1 {
			r.Short = append(r.Short, sh.ID)
		}
	}
	if r.Copies == math.MaxInt {
		return nil
	}
	return r
}

// explainShort describes the shards that have too few copies.
func (s *Server) explainShort(r *admin.Redundancy) admin.Finding {
	f := admin.Finding{
		Check: "replicas", Code: admin.CodeCopiesMissing, Status: admin.FindingWarning,
		Message: fmt.Sprintf("%s: only %d of %d replicas", cluster.ShardList(r.Short), r.Copies, r.Replicas),
		Fix:     "wait until the replicas have caught up; if a node is down, start or replace it",
	}
	switch {
	case r.Copies == 0:
		f.Message += ", so their mail is unavailable"
	case r.Copies == 1:
		f.Message += ", so losing a node loses mail"
	case r.Failures == 0:
		f.Message += ", so no further node may fail"
	}
	active := slices.DeleteFunc(s.withoutStandbys(), func(n directory.Node) bool { return n.State == directory.Draining })
	if len(active) < r.Replicas {
		f.Code = admin.CodeTooFewNodes
		f.Fix = fmt.Sprintf("add nodes until there are %d, or accept fewer copies with `covey cluster set --replicas %d`", r.Replicas, max(1, (len(active)-1)|1))
	}
	if s.underReplicated() != "" { // the cluster has lost replicas, as opposed to never having had them
		f.Status = admin.FindingProblem
	} else if len(active) == 2 && r.Copies == 1 && len(s.withoutStandbys()) == 2 {
		f.Message, f.Fix = "mail has one copy, because the two nodes are not a pair: losing either node loses its share of the mail", s.pairAdvice()
	}
	return f
}

// knownReplicas is like allShards, but makes no requests and fills in only the replicas. Only a
// shard's leader knows which followers lag.
func (s *Server) knownReplicas() []admin.Shard {
	shards := make([]admin.Shard, s.cfg.Directory.Shards()+1)
	for _, g := range s.cfg.Host.Status() {
		if int(g.Group) < len(shards) {
			shards[g.Group].Replicas = s.replicasOf(g)
			for i, p := range shards[g.Group].Replicas {
				shards[g.Group].Replicas[i].Stopped = g.Fault != nil && p.Node == s.cfg.Folder.ID.String()
			}
		}
	}
	for i := range shards {
		sh := &shards[i]
		if sh.ID = covey.ShardID(i); len(sh.Replicas) == 0 {
			for _, id := range s.cfg.Directory.Voters(sh.ID) {
				sh.Replicas = append(sh.Replicas, admin.Replica{Node: id.String()})
			}
		}
	}
	return shards
}

// Collectors returns the metrics of the cluster's redundancy.
func (s *Server) Collectors() []prometheus.Collector {
	gauge := func(name, help string, value func(*admin.Redundancy) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if r := s.redundancy(s.knownReplicas(), s.knownPair()); r != nil {
				return float64(value(r))
			}
			return 0
		})
	}
	return []prometheus.Collector{
		newStandbyMetrics(s),
		gauge("covey_mail_copies", "Up-to-date replicas of the mailbox shard that has the fewest, as far as this node knows.",
			func(r *admin.Redundancy) int { return r.Copies }),
		gauge("covey_node_failures_tolerated", "Further nodes that can fail while all mail stays available, as far as this node knows.",
			func(r *admin.Redundancy) int { return r.Failures }),
		gauge("covey_shards_under_replicated", "Mailbox shards with fewer up-to-date replicas than configured, as far as this node knows; 0 in a cluster of one node, and in a pair that is in sync.",
			func(r *admin.Redundancy) int { return len(r.Short) }),
	}
}
