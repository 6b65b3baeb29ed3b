package lineage

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// Err returns why this disk must not be served, or nil.
func (r *Record) Err() error {
	if r.RolledBack == 0 {
		return nil
	}
	fix := "stop this node and run `covey cluster rejoin` here"
	if r.Stopped {
		fix = "run `covey cluster takeover` on the other node if that is still a standby, and then `covey cluster rejoin` here"
	}
	return covey.Errorf(covey.Denied, "the disk of this node %s, according to node %s: it was rolled back, so this node must not serve mail. "+
		"Do not empty it, because it may have accepted mail since: %s (for other repairs, see \"A disk was rolled back\" in docs/guides/recovery.md)", staleStampText, r.RolledBack, fix)
}

// Explain describes a conflict and its repair. name is how the operator knows the other node.
func (c *Checker) Explain(conflict Conflict, name string) (problem, fix string) {
	return conflict.describe(name), c.advise(conflict, name)
}

func (c Conflict) describe(name string) string {
	switch c.Kind {
	case Older:
		return fmt.Sprintf("the disk of node %s was rolled back: it %s", name, staleStampText)
	case Newer:
		return fmt.Sprintf("the disk of this node was rolled back: it %s, according to node %s", staleStampText, name)
	case Downgraded:
		if c.DiskIsCurrent {
			return fmt.Sprintf("node %s is kept out of the cluster, because it runs a version from before the upgrade that has been finalized", name)
		}
		return fmt.Sprintf("node %s runs a version from before the last upgrade of the cluster, and its disk may have been rolled back too", name)
	case Predecessor:
		if c.Stopped {
			return fmt.Sprintf("node %s at %s has not rejoined since the takeover or recovery, and may have mail that this cluster lacks", name, c.Addr)
		}
		return fmt.Sprintf("the cluster is split: node %s at %s, which a takeover or recovery has excluded, is still running and may accept mail", name, c.Addr)
	case Successor:
		return fmt.Sprintf("the cluster is split: node %s at %s has taken over from this cluster, and both may accept mail", name, c.Addr)
	case Copy:
		return fmt.Sprintf("the cluster is split: node %s at %s has taken over, but another copy of the same disk is running in this cluster", name, c.Addr)
	case Sibling:
		return fmt.Sprintf("the cluster is split: node %s at %s has made a takeover of its own, and both sides may accept mail", name, c.Addr)
	case Replaced:
		return fmt.Sprintf("an unrelated cluster answers at %s, the address of node %s, which was probably started with an empty disk", c.Addr, name)
	}
	return fmt.Sprintf("node %s and this node have different histories, because a disk was rolled back", name)
}

func (c *Checker) advise(conflict Conflict, name string) string {
	const emptied = " with an empty data directory, [cluster] join and the cluster secret"
	joinEmpty := "start " + name + emptied
	const acceptOlder = "follow \"Restoring a cluster from snapshots\" in docs/guides/recovery.md with the disks as they are"
	roles := c.engine.Directory.Standbys()
	main := roles.Pair.Main
	if voters := c.engine.voters(); main == 0 && len(voters) == 1 && len(roles.Permanent) > 0 {
		main = voters[0]
	}
	switch {
	case conflict.DiskIsCurrent:
		return fmt.Sprintf("install version %s on it", c.cfg.Version)
	case conflict.Kind == Downgraded:
		return "upgrade it again, and check `covey status`"
	case conflict.Kind == Predecessor && conflict.Stopped:
		return "run `covey cluster rejoin` on it"
	case conflict.Kind == Predecessor:
		return "stop it and run `covey cluster rejoin` on it, or stop this node if the takeover was a mistake"
	case conflict.Kind == Successor:
		return "stop this node and run `covey cluster rejoin` here, or stop that node if the takeover was a mistake"
	case conflict.Kind == Copy:
		return "if that was a rehearsal, stop it; otherwise stop the nodes of this cluster and run `covey cluster rejoin` on each"
	case conflict.Kind == Sibling:
		return "stop the node that is not to continue, save its new mail with `covey export`, and start it" + emptied
	case conflict.Kind == Replaced && conflict.Node == main:
		return "stop it, run `covey cluster takeover` on the standby, and " + joinEmpty
	case conflict.Kind == Replaced && roles.Has(conflict.Node):
		return fmt.Sprintf("stop it, run `covey node remove %s`, and %s", conflict.Node, joinEmpty)
	case conflict.Kind == Replaced:
		return fmt.Sprintf("stop it, %s, and run `covey node replace %s NEW`", joinEmpty, conflict.Node)
	case main == 0 && c.isIndispensable(conflict.Outsider):
		return "some shards cannot work without that disk, so reattach the current one, or " + acceptOlder
	case conflict.Outsider == c.self && conflict.Kind == Older && main != c.self:
		return "the cluster has continued from that disk, so stop this node and run `covey cluster rejoin` here to add its mail"
	case conflict.Outsider == 0, main == 0 && c.Err() == nil && !c.hasQuorumWithout(conflict.Node):
		return "start all other nodes, and run `covey cluster rejoin` on the node that remains outside the majority; if no majority forms, " + acceptOlder
	}
	name = "node " + name
	if conflict.Outsider == c.self {
		name = "this node"
	}
	if conflict.Outsider == main {
		return fmt.Sprintf("stop %s, run `covey cluster takeover` on the standby, and then run `covey cluster rejoin` on %[1]s", name)
	}
	if conflict.Outsider == c.self {
		return "stop this node and run `covey cluster rejoin` here"
	}
	return fmt.Sprintf("stop %s, and run `covey cluster rejoin` on it", name)
}

// isIndispensable reports whether some shard has no quorum without a node.
func (c *Checker) isIndispensable(id covey.NodeID) bool {
	shards, _ := c.engine.Directory.ShardMap()
	for _, voters := range shards {
		if len(voters) < 3 && slices.Contains(voters, id) {
			return true
		}
	}
	return false
}
