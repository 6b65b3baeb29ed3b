package repair

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// What status tells the operator about a repair that has not started.
const (
	manual = "docs/guides/damage.md"

	noLeaderAdvice = "the repair waits until a sound replica leads the shard; start any node that is down, or see " + manual
	upgradeAdvice  = "the repair starts when all nodes are upgraded and the upgrade is finalized"
	tooSoonAdvice  = "it was already repaired in the last 24 hours, so the disk is probably failing; replace the disk, and then the node with `covey node replace`"
	switchAdvice   = "run `covey cluster switch`; this node then becomes the standby, and repairs itself"
	takeoverAdvice = "stop this node, and run `covey cluster takeover` on the standby"
	lastCopyAdvice = "there is no other replica to repair it from; run `covey check` to see what is affected, and restore that from a backup as " + manual + " describes"
)

// obstacle returns why this node does not ask for the removal of a damaged replica, or "" if it does.
func (s *Service) obstacle(id covey.ShardID, e entry, saveErr error) string {
	g, _ := s.group(id)
	soleVoter := slices.Equal(g.Voters, []covey.NodeID{s.cfg.Self})
	paired := s.cfg.Directory.Standbys().Paired()
	switch {
	case soleVoter && !paired:
		return lastCopyAdvice
	case soleVoter && g.Fault != nil:
		return takeoverAdvice
	case soleVoter && s.damaged(id, s.cfg.Directory.Standbys().Pair.Standby):
		return errAlsoDamaged(s.cfg.Directory.Standbys().Pair.Standby).Error()
	case soleVoter:
		return switchAdvice
	case !s.enabled():
		return upgradeAdvice
	case e.tooSoon():
		return tooSoonAdvice
	case saveErr != nil:
		return fmt.Sprintf("the repair cannot be recorded: %v", saveErr)
	}
	return ""
}
