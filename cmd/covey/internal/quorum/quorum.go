// Package quorum works out from a node's status what would stop if some nodes did. It does no I/O, and
// also understands the status of older versions, so that it can check a cluster before an upgrade.
package quorum

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// A View is the state of a cluster.
type View struct {
	Status admin.Status

	// Earlier is a status from a few seconds before, or nil. On a busy cluster, every follower lacks the
	// latest entries, and only two samples tell it from one that is still catching up.
	Earlier *admin.Status
}

// An Outage is what would stop without some nodes.
type Outage struct {
	Without []string        `json:"without"`     // node IDs
	Shards  []covey.ShardID `json:"shards"`      // those that would have no quorum; 0 is the directory
	Missing []string        `json:"unavailable"` // other nodes whose replicas of those shards are down or not current
}

// Outages returns what would stop without all the given nodes or, if there are none, without each
// single node.
func (v View) Outages(nodes []string) []Outage {
	sets := [][]string{nodes}
	if len(nodes) == 0 {
		sets = nil
		for _, p := range v.Status.Peers {
			sets = append(sets, []string{p.Node})
		}
	}
	outages := []Outage{}
	for _, without := range sets {
		o := v.outage(without)
		if len(o.Shards) > 0 {
			outages = append(outages, o)
		}
	}
	return outages
}

func (v View) outage(without []string) Outage {
	o := Outage{Without: without, Missing: []string{}}
	for _, sh := range v.Status.Shards {
		var voters, remaining int
		var missing []string
		for _, r := range sh.Replicas {
			if r.Learner {
				continue
			}
			voters++
			switch {
			case slices.Contains(without, r.Node):
			case v.current(sh, r):
				remaining++
			default:
				missing = append(missing, r.Node)
			}
		}
		if remaining > voters/2 {
			continue
		}
		o.Shards = append(o.Shards, sh.ID)
		if Verified(sh) {
			o.Missing = append(o.Missing, missing...)
		}
	}
	slices.Sort(o.Missing)
	o.Missing = slices.Compact(o.Missing)
	return o
}

// Verified reports whether a shard's leader has described it. Otherwise no replica is known to be current.
func Verified(sh admin.Shard) bool { return sh.Leader != "" && !sh.Unverified }

// current reports whether a replica can take part in a quorum now.
func (v View) current(sh admin.Shard, r admin.Replica) bool {
	keepsUp := !r.Silent && !r.Copying && r.Behind == nil
	faulty := r.Stopped || r.Damaged || slices.Contains(sh.Differ, r.Node) || slices.Contains(sh.Restoring, r.Node)
	return Verified(sh) && keepsUp && !faulty && v.caughtUp(sh, r) && v.usable(r.Node)
}

// caughtUp reports whether a replica has all that was committed, now or at the earlier sample.
func (v View) caughtUp(sh admin.Shard, r admin.Replica) bool {
	if r.Lag == 0 {
		return true
	}
	if v.Earlier == nil || int(sh.ID) >= len(v.Earlier.Shards) {
		return false
	}
	earlier := v.Earlier.Shards[sh.ID]
	has := sh.Commit - min(r.Lag, sh.Commit)
	return earlier.ID == sh.ID && Verified(earlier) && has >= earlier.Commit
}

// usable reports whether a node is running and can store mail.
func (v View) usable(node string) bool {
	i := slices.IndexFunc(v.Status.Peers, func(p admin.Peer) bool { return p.Node == node })
	if i < 0 {
		return false
	}
	p := v.Status.Peers[i]
	switch {
	case p.Unresponsive, p.NotReady != "", node == v.Status.Node && !v.Status.Ready:
		return false
	case p.DiskFull && slices.ContainsFunc(v.Status.Peers, hasSpace):
		return false // if all disks are full, stopping a node changes nothing about that
	case p.State == "dead", p.State == "unknown":
		// Gossip takes a node for dead while it advertises a stale address, which older versions never
		// correct. By the second sample, the leaders have noticed if it is.
		return v.Earlier != nil
	}
	return p.State == "alive"
}

func hasSpace(p admin.Peer) bool { return !p.DiskFull && p.State == "alive" }

// Find returns the IDs of the nodes that a name refers to: an ID, an ID prefix, a host name or its first
// label. A node that has lost its disk shares its host name with its successor, so the name means both.
func Find(s admin.Status, name string) (ids []string, err error) {
	hostnames := make(map[string]bool)
	for _, p := range s.Peers {
		label, _, _ := strings.Cut(p.Hostname, ".")
		named := strings.EqualFold(name, p.Hostname) || strings.EqualFold(name, label)
		switch {
		case name == "":
		case named:
			ids = append(ids, p.Node)
			hostnames[strings.ToLower(p.Hostname)] = true
		case strings.HasPrefix(p.Node, strings.ToLower(name)):
			ids = append(ids, p.Node)
			hostnames[p.Node] = true
		}
	}
	switch {
	case len(ids) == 0:
		return nil, covey.Errorf(covey.NotFound, "unknown node %s: see `covey node list`", name)
	case len(hostnames) > 1:
		return nil, covey.Errorf(covey.Invalid, "%s matches several nodes (%s): specify one of them by its ID", name, strings.Join(ids, ", "))
	}
	return ids, nil
}
