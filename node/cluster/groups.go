package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/reconcile"
	"github.com/covey-mail/covey/placement"
	"github.com/covey-mail/covey/replica"
)

// syncReplicas adds the replicas that the shard map assigns to this node, and removes those that
// have moved to other nodes.
func (n *Member) syncReplicas(ctx context.Context) {
	n.replicas.changing.Lock()
	defer n.replicas.changing.Unlock()
	wanted, epoch := n.directory.ShardMap()
	if epoch == 0 {
		return
	}
	standby := n.directory.Standbys().Has(n.folder.ID)
	for id, voters := range wanted {
		if id == covey.DirectoryShard {
			continue
		}
		_, here := n.replicas.Get(id)
		want := standby || slices.Contains(voters, n.folder.ID)
		switch {
		case want && !here && !n.directory.Lost(id): // an empty replica of a lost shard would never be filled
			n.log.Info("adding a shard replica to this node", "shard", uint32(id))
			if err := n.replicas.TakeIn(id); err != nil {
				n.log.Error("could not add a shard replica", "shard", uint32(id), "err", err)
			}
		case !want && here:
			leader := n.confirmRemoval(ctx, id, voters)
			if leader == 0 {
				continue
			}
			n.log.Info("shard has moved away from this node", "shard", uint32(id), "leader", leader.String())
			_, term := n.table.Known(id)
			if err := n.replicas.drop(ctx, id); err != nil {
				n.log.Error("could not remove the replica of a shard that has moved", "shard", uint32(id), "err", err)
			}
			n.table.Learn(id, term, leader) // removing the group cleared its leader in the routing table
		}
	}
}

// confirmRemoval returns the shard's leader if the leader confirms that this node is no longer a
// member, and 0 otherwise. It queries the wanted voters as well as the last known leader, because a
// removed member is not told about later leaders.
func (n *Member) confirmRemoval(ctx context.Context, id covey.ShardID, voters []covey.NodeID) covey.NodeID {
	known, _ := n.table.Known(id)
	if known == n.folder.ID {
		return 0 // leadership must be transferred first
	}
	nodes := slices.Clone(voters)
	if known != 0 && !slices.Contains(nodes, known) {
		nodes = append(nodes, known)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var by atomic.Uint64
	var requests sync.WaitGroup
	for _, other := range nodes {
		requests.Go(func() {
			members, err := n.fetchMembers(ctx, other, id)
			if err != nil || len(members) == 0 {
				return // not the leader, or an error; the next sync retries
			}
			if !slices.Contains(members, n.folder.ID) {
				by.Store(uint64(other))
			}
			cancel()
		})
	}
	requests.Wait()
	return covey.NodeID(by.Load())
}

// ledGroups implements reconcile.Groups.
type ledGroups struct{ n *Member }

// maxLagEntries is how far a follower may lag and still count as caught up: about a second on a
// busy shard.
const maxLagEntries = 4096

// caughtUp reports whether a follower can be promoted to voter. An empty follower cannot, however
// short the log is: it does not vote, and can get a snapshot only from a leader.
func caughtUp(f replica.Follower, committed uint64) bool {
	return f.Active && !f.Snapshot && f.Match > 0 && f.Match+maxLagEntries >= committed
}

func (l ledGroups) Groups() (list []reconcile.Group) {
	for _, s := range l.n.host.Status() {
		if s.Leader != l.n.folder.ID || s.Fault != nil {
			continue
		}
		g := reconcile.Group{ID: s.Group, Group: placement.Group{
			Voters: s.Voters, Learners: s.Learners, Leader: s.Leader, Joint: s.Joint,
			CaughtUp: map[covey.NodeID]bool{l.n.folder.ID: true},
		}}
		for _, f := range s.Followers {
			g.CaughtUp[f.Node] = caughtUp(f, s.Committed)
			g.Sending = g.Sending || f.Copy.Sent > 0
		}
		list = append(list, g)
	}
	return list
}

func (l ledGroups) ChangeMembers(ctx context.Context, id covey.ShardID, changes []placement.Change) error {
	roles := map[placement.Role]replica.Role{
		placement.Voter: replica.Voter, placement.Learner: replica.Learner, placement.Removed: replica.Removed,
	}
	list := make([]replica.MemberChange, len(changes))
	for i, c := range changes {
		if keptOut := l.n.cfg.KeptOut; keptOut != nil && keptOut(id, c.Node) {
			return covey.Errorf(covey.InUse, "node %s has yet to drop its damaged replica of shard %d", c.Node, id)
		}
		list[i] = replica.MemberChange{Node: c.Node, Role: roles[c.Role]}
	}
	if err := l.n.host.ProbeVoters(ctx, id, list); err != nil {
		return err
	}
	return l.n.host.ChangeMembers(ctx, id, list)
}

func (l ledGroups) TransferLeader(ctx context.Context, id covey.ShardID, to covey.NodeID) error {
	to = l.fitSuccessor(id, to)
	if l.unfit(id, to) {
		return covey.Errorf(covey.Unavailable, "node %s has a damaged database", to)
	}
	if converting := l.n.cfg.Converting; converting != nil && converting(ctx, to, id) {
		return covey.Errorf(covey.InUse, "node %s is adding checksums to shard %d", to, id)
	}
	// A node cannot campaign before it has applied its promotion, and a failed transfer blocks the
	// group for an election timeout. Only in a switch does the transfer follow the promotion closely.
	if l.n.directory.Standbys().Pair.Switching {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := l.n.catchUpAt(ctx, to, id); err != nil {
			return covey.Errorf(covey.Unavailable, "node %s has not caught up with shard %d: %v", to, id, err)
		}
	}
	return l.n.host.TransferLeader(ctx, id, to)
}

// ShardMembers returns a shard's voters and learners, as confirmed by its leader.
func (n *Member) ShardMembers(ctx context.Context, id covey.ShardID) ([]covey.NodeID, error) {
	if n.table.Leaderless(id) {
		return nil, covey.Errorf(covey.Unavailable, "shard %d has "+fixedtext.NoLeader, id)
	}
	leader, _ := n.table.Known(id)
	return n.fetchMembers(ctx, leader, id)
}

func (n *Member) fetchMembers(ctx context.Context, leader covey.NodeID, id covey.ShardID) (_ []covey.NodeID, err error) {
	b := wire.AppendUint(nil, uint64(id))
	if leader == n.folder.ID {
		b, err = n.serveMembers(ctx, leader, b)
	} else {
		b, err = n.links.Call(ctx, leader, MethodMembers, b)
	}
	if err != nil {
		return nil, err
	}
	r := wire.NewReader(b)
	members := make([]covey.NodeID, r.Count(1))
	for i := range members {
		members[i] = covey.NodeID(r.Uint())
	}
	return members, r.End()
}

// serveMembers handles MethodMembers. It first confirms its leadership with a quorum, because the
// caller may delete its replica based on the reply.
func (n *Member) serveMembers(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	id := covey.ShardID(r.Uint())
	if err := r.End(); err != nil {
		return nil, err
	}
	if err := n.host.ReadIndex(ctx, id); err != nil {
		return nil, err
	}
	for _, s := range n.host.Status() {
		if s.Group != id || s.Leader != n.folder.ID || s.Joint {
			continue
		}
		members := slices.Concat(s.Voters, s.Learners)
		b := wire.AppendUint(nil, uint64(len(members)))
		for _, m := range members {
			b = wire.AppendUint(b, uint64(m))
		}
		return b, nil
	}
	return nil, covey.Errorf(covey.Unavailable, "node %s does not lead shard %d, or its membership is changing", n.folder.ID, id)
}

func (n *Member) outsideLeaderZone(id covey.NodeID) bool {
	node, _ := n.directory.Node(id)
	zone := n.directory.LeaderZone()
	return zone != "" && node.Zone != zone
}

// transferLeaderships transfers the leadership of every group that has a suitable follower, and
// waits briefly for the transfers. It prefers the nodes that lead the fewest shards, such as one
// that was just restarted, since balancing would choose them anyway.
func (n *Member) transferLeaderships(ctx context.Context) {
	const timeout, retryInterval, transferTimeout = 4 * time.Second, 20 * time.Millisecond, 1200 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type request struct {
		at time.Time // time of the latest attempt
		n  int       // number of attempts
	}
	requests := make(map[covey.ShardID]request)
	leads := make(map[covey.NodeID]int)
	for _, leader := range n.links.Leaders() {
		leads[leader]++
	}
	for {
		left := 0
		for _, g := range (ledGroups{n}).Groups() {
			successors := slices.DeleteFunc(slices.Clone(g.Voters), func(id covey.NodeID) bool { return id == n.folder.ID || !g.CaughtUp[id] })
			if len(successors) == 0 {
				continue
			}
			if fit := (ledGroups{n}).fit(g.ID, successors); len(fit) > 0 {
				successors = fit
			}
			if ample := slices.DeleteFunc(slices.Clone(successors), func(id covey.NodeID) bool { return n.links.Room(id) != placement.Ample }); len(ample) > 0 {
				successors = ample
			}
			if near := slices.DeleteFunc(slices.Clone(successors), n.outsideLeaderZone); len(near) > 0 {
				successors = near
			}
			left++
			a := requests[g.ID]
			if time.Since(a.at) < transferTimeout { // the successor is still taking over
				continue
			}
			slices.SortStableFunc(successors, func(a, b covey.NodeID) int { return cmp.Compare(leads[a], leads[b]) })
			if successor := successors[a.n%len(successors)]; n.host.TransferLeader(ctx, g.ID, successor) == nil {
				requests[g.ID] = request{time.Now(), a.n + 1}
				leads[successor]++
			}
		}
		if left == 0 {
			break
		}
		select {
		case <-ctx.Done():
			n.log.Warn("could not transfer the leadership of some shards", "shards", left)
			return
		case <-n.cfg.Stopped:
			return
		case <-time.After(retryInterval):
		}
	}
	if len(requests) > 0 {
		n.log.Info("leadership transferred", "shards", slices.Sorted(maps.Keys(requests)))
	}
}
