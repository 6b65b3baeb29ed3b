package backup

import (
	"slices"
	"time"

	"github.com/covey-mail/covey/directory"
)

// A lineage lists a cluster's ancestors, latest first.
type lineage []directory.Ancestor

// A descent is the way in which a lineage continued from an ancestor.
type descent int

const (
	unrelated  descent = iota // it is not an ancestor
	byRestore                 // the ancestor may still be in production
	byRecovery                // a takeover or recovery replaced the ancestor
	unrecorded                // either of the two, in a run of an earlier version
)

// lineage returns nil if the head of the directory is unreadable.
func (m *manifest) lineage() lineage {
	head, err := m.dumpHead()
	if err != nil {
		return nil
	}
	return head.Ancestors
}

func (l lineage) index(cluster string) int {
	return slices.IndexFunc(l, func(a directory.Ancestor) bool { return a.Cluster == cluster })
}

func (l lineage) descent(cluster string) descent {
	i := l.index(cluster)
	if i < 0 {
		return unrelated
	}
	switch a := l[i]; {
	case a.Recovered != nil && *a.Recovered:
		return byRecovery
	case a.Recovered != nil:
		return byRestore
	case !a.Left.Equal(a.Left.Truncate(time.Millisecond)): // a recovery is always dated in whole milliseconds
		return byRestore
	}
	return unrecorded
}

// predecessors returns the ancestors that the cluster has replaced without a restore in between.
func (l lineage) predecessors() lineage {
	for i, a := range l {
		if l.descent(a.Cluster) != byRecovery {
			return l[:i]
		}
	}
	return l
}
