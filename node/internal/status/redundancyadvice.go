package status

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// explainShort describes the shards that have too few copies.
func (s *Service) explainShort(r *admin.Redundancy) admin.Finding {
	f := admin.Finding{
		Check:   "replicas",
		Code:    admin.CodeCopiesMissing,
		Status:  admin.FindingWarning,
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
	active := slices.DeleteFunc(s.cfg.View.WithoutStandbys(), func(n directory.Node) bool {
		return n.State == directory.Draining
	})
	if len(active) < r.Replicas {
		f.Code = admin.CodeTooFewNodes
		f.Fix = fmt.Sprintf("add nodes until there are %d, or accept fewer copies with `covey cluster set --replicas %d`",
			r.Replicas, max(1, (len(active)-1)|1))
	}
	if s.cfg.View.UnderReplicated() != "" { // the cluster has lost replicas, as opposed to never having had them
		f.Status = admin.FindingProblem
	} else if len(active) == 2 && r.Copies == 1 && len(s.cfg.View.WithoutStandbys()) == 2 {
		f.Message = "mail has one copy, because the two nodes are not a pair: losing either node loses its share of the mail"
		f.Fix = s.pairAdvice()
	}
	return f
}

// pairAdvice is the fix for a cluster of two nodes that is not a pair.
func (s *Service) pairAdvice() string {
	fix := "run `covey cluster pair` to keep a copy of all mail on each node"
	if !feature.Standbys.On(s.cfg.Directory.Level()) {
		fix = "upgrade both nodes to this version, then " + fix
	}
	return fix + ", or add a third node, or accept one copy with `covey cluster set --replicas 1`"
}

// noteStoppedQuorum corrects the finding of explainShort if stopped replicas have cost a shard its quorum,
// because waiting does not help then.
func noteStoppedQuorum(f *admin.Finding, shards []admin.Shard) {
	var ids []covey.ShardID
	for _, sh := range shards {
		voters := slices.DeleteFunc(slices.Clone(sh.Replicas), func(r admin.Replica) bool { return r.Learner })
		running := slices.DeleteFunc(slices.Clone(voters), func(r admin.Replica) bool { return r.Stopped })
		if len(voters) > 0 && len(running) <= len(voters)/2 {
			ids = append(ids, sh.ID)
		}
	}
	if len(ids) > 0 {
		f.Status = admin.FindingProblem
		f.Message = cluster.ShardList(ids) + ": unavailable, because too many replicas have stopped"
		f.Fix = "see docs/guides/damage.md"
	}
}
