package repair

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

// What status tells the operator about a repair that has not started.
const (
	manual = "docs/guides/damage.md"

	noLeaderAdvice    = "the repair waits until a sound replica leads the shard; start any node that is down, or see " + manual
	upgradeAdvice     = "the repair starts when all nodes are upgraded and the upgrade is finalized"
	tooSoonAdvice     = "it was already repaired in the last 24 hours, so the disk is probably failing; replace the disk, and then the node with `covey node replace OLD NEW`"
	restoreAdvice     = "when the restore has finished, restart that node without accept_older_disks; it then repairs itself"
	quorumAdvice      = "the repair restarts that node, so it waits until no other node is down or being repaired"
	distantCopyAdvice = "only a permanent standby has another copy; once it has caught up, " + takeoverAdvice
	switchAdvice      = "run `covey cluster switch`; the damaged node then becomes the standby, and repairs itself"
	takeoverAdvice    = "stop the damaged node, and run `covey cluster takeover` on the standby; mail that the standby lacks may be lost, so see " + manual + " first"
	lastCopyAdvice    = "there is no other replica to repair it from; see " + manual + " for `covey check --rebuild-packs`, and for saving and restoring the mail"
)

// obstacle returns why this node does not ask for the removal of a damaged replica, or "" if it does.
func (s *Service) obstacle(id covey.ShardID, e entry, saveErr error) string {
	g, _ := s.group(id)
	switch {
	case slices.Equal(g.Voters, []covey.NodeID{s.cfg.Self}):
		return s.soleVoterAdvice(g)
	case !s.enabled():
		return upgradeAdvice
	case id == covey.DirectoryShard && s.cfg.AcceptsOlderDisks:
		return restoreAdvice
	case e.tooSoon():
		return tooSoonAdvice
	case id == covey.DirectoryShard && g.Fault == nil && slices.ContainsFunc(s.cfg.Host.Status(), s.neededForQuorum):
		return quorumAdvice
	case saveErr != nil:
		return fmt.Sprintf("the repair cannot be recorded: %v", saveErr)
	}
	return ""
}

func (s *Service) soleVoterAdvice(g replica.Status) string {
	roles := s.cfg.Directory.Standbys()
	switch {
	case len(roles.Nodes()) == 0:
		return lastCopyAdvice
	case s.damaged(g.Group, roles.Pair.Standby):
		return errAlsoDamaged(roles.Pair.Standby).Error()
	case !roles.Paired():
		return distantCopyAdvice
	case g.Fault != nil:
		return takeoverAdvice
	}
	return switchAdvice
}

// neededForQuorum reports whether a restart of this node would interrupt a mailbox shard that can normally
// do without it, as while another node's replica is being repaired.
func (s *Service) neededForQuorum(g replica.Status) bool {
	if g.Group == covey.DirectoryShard || g.Fault != nil || len(g.Voters) < 2 || !slices.Contains(g.Voters, s.cfg.Self) {
		return false
	}
	others := slices.DeleteFunc(without(g.Voters, s.cfg.Self), func(node covey.NodeID) bool {
		return !s.cfg.Links.Connected(node) || s.reports.of(node)[g.Group]
	})
	return len(others) <= len(g.Voters)/2
}
