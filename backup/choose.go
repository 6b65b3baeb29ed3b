package backup

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// A Choice selects a run in a repository that may hold the runs of several clusters.
type Choice struct {
	At      time.Time // as in OpenRun
	Cluster string    // the ID of a cluster or a prefix of it; overrides Prefer

	// Prefer lists cluster IDs, best first. If any of them has runs, other clusters are ignored.
	Prefer []string
}

// A series holds the readable runs of one cluster, oldest first.
type series struct {
	cluster   string
	runs      []*manifest
	ancestors lineage
}

// ChooseRun is like OpenRun, but does not mistake a rehearsal for the cluster that it was restored
// from, or a replaced cluster for its successor. It returns covey.Conflict if the latest run's cluster
// was in use at the same time as another that may be the real one. The caller must then set c.Cluster.
func (r *Repository) ChooseRun(ctx context.Context, c Choice) (*Reader, error) {
	runs, err := r.manifests(ctx, runsPrefix)
	if err != nil {
		return nil, err
	}
	all := splitByCluster(runs)
	wanted, err := c.wanted(all)
	if err != nil {
		return nil, err
	}
	if len(wanted) == 0 {
		reader, err := r.OpenRun(ctx, c.At)
		if err != nil {
			return nil, err
		}
		if err := checkSuccessors(all, reader.m, c.At); err != nil {
			return nil, err
		}
		return reader, checkRivals(all, reader.m)
	}
	for _, s := range wanted {
		if !startedBy(s.runs[0].Started, c.At) {
			continue
		}
		for _, m := range slices.Backward(runs) {
			// An unreadable run may be this cluster's, so it is reported and not skipped.
			if startedBy(m.Started, c.At) && (m.Err != nil || m.Cluster.String() == s.cluster) {
				return r.OpenRunID(ctx, m.ID)
			}
		}
	}
	oldest := wanted[len(wanted)-1].runs[0].Started
	return nil, covey.Errorf(covey.NotFound, "%s has no backup run at or before %s for cluster %.8s; the oldest started at %s",
		r.store, c.At.Format(time.RFC3339), wanted[0].cluster, oldest.In(c.At.Location()).Format(time.RFC3339))
}

func startedBy(started, at time.Time) bool {
	return at.IsZero() || !started.After(at) || started.Truncate(time.Second).Equal(at)
}

func splitByCluster(runs []*manifest) (all []*series) {
	byID := map[covey.ClusterID]*series{}
	for _, m := range runs {
		if m.Err != nil {
			continue
		}
		s := byID[m.Cluster]
		if s == nil {
			s = &series{cluster: m.Cluster.String(), ancestors: m.lineage()}
			byID[m.Cluster], all = s, append(all, s)
		}
		s.runs = append(s.runs, m)
	}
	// The first run has the most exact times, but may be from before an upgrade.
	for _, s := range all {
		for _, a := range s.runs[len(s.runs)-1].lineage() {
			if i := s.ancestors.index(a.Cluster); i >= 0 && a.Recovered != nil {
				s.ancestors[i].Recovered = a.Recovered
			}
		}
	}
	return all
}

// wanted returns the clusters that the choice is limited to, best first, or nil if it is not limited.
func (c Choice) wanted(all []*series) (list []*series, err error) {
	prefixes := c.Prefer
	if c.Cluster != "" {
		prefixes = []string{strings.ToLower(c.Cluster)}
	}
	for _, prefix := range prefixes {
		for _, s := range all {
			if strings.HasPrefix(s.cluster, prefix) {
				list = append(list, s)
			}
		}
	}
	switch {
	case c.Cluster != "" && len(list) == 0:
		return nil, covey.Errorf(covey.NotFound, "the repository has no runs of cluster %.64q: see `covey backup list`", c.Cluster)
	case c.Cluster != "" && len(list) > 1:
		return nil, covey.Errorf(covey.Invalid, "several cluster IDs start with %q: see `covey backup list`", c.Cluster)
	}
	return list, nil
}

// checkSuccessors fails if a cluster that replaced the chosen run's cluster, or may have, has a run
// at or before the given time. That run is not used instead, because it is older, and the operator
// may have abandoned the takeover.
func checkSuccessors(all []*series, chosen *manifest, at time.Time) error {
	own := chosen.Cluster.String()
	for _, other := range slices.Backward(all) { // to name the last of several successors
		how := other.ancestors.descent(own)
		if how == unrelated || how == byRestore || !startedBy(other.runs[0].Started, at) {
			continue
		}
		verb := "was"
		if how == unrecorded {
			verb = "may have been"
		}
		return covey.Errorf(covey.Conflict, "run %s is from cluster %.8s, which %s replaced in a takeover or recovery, and lacks the new mail of cluster %.8s; choose one with --cluster %.8[4]s or --cluster %.8[2]s",
			chosen.ID, own, verb, other.cluster)
	}
	return nil
}

// checkRivals fails if another cluster made a run while the chosen run's cluster existed.
func checkRivals(all []*series, chosen *manifest) error {
	i := slices.IndexFunc(all, func(s *series) bool { return s.cluster == chosen.Cluster.String() })
	if i < 0 { // the run was completed after the listing
		return nil
	}
	own := all[i]
	for _, other := range all {
		// checkSuccessors has dealt with the descendants.
		if other == own || other.ancestors.index(own.cluster) >= 0 || own.supersedes(other) {
			continue
		}
		since := own.runs[0].Started
		if len(own.ancestors) > 0 {
			if left := own.ancestors[max(own.ancestors.index(other.cluster), 0)].Left; left.Before(since) {
				since = left
			}
		}
		last := other.runs[len(other.runs)-1]
		if !last.Started.After(since) {
			continue
		}
		doubt := "may be a rehearsal"
		if n := len(own.ancestors); n > 0 && len(own.ancestors.predecessors()) == n {
			doubt = "may not be the one in use"
		} else if own.ancestors.descent(other.cluster) == unrecorded {
			doubt = "may be a rehearsal or the result of a takeover"
		}
		return covey.Errorf(covey.Conflict, "run %s is from cluster %.8s, which %s, because cluster %.8s was still making backups (run %s); choose one with --cluster %.8[4]s or --cluster %.8[2]s",
			chosen.ID, own.cluster, doubt, other.cluster, last.ID)
	}
	return nil
}

// supersedes reports whether the other cluster is an ancestor that was replaced, or was restored from
// a predecessor. Such a restore was a rehearsal if this cluster has outlived it.
func (s *series) supersedes(other *series) bool {
	for _, a := range s.ancestors.predecessors() {
		if other.ancestors.descent(a.Cluster) == byRestore {
			return true
		}
	}
	return s.ancestors.descent(other.cluster) == byRecovery
}
