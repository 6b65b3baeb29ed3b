package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/covey-mail/covey"
)

// Raft assumes that a node remembers its votes and the entries it acknowledged. Nodes restored
// from backups do not, so an ordinary majority could elect a replica that lacks committed
// entries. A restoring group therefore compares the copies of all its members first, and only
// the newest can win. See DESIGN.md, "Restoring from backups".

// A Report describes one node's copy of a group.
type Report struct {
	Node covey.NodeID
	Term uint64 // the replica's current term

	// The last entry that the replica can pass on. For a non-voter, which can only send a snapshot,
	// that is its last committed entry.
	LastTerm, LastIndex uint64

	Voters []covey.NodeID
	Leads  bool
}

func (r Report) last() position { return position{r.LastIndex, r.LastTerm} }

// Older reports whether r's copy is older than other's. It compares LastTerm, then LastIndex.
func (r Report) Older(other Report) bool { return r.last().behind(other.last()) }

// A Survey describes the other copies of a restoring group.
type Survey struct {
	Reports []Report       // from the other nodes that have a copy
	Waiting []covey.NodeID // nodes whose reports are missing; no election until this is empty
}

// A restore is the state of a group that has not caught up with a leader since it was opened from a
// backup. It is owned by the loop.
type restore struct {
	survey     *Survey // nil until the first one arrives
	quietUntil uint64  // tick before which this replica does not campaign
	raised     bool    // its term was raised above those of all copies
}

// leaderGrace is how many election timeouts a restoring replica refrains from campaigning after it
// has seen a leader. If the group kept running without this replica, the mail that the group
// accepted meanwhile must not be replaced by a backup that happens to have a higher term.
const leaderGrace = 10

// BeginRestore declares that the groups added so far may come from backups of different ages.
// Each of them takes part in elections only as its surveys allow (see SetSurvey), until it has
// caught up with a leader. It is called before Run.
func (h *Host) BeginRestore() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, g := range h.order {
		g.beginRestore(0)
	}
}

func (g *group) beginRestore(now uint64) {
	g.restore = &restore{quietUntil: now + uint64(g.h.cfg.ElectionTicks)}
	g.publish()
}

// Report describes this node's copy of a group. It returns NotFound if the group is not on this
// node, and Unavailable if it has stopped.
func (h *Host) Report(id covey.ShardID) (Report, error) {
	g, err := h.group(id)
	if err != nil {
		return Report{}, err
	}
	return g.report()
}

func (g *group) report() (Report, error) {
	s := g.snapshotStatus()
	if s.Fault != nil {
		return Report{}, covey.Errorf(covey.Unavailable, "shard %d has stopped: %v", g.id, s.Fault)
	}
	self := g.h.cfg.Node
	r := Report{Node: self, Term: s.Term, Voters: s.Voters, Leads: s.Leader == self}
	if len(s.Voters) == 0 { // a blank replica has nothing to pass on
		return r, nil
	}
	r.LastIndex = s.Last
	if !g.voter.Load() {
		r.LastIndex = min(s.Last, max(s.Committed, s.Applied))
	}
	var err error
	r.LastTerm, err = g.log.Term(r.LastIndex)
	return r, err
}

// SetSurvey replaces what a restoring group knows about the other copies, and takes ownership of s.
// A replica without state starts restoring with its first survey, so that it can vote for the
// newest copy. Groups that are not restoring ignore the survey. SetSurvey does not block.
func (h *Host) SetSurvey(id covey.ShardID, s Survey) {
	if g, err := h.group(id); err == nil {
		h.events.put(surveyed{g, s})
	}
}

type surveyed struct {
	group  *group
	survey Survey
}

func (surveyed) drop(*loop) {}

func (e surveyed) handle(l *loop) {
	g := e.group
	if g.restore == nil && g.blank() && g.leader == 0 {
		g.beginRestore(l.ticks)
	}
	if g.restore == nil || g.dead {
		return
	}
	g.restore.survey = &e.survey
	if slices.ContainsFunc(e.survey.Reports, func(r Report) bool { return r.Leads }) {
		l.sawLeader(g)
	}
	g.publish()
}

func (l *loop) sawLeader(g *group) {
	g.restore.quietUntil = l.ticks + leaderGrace*uint64(l.h.cfg.ElectionTicks)
}

// isNewest reports whether all nodes have reported, and none of their copies is newer than the
// given log position.
func (r *restore) isNewest(last position) bool {
	return r.survey != nil && len(r.survey.Waiting) == 0 &&
		!slices.ContainsFunc(r.survey.Reports, func(other Report) bool { return last.behind(other.last()) })
}

// highestTerm returns the highest term of any replica of a surveyed group.
func (g *group) highestTerm() uint64 {
	term := g.term
	for _, r := range g.restore.survey.Reports {
		term = max(term, r.Term)
	}
	return term
}

// mayWin returns this replica's report, and whether it may become the source of the group's state.
func (g *group) mayWin(now uint64) (Report, bool) {
	own, err := g.report()
	return own, err == nil && !g.blank() && now >= g.restore.quietUntil && g.restore.isNewest(own.last())
}

// mayCampaign reports whether this replica may start an election.
func (g *group) mayCampaign(now uint64) bool {
	if g.h.held.Load() && g.solo() {
		return false
	}
	if g.restore == nil {
		return true
	}
	_, wins := g.mayWin(now)
	return wins && g.restore.raised
}

// tickRestore lets the newest copy take over a group that has no leader.
func (l *loop) tickRestore(g *group) {
	// A sole voter takes the learner that sent it a snapshot for the leader, and has no election
	// clock that would make it forget.
	if g.restore == nil || g.isLeader || g.leader != 0 && !g.solo() {
		return
	}
	own, wins := g.mayWin(l.ticks)
	switch {
	case !wins:
	case !g.restore.raised:
		// A node that the operator gave up on, or a backup of an abandoned history, may have used
		// the next terms for other entries, and Raft identifies entries by term and index alone.
		// The Unix time is a term that none of them has reached.
		g.restore.raised = true
		g.logger.Info("restore: this node has the newest copy", "last_term", own.LastTerm, "last_index", own.LastIndex)
		l.raiseTerm(g, max(g.highestTerm()+1, uint64(max(time.Now().Unix(), 0))))
	case g.voter.Load():
		l.elect(g)
	case l.ticks%uint64(l.h.cfg.ElectionTicks) == 0:
		l.offerToVoters(g, own)
	}
}

// raiseTerm makes the replica a leaderless follower in a higher term. The core has no call for
// that, but any message with a higher term has this effect, and followers ignore MsgHeartbeatResp.
func (l *loop) raiseTerm(g *group, term uint64) {
	l.step(g, &raftpb.Message{
		Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(raft.LocalAppendThread)), To: new(uint64(l.h.cfg.Node)), Term: &term,
	})
}

// recipients returns the voters that need a snapshot from this replica. There are none unless this
// replica has the newest copy but is not a voter.
func (g *group) recipients(now uint64) map[covey.NodeID]tracker.Progress {
	nodes := map[covey.NodeID]tracker.Progress{}
	if g.restore == nil || g.voter.Load() {
		return nodes
	}
	if own, wins := g.mayWin(now); wins {
		for _, r := range g.restore.survey.Reports {
			if g.isVoter(r.Node) && r.Older(own) {
				nodes[r.Node] = tracker.Progress{}
			}
		}
	}
	return nodes
}

// offerToVoters offers the voters a snapshot, as a leader would. One of them is elected afterwards.
func (l *loop) offerToVoters(g *group, own Report) {
	to := g.recipients(l.ticks)
	if len(to) == 0 || g.snapshotStatus().Applied < own.LastIndex {
		return
	}
	// The first call to offerFor only makes the applier open the snapshot. tickOffers keeps it open
	// until a later call returns it.
	snap, err := l.offerFor(g)
	if err != nil {
		return
	}
	for node := range to {
		m := &raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), From: new(uint64(l.h.cfg.Node)), To: new(uint64(node)), Term: new(g.highestTerm()), Snapshot: snap,
		}
		l.noteOffered(g, m)
		l.post(g, m)
	}
}

// intercepted handles a peer's message that the core must not see, because this replica was
// restored or its history differs from the sender's. It reports whether m was such a message.
func (l *loop) intercepted(g *group, m *raftpb.Message) bool {
	return !g.dead && (g.restore != nil && l.interceptRestoring(g, m) || l.interceptFork(g, m))
}

func (l *loop) interceptRestoring(g *group, m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote:
		// A blank replica votes too: the newest copy may need the votes of nodes whose backups were
		// taken before they joined the group.
		if last := (position{m.GetIndex(), m.GetLogTerm()}); g.restore.isNewest(last) && !last.behind(g.previousLast) {
			l.step(g, m)
		}
		return true
	case raftpb.MsgTimeoutNow:
		return true
	case raftpb.MsgApp:
		l.sawLeader(g)
	case raftpb.MsgHeartbeat:
		l.sawLeader(g)
		last, err := (&logView{Group: g.log}).LastIndex()
		if err == nil && m.GetTerm() >= g.term && m.GetCommit() > last {
			// The leader relies on entries that this node acknowledged after its backup, and would
			// never resend them. In a new term the leader probes all followers again.
			l.raiseTerm(g, m.GetTerm()+1)
			return true
		}
	}
	return false
}

// finishRestore ends the restore once this replica has everything that the leader has committed,
// including an entry of that leader's term. From then on, Raft's usual rules protect the history.
func (g *group) finishRestore() {
	if g.restore == nil || g.leader == 0 || g.lastCommitted.term != g.term || g.lastCommitted.index < g.leaderCommit.Load() {
		return
	}
	g.restore, g.restoredAt = nil, g.lastCommitted.index
	g.logger.Info("restore: caught up with the leader", "leader", g.leader.String(), "term", g.term)
	g.publish()
}
