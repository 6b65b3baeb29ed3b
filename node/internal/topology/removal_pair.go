package topology

import (
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// switchAwayFrom starts a switch if a node is the main node of a pair.
func (s *Service) switchAwayFrom(ctx context.Context, id covey.NodeID) error {
	standbys := s.cfg.Directory.Standbys()
	if !standbys.Paired() || standbys.Pair.Main != id {
		return nil
	}
	if err := s.swapRoles(ctx, standbys.Pair); err != nil {
		return fmt.Errorf("node %s is the main node, and the standby cannot replace it: %w", id, err)
	}
	return nil
}

// pairAfterReplacement returns the pair that remains when a node of a pair is replaced by a third,
// which may have ended the pair when it joined. It returns false for any other replacement: a cluster
// of three that shrinks keeps two voters, so that no mail is acknowledged with one copy.
func (s *Service) pairAfterReplacement(old, by covey.NodeID) (directory.Pair, bool) {
	nodes := s.cfg.View.RegularNodes()
	others := slices.DeleteFunc(slices.Clone(nodes), func(id covey.NodeID) bool { return id == old || id == by })
	if len(nodes) != 3 || len(others) != 1 || s.cfg.Directory.Settings().Replicas == 1 {
		return directory.Pair{}, false
	}
	partner := s.cfg.Directory.Standbys().Pair.Partner(others[0])
	if partner != old && partner != by && s.cfg.Member.FormerPair().Partner(others[0]) != old {
		return directory.Pair{}, false
	}
	return directory.Pair{Main: others[0], Standby: by, Switching: true}, true
}

// replaceInPair takes the next step toward a pair without the old node, and reports the progress.
func (s *Service) replaceInPair(ctx context.Context, old covey.NodeID, to directory.Pair) (admin.NodeMove, error) {
	if was := s.cfg.Directory.Standbys(); was.Paired() && was.Pair.Partner(to.Main) == to.Standby {
		return s.moveProgress(ctx, old), nil
	}
	if err := s.checkCanLead(ctx, to.Main); err != nil {
		return admin.NodeMove{}, err
	}
	if err := s.cfg.Directory.SetNodeState(ctx, old, directory.Draining, directory.Active); err != nil {
		return admin.NodeMove{}, err
	}
	// While the new node gets its copy, entries still wait for the disk of the old one.
	var copying []covey.ShardID
	for _, sh := range s.cfg.View.All(ctx) {
		if !s.cfg.View.Dead(old) && slices.Contains(sh.Wanted, to.Standby.String()) && !hasCopy(sh, to.Standby) {
			copying = append(copying, sh.ID)
		}
	}
	if len(copying) > 0 {
		return admin.NodeMove{Shards: copying, Waiting: fmt.Sprintf(waitingForCopy, "node "+to.Standby.String())}, nil
	}
	if err := s.cfg.Directory.SetPair(ctx, s.cfg.Directory.Standbys().Pair, to); err != nil {
		return admin.NodeMove{}, covey.Errorf(covey.Unavailable, "record the new pair: %v", err)
	}
	return s.moveProgress(ctx, old), nil
}

// standbyProgress is ProgressIn for a standby. A standby keeps its replicas until it is removed, so
// that draining a node of a pair does not leave the mail with one copy.
func standbyProgress(id covey.NodeID, shards []admin.Shard) admin.NodeMove {
	move := admin.NodeMove{Shards: []covey.ShardID{}, Standby: true}
	var pending []admin.Shard
	for _, sh := range shards {
		if sh.Leader == "" || sh.Unverified || votes(sh, id) || slices.Contains(sh.Wanted, id.String()) {
			move.Shards = append(move.Shards, sh.ID)
			pending = append(pending, sh)
		}
	}
	move.Done = len(pending) == 0
	move.Waiting = waitingFor(id, pending, nil)
	return move
}
