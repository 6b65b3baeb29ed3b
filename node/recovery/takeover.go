package recovery

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/lineage"
)

// checkTakeover replaces checkNeeded for a takeover, and describes the state of this node's copy.
// unfinished means that the takeover replaces an earlier plan, which may have changed the logs.
func (a *Agent) checkTakeover(all reports, force, unfinished bool) (*admin.TakeoverPlan, error) {
	if !unfinished {
		if err := a.checkMainIsLost(all, force); err != nil {
			return nil, err
		}
	}
	plan := &admin.TakeoverPlan{Permanent: all[a.cfg.Folder.ID].Permanent, CanRejoin: true}
	// The record of a pair's node may be about an earlier partner.
	if c, running := a.lastContact(); plan.Permanent || c.Node == a.cfg.Directory.Standbys().Pair.Partner(a.cfg.Folder.ID) {
		plan.Restarted = !running && !c.Heard.IsZero()
		if plan.LastHeard, plan.InSync = c.Heard, c.inSync(); !plan.InSync {
			plan.OutOfSyncSince = c.InSync
		}
	}
	for id := range all.open() + 1 {
		// A new learner is a member in its own copy only once it has everything up to its admission.
		if source, c := all.newest(id); (source == 0 || c.Failed || c.Damaged || c.Left) && !a.cfg.Directory.Lost(id) {
			plan.Incomplete = append(plan.Incomplete, id)
		}
	}
	if len(plan.Incomplete) > 0 && !force {
		return nil, covey.Errorf(covey.Denied, "refusing to take over: there is no complete copy of %s, so old mail may be missing too: "+
			"bring the main node back if you can, or add --force", textclean.Plural(len(plan.Incomplete), "shard"))
	}
	return plan, nil
}

// ignored returns the nodes that a takeover leaves out even if they respond, because they have stopped
// serving a rolled-back disk.
func (a *Agent) ignored(req admin.RecoverRequest) (ids []covey.NodeID) {
	r, err := lineage.Load(a.cfg.Folder)
	if err != nil || !req.Takeover { // such a node then has to be switched off
		return nil
	}
	for id, conflict := range r.Conflicts {
		if conflict.Kind == lineage.Older && conflict.Stopped {
			ids = append(ids, id)
		}
	}
	return ids
}

// checkLastResort lets a rolled-back node take over if the other nodes are lost.
func (a *Agent) checkLastResort(all reports, newer covey.NodeID, force bool) error {
	for id, r := range all {
		if id != a.cfg.Folder.ID && (id == newer || !r.Permanent) {
			return covey.Errorf(covey.Denied, "refusing to take over: the disk of this node was rolled back, and node %s responds; see covey status there", id)
		}
	}
	if !force {
		return covey.Errorf(covey.Denied, "refusing to take over: the disk of this node was rolled back, and node %s has newer mail; "+
			"see covey status there, or if all other nodes are permanently lost, add --force", newer)
	}
	return nil
}

// checkMainIsLost refuses unless this node is a standby, and the nodes that it copies do not respond.
func (a *Agent) checkMainIsLost(all reports, force bool) error {
	if r, err := lineage.Load(a.cfg.Folder); err == nil && r.RolledBack != 0 {
		return a.checkLastResort(all, r.RolledBack, force)
	}
	roles := a.cfg.Directory.Standbys()
	self, pair := a.cfg.Folder.ID, roles.Pair
	main, quorum := pair.Partner(self), true
	for id := range all.open() + 1 {
		quorum = quorum && (all.hasQuorum(id) || a.cfg.Directory.Lost(id))
	}
	switch {
	case all[self].Permanent:
		main = pair.Main
	case main == 0, roles.Ending && quorum:
		return covey.Errorf(covey.Denied, "refusing to take over: this node is not a standby; if a majority of the nodes is permanently lost, use covey cluster recover")
	case self == pair.Main && !pair.Switching && quorum:
		if _, responds := all[pair.Standby]; responds {
			return covey.Errorf(covey.Denied, "refusing to take over: this is the main node; a takeover is run on the standby after the main node has failed. "+
				"While both nodes are up, use covey cluster switch")
		}
		return covey.Errorf(covey.Denied, "refusing to take over: this is the main node, which works without its standby; if that is permanently lost, run covey node remove %s", pair.Standby)
	}
	if _, responds := all[main]; responds {
		return covey.Errorf(covey.Denied, "refusing to take over: node %s of the pair responds; while both nodes are up, use covey cluster switch", admin.NodeLabel(main.String(), a.hostname(main)))
	}
	if main == 0 && all.hasQuorum(covey.DirectoryShard) {
		return covey.Errorf(covey.Denied, "refusing to take over: the main site responds with a majority of its nodes; see covey status")
	}
	return nil
}
