package lineage

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
)

// An ancestry says how the sender's cluster is related to the receiver's. Another cluster ID alone
// proves nothing, because a restore rehearsal has the same secret.
type ancestry struct {
	Former []string `json:"former"` // the IDs that the sender's cluster had before its recoveries

	// Survivors are the nodes that left the receiver's cluster in a recovery, if they are known.
	Survivors []covey.NodeID `json:"survivors,omitempty"`

	Informed bool `json:"informed,omitempty"` // the sender has seen the receiver's ancestry
	Stops    bool `json:"stops,omitempty"`    // and accepts that it was excluded
}

func (c *Checker) ancestryFor(other peer.Remote) *message {
	former := c.engine.Directory.FormerClusters()
	m := c.compose(0)
	m.To = other.Node
	m.Ancestry = &ancestry{Former: former[max(0, len(former)-maxFormer):], Survivors: c.engine.Directory.Survivors(other.Cluster)}
	return m
}

// callOtherCluster finds out what the cluster of a node is to this one. It returns ErrConflict if it
// has, and otherwise the reason why not.
func (c *Checker) callOtherCluster(ctx context.Context, other peer.Remote, addr string) error {
	if !c.directoryIsCurrent() {
		return errStarting
	}
	own := c.ancestryFor(other)
	theirs, from, err := c.call(ctx, addr, own)
	if from.Node != other.Node || from.Cluster != other.Cluster {
		return cmp.Or(err, errUnexpected)
	}
	if IsOlderVersion(err) {
		theirs = &message{Ancestry: c.guessAncestry(ctx, other, addr)}
	} else if err != nil || theirs.Ancestry == nil {
		return cmp.Or(err, errUnexpected)
	}
	own.Ancestry.Stops = c.relate(ctx, other, addr, theirs.Ancestry)
	own.Ancestry.Informed = true
	_, _, _ = c.call(ctx, addr, own) // the other node also checks by itself
	if own.Ancestry.Stops {
		c.actions.Exclude(other)
	}
	return ErrConflict
}

func (c *Checker) serveOtherCluster(ctx context.Context, other peer.Remote, theirs *message) ([]byte, error) {
	if !c.directoryIsCurrent() {
		return nil, errStarting
	}
	own := c.ancestryFor(other)
	// An excluded node is reported only once it has had the chance to stop.
	excluded := c.engine.Directory.FormerCluster(other.Cluster)
	if theirs.To == c.self && theirs.Ancestry != nil && (theirs.Ancestry.Informed || !excluded) {
		own.Ancestry.Stops = c.relate(ctx, other, theirs.Addr, theirs.Ancestry)
	}
	if own.Ancestry.Stops {
		c.actions.Exclude(other)
	}
	return json.Marshal(own)
}

// guessAncestry stands in for a node of an older version. Only a recovery gives a member another
// cluster ID.
func (c *Checker) guessAncestry(ctx context.Context, other peer.Remote, addr string) *ancestry {
	member, known := c.engine.Directory.Node(other.Node)
	if known && member.Key.Equal(other.Key) || c.actions.TookOver(ctx, addr) {
		return &ancestry{Former: []string{c.cfg.Net.Cluster().String()}}
	}
	return new(ancestry)
}

// relate reports any conflict with a node of another cluster, and returns whether this node must stop.
func (c *Checker) relate(ctx context.Context, other peer.Remote, addr string, theirs *ancestry) (stop bool) {
	dir := c.engine.Directory
	conflict := Conflict{Node: other.Node, Addr: addr, Cluster: other.Cluster.String(), Stopped: theirs.Stops}
	shared := func(id string) bool { return slices.Contains(theirs.Former, id) }
	switch {
	case dir.FormerCluster(other.Cluster) && c.engine.member(other.Node):
		conflict.Kind = Older
		conflict.Outsider = other.Node
	case dir.FormerCluster(other.Cluster):
		conflict.Kind = Predecessor
	case shared(c.cfg.Net.Cluster().String()):
		conflict.Kind = c.overrule(ctx, conflict.Cluster, c.survivors(other, addr, theirs))
		if conflict.Kind == "" {
			return true
		}
	case slices.ContainsFunc(dir.FormerClusters(), shared):
		conflict.Kind = Sibling
	default:
		c.metStranger(addr)
		return false
	}
	c.report(conflict)
	return false
}

// survivors returns the nodes that founded a successor. If it has no record of them, they are
// represented by the node that answered, or by the one that had its address.
func (c *Checker) survivors(other peer.Remote, addr string, theirs *ancestry) []covey.NodeID {
	if len(theirs.Survivors) > 0 {
		return theirs.Survivors
	}
	_, known := c.engine.Directory.Node(other.Node)
	if id := c.nodeAt(addr); id != 0 && !known {
		return []covey.NodeID{id}
	}
	return []covey.NodeID{other.Node}
}

// overrule decides whether a recovery by the given nodes ends this cluster. If not, it returns the kind
// of conflict to report. The decision is stored, because its reason may not hold at the next contact.
func (c *Checker) overrule(ctx context.Context, successor string, survivors []covey.NodeID) Kind {
	c.mu.Lock()
	kind := c.record.Overruled[successor]
	c.mu.Unlock()
	remaining := slices.DeleteFunc(slices.Clone(survivors), c.engine.removed)
	switch {
	case kind != "":
		return kind
	case c.wereCopies(ctx, successor, remaining):
		kind = Copy
	case len(remaining) == 0, c.outvotes(remaining):
		kind = Successor
	default:
		return ""
	}
	c.update(func(r *Record) bool {
		r.Overruled[successor] = kind
		return true
	})
	return kind
}

// wereCopies reports whether a survivor of a recovery is still running in this cluster, and none is
// running in the successor at its own address.
func (c *Checker) wereCopies(ctx context.Context, successor string, survivors []covey.NodeID) (here bool) {
	for _, id := range survivors {
		addr, known := c.cfg.Addr(id)
		if !known || id == c.self {
			continue
		}
		// The caller's timeout must not count as silence.
		_, from, _ := c.call(context.WithoutCancel(ctx), addr, c.compose(0)) // the certificate is enough
		if from.Node == id && from.Cluster.String() == successor {
			return false
		}
		here = here || from.Node == id && from.Cluster == c.cfg.Net.Cluster()
	}
	return here
}

// outvotes reports whether this node is serving in a majority that the survivors of a recovery have
// left. Permanent standbys are there to replace such a majority, so they are never outvoted.
func (c *Checker) outvotes(survivors []covey.NodeID) bool {
	permanent := c.engine.Directory.Standbys().Permanent
	regular := slices.ContainsFunc(survivors, func(id covey.NodeID) bool { return !slices.Contains(permanent, id) })
	return regular && c.serving.Load() && len(c.engine.voters()) >= 3 && c.hasQuorumWithout(survivors...)
}

// metOtherSecret handles a node that has another cluster secret. An emptied node creates one along
// with its new cluster, and an excluded node may have missed a rotation.
func (c *Checker) metOtherSecret(addr string, err error) {
	id, cluster := peer.ClaimedNode(err)
	switch {
	case id == 0, c.engine.member(id):
	case c.engine.removed(id) && c.engine.Directory.FormerCluster(cluster):
		c.report(Conflict{Kind: Predecessor, Node: id, Addr: addr, Cluster: cluster.String()})
	default:
		c.metStranger(addr)
	}
}

// metStranger reports an unrelated cluster if it has taken the address of a member.
func (c *Checker) metStranger(addr string) {
	id := c.nodeAt(addr)
	if c.engine.member(id) && !c.cfg.Net.Reaches(id) {
		c.report(Conflict{Kind: Replaced, Node: id, Addr: addr})
	}
}
