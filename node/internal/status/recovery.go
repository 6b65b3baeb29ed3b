package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// addRecoveryStatus reports lost shards, renewals in progress, and shards without a quorum.
func (s *Service) addRecoveryStatus(status *admin.Status) {
	dir := s.cfg.Directory
	status.Recovered = dir.Recovered()
	status.Renewing = dir.RenewingShards()
	status.LostShards = dir.LostShards()
	if len(status.LostShards) > 0 {
		status.Problems = append(status.Problems, fmt.Sprintf("no replica of %s survived, so the accounts there get temporary errors: "+
			"restore the mail with covey restore --lost-shards, or continue without it with covey cluster give-up", cluster.ShardList(status.LostShards)))
	}
	if len(status.Renewing) > 0 {
		status.Problems = append(status.Problems, fmt.Sprintf("UIDVALIDITY has yet to be renewed in %s: "+
			"the accounts there get temporary errors until each shard's leader has done that", cluster.ShardList(status.Renewing)))
	}
	remedy := "run covey cluster recover"
	permanentStandby := slices.Contains(dir.Standbys().Permanent, s.cfg.Self)
	siteLost := permanentStandby && !slices.ContainsFunc(s.cfg.View.RegularNodes(), s.cfg.Links.Connected)
	if siteLost {
		remedy = "switch them off and run covey cluster takeover on this node"
	}
	var noQuorum []covey.ShardID
	for _, sh := range status.Shards {
		voters := dir.Voters(sh.ID)
		reached := slices.DeleteFunc(slices.Clone(voters), func(id covey.NodeID) bool { return !s.cfg.Links.Connected(id) })
		if sh.Leader == "" && len(sh.Waiting) == 0 && !dir.Lost(sh.ID) && (len(voters) > 1 || siteLost) && len(reached) <= len(voters)/2 {
			noQuorum = append(noQuorum, sh.ID)
		}
	}
	if len(noQuorum) > 0 && len(s.cfg.Links.Lineage().Conflicts()) == 0 { // a conflict has its own advice
		status.Problems = append(status.Problems, fmt.Sprintf("there is no quorum in %s: start the nodes that are down; "+
			"if they are permanently lost, %s", cluster.ShardList(noQuorum), remedy))
	}
}

// restoreProblems returns a warning, with advice, for each node that a restore is waiting for.
func (s *Service) restoreProblems(shards []admin.Shard) (lines []string) {
	waits := make(map[string][]covey.ShardID)
	for _, sh := range shards {
		for _, node := range sh.Waiting {
			waits[node] = append(waits[node], sh.ID)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(waits)) {
		lines = append(lines, fmt.Sprintf(
			"the restore of %s is waiting for node %s: start it with accept_older_disks, or run `covey node give-up %s` if it will never return",
			cluster.ShardList(waits[node]), node, node))
	}
	if err := s.cfg.Member.CheckOwnDisk(); err != nil && !slices.Contains(shards[0].Restoring, s.cfg.Self.String()) {
		lines = append(lines, err.Error())
	}
	return lines
}
