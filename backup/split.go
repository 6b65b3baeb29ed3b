package backup

import (
	"context"
	"slices"
	"strings"
	"time"
)

const (
	// maxSplitRuns limits the manifests that each run reads in search of a split.
	maxSplitRuns = 32

	// successorTTL is how long a successor's run counts, so that an abandoned takeover is forgotten.
	successorTTL = 7 * day
)

// A Split describes a recent run from the other side of a takeover or recovery. Both sides were
// running, so each may have mail that the other lacks.
type Split struct {
	Cluster   string
	Started   time.Time
	Successor bool // that cluster has replaced this one; otherwise this one has replaced it
}

// findSplit returns the latest run of a successor, or else that of a predecessor that is still making
// runs, or nil.
func (b *run) findSplit(ctx context.Context) *Split {
	own := b.markedRuns()
	foreign := b.foreignRuns(ctx, own)
	for _, m := range foreign {
		successor := m.lineage().descent(b.manifest.Cluster.String()) == byRecovery
		if successor && b.manifest.Started.Sub(m.Started) < successorTTL {
			return &Split{Cluster: m.Cluster.String(), Started: m.Started, Successor: true}
		}
	}
	// Two clusters with the same schedule get the lock in either order, so the other one's latest
	// run may be just before this one's previous run.
	var since string
	if len(own) > 1 {
		since = own[len(own)-2]
	}
	predecessors := b.manifest.lineage().predecessors()
	for _, m := range foreign {
		i := predecessors.index(m.Cluster.String())
		if i >= 0 && m.ID > since && m.Started.After(predecessors[i].Left) {
			return &Split{Cluster: m.Cluster.String(), Started: m.Started}
		}
	}
	return nil
}

// foreignRuns returns the recent runs of other clusters, newest first, except for the given ones. The
// backup is already complete, so whatever cannot be read is skipped.
func (b *run) foreignRuns(ctx context.Context, except []string) []*manifest {
	ids, _ := b.repo.manifestIDs(ctx, runsPrefix)
	slices.Reverse(ids)
	list := make([]*manifest, min(len(ids), maxSplitRuns))
	_ = inParallel(len(list), maxRequests, func(i int) error {
		if ids[i] == b.manifest.ID || slices.Contains(except, ids[i]) {
			return nil
		}
		if m, err := b.repo.getManifest(ctx, runsPrefix+ids[i]); err == nil && m.Cluster != b.manifest.Cluster {
			list[i] = m
		}
		return nil
	})
	return slices.DeleteFunc(list, func(m *manifest) bool { return m == nil })
}

// markedRuns returns the IDs of the earlier runs in the shards' marks, oldest first. They belong to
// this cluster's history, whatever their dates and cluster IDs are.
func (b *run) markedRuns() (ids []string) {
	for _, s := range b.shards {
		for _, object := range s.history {
			if id, ok := strings.CutPrefix(object, runsPrefix); ok {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
