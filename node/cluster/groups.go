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
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/reconcile"
	"github.com/covey-mail/covey/placement"
	"github.com/covey-mail/covey/replica"
)

// tendGroups brings in the groups that the shard map wants here, and removes those
// that it wants elsewhere and that are so.
func (n *Member) tendGroups(ctx context.Context) {
	n.replicas.changing.Lock()
	defer n.replicas.changing.Unlock()
	wanted, epoch := n.directory.ShardMap()
	if epoch == 0 {
		return
	}
	for id, voters := range wanted {
		if id == covey.DirectoryShard {
			continue
		}
		_, here := n.replicas.Get(id)
		want := slices.Contains(voters, n.folder.ID)
		switch {
		case want && !here:
			n.log.Info("shard comes to this node", "shard", uint32(id))
			if err := n.replicas.TakeIn(id); err != nil {
				n.log.Error("could not take in a shard", "shard", uint32(id), "err", err)
			}
		case !want && here:
			leader := n.dismissed(ctx, id, voters)
			if leader == 0 {
				continue
			}
			n.log.Info("shard has left this node", "shard", uint32(id), "leader", leader.String())
			_, term := n.table.Known(id)
			if err := n.replicas.drop(ctx, id); err != nil {
				n.log.Error("could not remove a shard that is elsewhere now", "shard", uint32(id), "err", err)
			}
			n.table.Learn(id, term, leader) // the group's last word was that it knows none
		}
	}
}

// dismissed returns the leader of a shard if that counts this node as a member no
// more, else 0. Besides the leader that this node knows it asks those who are to
// vote: nobody tells one that was dismissed of the leaders that follow.
func (n *Member) dismissed(ctx context.Context, id covey.ShardID, voters []covey.NodeID) covey.NodeID {
	known, _ := n.table.Known(id)
	if known == n.folder.ID {
		return 0 // it has to hand over first
	}
	ask := slices.Clone(voters)
	if known != 0 && !slices.Contains(ask, known) {
		ask = append(ask, known)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var by atomic.Uint64
	var asked sync.WaitGroup
	for _, other := range ask {
		asked.Go(func() {
			members, err := n.askMembers(ctx, other, id)
			if err != nil || len(members) == 0 {
				return // it does not lead, or the next look finds it
			}
			if !slices.Contains(members, n.folder.ID) {
				by.Store(uint64(other))
			}
			cancel()
		})
	}
	asked.Wait()
	return covey.NodeID(by.Load())
}

// ledGroups implements reconcile.Groups.
type ledGroups struct{ n *Member }

// behind is how many entries a follower may lack to count as caught up: a second
// or so of a busy shard.
const behind = 4096

// caughtUp reports whether a follower may take a vote. One that has nothing yet may
// not, however short the log is: it would not vote, and get a state from a leader
// alone.
func caughtUp(f replica.Follower, committed uint64) bool {
	return f.Active && !f.Snapshot && f.Match > 0 && f.Match+behind >= committed
}

// Groups implements reconcile.Groups.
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
		}
		list = append(list, g)
	}
	return list
}

// ChangeMembers implements reconcile.Groups.
func (l ledGroups) ChangeMembers(ctx context.Context, id covey.ShardID, changes []placement.Change) error {
	roles := map[placement.Role]replica.Role{
		placement.Voter: replica.Voter, placement.Learner: replica.Learner, placement.Removed: replica.Removed,
	}
	list := make([]replica.MemberChange, len(changes))
	for i, c := range changes {
		list[i] = replica.MemberChange{Node: c.Node, Role: roles[c.Role]}
	}
	if err := l.n.host.ProbeVoters(ctx, id, list); err != nil {
		return err
	}
	return l.n.host.ChangeMembers(ctx, id, list)
}

// TransferLeader implements reconcile.Groups.
func (l ledGroups) TransferLeader(ctx context.Context, id covey.ShardID, to covey.NodeID) error {
	return l.n.host.TransferLeader(ctx, id, to)
}

// askMembers asks the leader of a shard for its members.
func (n *Member) askMembers(ctx context.Context, leader covey.NodeID, id covey.ShardID) ([]covey.NodeID, error) {
	b, err := n.links.Call(ctx, leader, MethodMembers, wire.AppendUint(nil, uint64(id)))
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

// serveMembers answers askMembers on the leader, once the voters have confirmed
// that it is: who asks may be about to remove what it has.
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
	return nil, covey.Errorf(covey.Unavailable, "node %s does not lead shard %d, or it is changing", n.folder.ID, id)
}

// handOver transfers the leadership of every group that has a follower fit for it,
// and waits a moment until that has happened. Those who lead least get most, as they
// would in the end: a node that was restarted before this one, say.
func (n *Member) handOver(ctx context.Context) {
	const most, again, giveUp = 4 * time.Second, 20 * time.Millisecond, 1200 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	type request struct {
		at time.Time // of the latest
		n  int       // how many
	}
	asked := make(map[covey.ShardID]request)
	leads := make(map[covey.NodeID]int)
	for _, leader := range n.links.Leaders() {
		leads[leader]++
	}
	for {
		left := 0
		for _, g := range (ledGroups{n}).Groups() {
			heirs := slices.DeleteFunc(slices.Clone(g.Voters), func(id covey.NodeID) bool { return id == n.folder.ID || !g.CaughtUp[id] })
			if len(heirs) == 0 {
				continue
			}
			if ample := slices.DeleteFunc(slices.Clone(heirs), func(id covey.NodeID) bool { return n.links.Room(id) != placement.Ample }); len(ample) > 0 {
				heirs = ample
			}
			left++
			a := asked[g.ID]
			if time.Since(a.at) < giveUp { // the heir has as long to take over
				continue
			}
			slices.SortStableFunc(heirs, func(a, b covey.NodeID) int { return cmp.Compare(leads[a], leads[b]) })
			if heir := heirs[a.n%len(heirs)]; n.host.TransferLeader(ctx, g.ID, heir) == nil {
				asked[g.ID] = request{time.Now(), a.n + 1}
				leads[heir]++
			}
		}
		if left == 0 {
			break
		}
		select {
		case <-ctx.Done():
			n.log.Warn("some shards were not handed over", "shards", left)
			return
		case <-n.cfg.Stopped:
			return
		case <-time.After(again):
		}
	}
	if len(asked) > 0 {
		n.log.Info("handed over", "shards", slices.Sorted(maps.Keys(asked)))
	}
}
