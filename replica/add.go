package replica

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/storage/seglog"
)

// Add adds a group to this node, before or during Run. On success the Host owns sm and Run closes
// it; after an error the caller still owns it.
//
// voters is the initial membership of a new group and must be the same on every voter. It is used
// only if the log has no records of the group. nil means that the group already exists on other
// nodes: the replica then waits for a snapshot from a leader that counts it as a member. In that
// case sm must be an empty Snapshotter, so the caller first deletes any state left by an
// interrupted removal (seglog.Group.Empty is true, but the state is not new).
//
// Add returns Corrupt if the log ends before the index that sm has applied, or starts after it. The
// node has then lost data that it acknowledged, and must be replaced.
func (h *Host) Add(id covey.ShardID, sm StateMachine, voters []covey.NodeID) error {
	return h.add(id, sm, voters, firstTerm)
}

// Found recreates a group whose replicas are all lost, with this node as its only voter. (The name
// is the verb "to found".) term must be higher than any term of the lost replicas, or a replica
// that reappears could count as newer. The log must have no records of the group. If sm has
// applied an index, the log starts after it.
func (h *Host) Found(id covey.ShardID, sm StateMachine, term uint64) error {
	if !h.cfg.Log.Group(id).Empty() {
		return covey.Errorf(covey.Exists, "recreate shard %d: this node still has its log", id)
	}
	if index := sm.Applied(); index > firstIndex {
		g := &group{id: id, h: h, log: h.cfg.Log.Group(id)}
		hs, _, err := g.log.InitialState()
		if err != nil {
			return err
		}
		term = max(term, hs.GetTerm()+1)
		if err := g.writeFirstMembership(&raftpb.ConfState{Voters: []uint64{uint64(h.cfg.Node)}}, hs, term, index); err != nil {
			return fmt.Errorf("recreate shard %d: %w", id, err)
		}
	}
	return h.add(id, sm, []covey.NodeID{h.cfg.Node}, term)
}

// Create is like Add for a group that is created on several nodes while the cluster runs. All voters
// must be given the same voters and term. If this node has been a member since that term and has left,
// the group exists elsewhere, and the replica waits for a snapshot.
func (h *Host) Create(id covey.ShardID, sm StateMachine, voters []covey.NodeID, term uint64) error {
	hs, _, err := h.cfg.Log.Group(id).InitialState()
	if err != nil {
		return err
	}
	if hs.GetTerm() >= term {
		voters = nil
	}
	return h.add(id, sm, voters, term)
}

// LimitNewGroups replaces Config.MaxInflightBytes and Config.MaxApplyBytes for the groups that are
// added from now on. The Raft core cannot change them in a running group.
func (h *Host) LimitNewGroups(inflight, apply int64) {
	h.adding.Lock()
	defer h.adding.Unlock()
	h.cfg.MaxInflightBytes, h.cfg.MaxApplyBytes = inflight, apply
}

func (h *Host) add(id covey.ShardID, sm StateMachine, voters []covey.NodeID, term uint64) error {
	return h.addWith(id, sm, func(g *group) error { return g.open(voters, term) })
}

func (h *Host) addWith(id covey.ShardID, sm StateMachine, open func(*group) error) error {
	h.adding.Lock()
	defer h.adding.Unlock()
	if _, err := h.group(id); err == nil {
		return covey.Errorf(covey.Exists, "add shard %d: already present", id)
	}
	g := &group{
		id: id, h: h, sm: sm,
		log:          h.cfg.Log.Group(id),
		tasks:        newQueue[task](),
		logger:       h.cfg.Logger.With("shard", uint32(id)),
		waiting:      map[uint64]*proposal{},
		lastResponse: map[covey.NodeID]uint64{},
		memberSince:  map[covey.NodeID]uint64{},
		forward:      slices.Contains(h.cfg.Forward, id),
	}
	if err := open(g); err != nil {
		return fmt.Errorf("add shard %d: %w", id, err)
	}
	if !h.events.put(groupAdded{g}) {
		return covey.Errorf(covey.Unavailable, "add shard %d: stopping", id)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.groups[id] = g
	h.order = append(h.order, g)
	return nil
}

// groupAdded notifies the loop of a new group.
type groupAdded struct{ group *group }

func (j groupAdded) handle(l *loop) {
	g := j.group
	l.groups = append(l.groups, g)
	l.appliers.Go(g.applyLoop)
	g.checkpointDue = l.ticks + l.checkpointTicks()
	g.log.SetSnapshots(nil)
	if _, ok := g.sm.(Snapshotter); ok && l.h.cfg.Transport != nil {
		g.log.SetSnapshots(func() (*raftpb.Snapshot, error) { return l.offerFor(g) })
	}
	l.elect(g)
	l.mark(g)
}

// elect starts an election immediately if this node is the only voter. The Raft core declines while
// a membership change is still unapplied.
func (l *loop) elect(g *group) {
	if g.leader != 0 || !g.solo() || !g.mayCampaign(l.ticks) {
		return
	}
	l.guard(g, func() {
		if g.rn.BasicStatus().RaftState != raft.StateFollower {
			return
		}
		if err := g.rn.Campaign(); err != nil {
			g.logger.Warn("campaign", "error", err)
		}
	})
}

// drop leaves the group to Run, which closes it.
func (j groupAdded) drop(l *loop) { l.groups = append(l.groups, j.group) }

// A new group's log starts after firstIndex, a position that never holds an entry. An empty
// replica, whose log ends at 0, is therefore always behind the start of the leader's log and
// receives a snapshot, which includes the membership.
const firstIndex, firstTerm = 1, 1

// open checks the log against the state machine and creates the Raft core.
func (g *group) open(voters []covey.NodeID, term uint64) error {
	kept := installedRecord(g.sm)
	rec, err := parseRecord(kept)
	if err != nil {
		return err
	}
	if err := g.logInstalledSnapshot(rec); err != nil {
		return err
	}
	if err := g.ensureMembership(voters, term); err != nil {
		return err
	}
	applied := g.sm.Applied()
	if err := Connected(g.log, applied, kept); err != nil {
		return err
	}
	if err := g.force(); err != nil {
		return err
	}
	hs, cs, err := g.log.InitialState()
	if err != nil {
		return err
	}
	last, err := g.lastEntry()
	if err != nil {
		return err
	}
	if g.log.Empty() {
		g.previousLast = last
	} else {
		g.covered = covered(last.index, rec)
	}
	_, g.confIndex = g.log.ConfState()
	g.conf = cs
	g.applied = max(applied, g.covered)
	g.applyConf, g.applyConfIndex = cs, g.confIndex
	g.term, g.vote, g.committed = hs.GetTerm(), hs.GetVote(), max(hs.GetCommit(), g.applied)
	if !g.log.Empty() {
		g.lastCommitted.index = g.committed
		if g.lastCommitted.term, err = g.log.Term(g.committed); err != nil {
			return fmt.Errorf("term of committed entry %d: %w", g.committed, err)
		}
	}
	g.announced = Leadership{Group: g.id, Term: g.term}
	g.publishMembers()
	g.publish()
	start := &logView{Group: g.log, applied: g.applied}
	g.rn, err = newRawNode(g.id, g.h.cfg.raftConfig(start, g.applied, raftLogger{g.logger}))
	return err
}

// ensureMembership writes the initial membership to the log if there is none, unless the replica is
// to receive it from a leader.
func (g *group) ensureMembership(voters []covey.NodeID, term uint64) error {
	last, err := g.log.LastIndex()
	if err != nil {
		return err
	}
	hs, cs, err := g.log.InitialState()
	if err != nil {
		return err
	}
	applied := g.sm.Applied()
	switch {
	case len(cs.GetVoters()) > 0 && last > 0:
		return nil
	case len(cs.GetVoters()) > 0 && applied == 0:
		// The group was created by an older version, whose logs started at 0, and was never used.
		return g.writeFirstMembership(cs, hs, term, firstIndex)
	case !g.log.Empty() || applied != 0:
		return covey.Errorf(covey.Corrupt, "the log ends at %d, with members %v, but %d was applied: records are lost", last, cs.GetVoters(), applied)
	case voters == nil:
		return nil
	case !raft.IsEmptyHardState(hs) && hs.GetTerm() >= term:
		return covey.Errorf(covey.Corrupt, "the log has no membership but reached term %d, so the group is not new", hs.GetTerm())
	}
	ids := make([]uint64, 0, len(voters))
	for _, v := range voters {
		ids = append(ids, uint64(v))
	}
	slices.Sort(ids)
	if len(ids) == 0 || ids[0] == 0 || len(slices.Compact(slices.Clone(ids))) != len(ids) {
		return covey.Errorf(covey.Invalid, "invalid voters %v for a new group", voters)
	}
	return g.writeFirstMembership(&raftpb.ConfState{Voters: ids}, hs, term, firstIndex)
}

// writeFirstMembership writes the initial membership, and makes the log start after index. All
// voters are given the same one, so no log entry is needed to agree on it.
func (g *group) writeFirstMembership(cs *raftpb.ConfState, hs *raftpb.HardState, term, index uint64) error {
	vote := hs.GetVote()
	if term > hs.GetTerm() { // no vote has been cast in the new term
		vote = 0
	}
	var b seglog.Batch
	b.Snapshot(g.id, &raftpb.SnapshotMetadata{Index: &index, Term: new(uint64(firstTerm)), ConfState: cs})
	b.HardState(g.id, &raftpb.HardState{
		Term: new(max(hs.GetTerm(), term)), Vote: new(vote), Commit: &index,
	})
	if err := g.h.cfg.Log.Write(&b, seglog.Synced); err != nil {
		return fmt.Errorf("write first membership: %w", err)
	}
	return nil
}

// newRawNode creates the Raft core. The core panics if it cannot read the log; that becomes an
// error.
func newRawNode(id covey.ShardID, cfg *raft.Config) (rn *raft.RawNode, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = panicError(id, "start", v)
		}
	}()
	return raft.NewRawNode(cfg)
}

// Connected checks that a log and a state machine fit together. It returns Corrupt unless the log
// has every entry that the state machine still needs or that this node acknowledged. applied is the
// state machine's applied index, and installed is the result of Snapshotter.Installed, or nil.
func Connected(log *seglog.Group, applied uint64, installed []byte) error {
	rec, err := parseRecord(installed)
	if err != nil {
		return err
	}
	if missing, err := rec.snapshotUnlogged(log, applied); err != nil || missing {
		return err // Add writes a missing snapshot record
	}
	hs, _, err := log.InitialState()
	if err != nil {
		return err
	}
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	if log.Empty() {
		if applied > 0 {
			return covey.Errorf(covey.Corrupt, "the log has no records of the group, but %d was applied", applied)
		}
		return nil
	}
	applied = max(applied, covered(last, rec))
	switch {
	case last < applied:
		return covey.Errorf(covey.Corrupt, "the log ends at %d, but %d was applied: records are lost", last, applied)
	case first > applied+1:
		return damage.Mark(fmt.Errorf("the log begins at %d, but only %d was applied: the state is older than the log, so its file is missing or outdated", first, applied))
	case hs.GetCommit() > last:
		return covey.Errorf(covey.Corrupt, "the log ends at %d, but %d was committed: records are lost", last, hs.GetCommit())
	}
	term, err := log.Term(last)
	if err != nil {
		return fmt.Errorf("term of entry %d: %w", last, err)
	}
	if term > hs.GetTerm() {
		return covey.Errorf(covey.Corrupt, "the last entry has term %d, but the hard state has term %d: records are lost", term, hs.GetTerm())
	}
	return nil
}

// covered returns the index up to which the state is known to be complete, given the log's last
// index. A snapshot covers its last command and any entries without a command that follow it.
func covered(last uint64, rec *installRecord) uint64 {
	index := min(last, firstIndex)
	if rec != nil {
		index = max(index, min(last, rec.meta.GetIndex()))
	}
	return index
}

// logView adapts the group's log for the Raft core.
type logView struct {
	*seglog.Group
	applied uint64 // the applied index when the core was created
}

// InitialState reports applied entries as committed, even if that commit index never reached the
// disk.
func (v *logView) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hs, cs, err := v.Group.InitialState()
	if err == nil && v.applied > hs.GetCommit() {
		hs = &raftpb.HardState{Term: new(hs.GetTerm()), Vote: new(hs.GetVote()), Commit: new(v.applied)}
	}
	return hs, cs, err
}

// FirstIndex makes a log that started at 0 look like one that starts after firstIndex, by hiding
// its first entry (a leader's empty entry). The log of a replica without a membership always
// appears to start at 0.
func (v *logView) FirstIndex() (uint64, error) {
	first, err := v.Group.FirstIndex()
	switch {
	case err != nil:
		return 0, err
	case v.Group.Empty():
		return 1, nil
	}
	return max(first, firstIndex+1), nil
}

func (v *logView) LastIndex() (uint64, error) {
	if v.Group.Empty() {
		return 0, nil
	}
	return v.Group.LastIndex()
}

func (v *logView) Term(index uint64) (uint64, error) {
	switch {
	case !v.Group.Empty():
		return v.Group.Term(index)
	case index > 0:
		return 0, raft.ErrUnavailable
	}
	return 0, nil
}
