package lineage

import (
	"fmt"

	"github.com/covey-mail/covey"
)

// Err returns why this disk must not be served, or nil.
func (r *Record) Err() error {
	if r.RolledBack == 0 {
		return nil
	}
	fix := "stop this node and run `covey cluster rejoin` here"
	if r.Stopped {
		fix = "run `covey cluster takeover` on the other node if it is a standby, and then `covey cluster rejoin` here"
	}
	return covey.Errorf(covey.Denied, "the disk of this node %s, as node %s has proved: it was rolled back, so this node must not serve mail; "+
		"reattach its current disk, or %s (see \"A disk was rolled back\" in docs/guides/troubleshooting.md)", staleStampText, r.RolledBack, fix)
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
		return fmt.Sprintf("node %s runs a version from before the last upgrade of the cluster, and its disk may have been rolled back too", name)
	case Predecessor:
		if c.Stopped {
			return fmt.Sprintf("node %s at %s, which a takeover or recovery has excluded, was running and has stopped; it may have mail that this cluster lacks", name, c.Addr)
		}
		return fmt.Sprintf("the cluster is split: node %s at %s, which a takeover or recovery has excluded, is still running and may accept mail", name, c.Addr)
	case Successor:
		return fmt.Sprintf("the cluster is split: node %s at %s has taken over from this cluster, and both may accept mail", name, c.Addr)
	case Sibling:
		return fmt.Sprintf("the cluster is split: node %s at %s has made a takeover of its own, and both sides may accept mail", name, c.Addr)
	case Replaced:
		return fmt.Sprintf("an unrelated cluster answers at %s, the address of node %s, which was probably started with an empty disk", c.Addr, name)
	}
	return fmt.Sprintf("node %s and this node have different histories, because a disk was rolled back", name)
}

func (c *Checker) advise(conflict Conflict, name string) string {
	const joinEmpty = "start it with an empty data directory and [cluster] join"
	pair := c.engine.Directory.Standbys().Pair
	switch {
	case conflict.Kind == Downgraded:
		return "upgrade it again, and check `covey status`"
	case conflict.Kind == Predecessor && conflict.Stopped:
		return "run `covey cluster rejoin` on it"
	case conflict.Kind == Predecessor:
		return "stop it and run `covey cluster rejoin` on it, or stop this node if the takeover was a mistake"
	case conflict.Kind == Successor:
		return "stop this node and run `covey cluster rejoin` here, or stop that node if the takeover was a mistake"
	case conflict.Kind == Sibling:
		return "stop the node that is not to continue, save its new mail with `covey export`, and " + joinEmpty
	case conflict.Kind == Replaced && conflict.Node == pair.Main:
		return "stop it, run `covey cluster takeover` on the standby, and " + joinEmpty
	case conflict.Kind == Replaced && c.engine.Directory.Standbys().Has(conflict.Node):
		return fmt.Sprintf("stop it, run `covey node remove %s`, and %s", conflict.Node, joinEmpty)
	case conflict.Kind == Replaced:
		return fmt.Sprintf("stop it, %s, and run `covey node replace %s NEW`", joinEmpty, conflict.Node)
	case conflict.Outsider == 0:
		return "start all other nodes, and run `covey cluster rejoin` on the node that remains outside the majority"
	}
	name = "node " + name
	if conflict.Outsider == c.self {
		name = "this node"
	}
	if conflict.Outsider == pair.Main {
		return fmt.Sprintf("with %s stopped, run `covey cluster takeover` on the standby, and then `covey cluster rejoin` on %s", name, name)
	}
	return fmt.Sprintf("stop %s, and run `covey cluster rejoin` on it", name)
}
