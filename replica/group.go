package replica

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// A group is one Raft group on this node.
type group struct {
	id     covey.ShardID
	h      *Host
	log    *seglog.Group
	sm     StateMachine
	tasks  *queue[task]
	logger *slog.Logger

	forward bool // followers forward proposals to the leader

	sinceCheckpoint atomic.Int64  // bytes applied since the last checkpoint
	leaderCommit    atomic.Uint64 // highest commit index reported by a leader; set by the loop
	voter           atomic.Bool   // this node can be elected; set by the loop
	covered         uint64        // the state is complete up to this index; owned by the applier

	fetchDone sync.WaitGroup // waits for the fetch goroutine

	// Owned by the applier: the membership as of the applied index, and the open snapshots.
	applyConf      *raftpb.ConfState
	applyConfIndex uint64
	snapshots      []*offer

	closed bool // the state machine is closed; owned by the applier, then by Run

	// Owned by the loop.
	rn                 *raft.RawNode
	conf               *raftpb.ConfState
	confIndex          uint64 // index of the entry that set conf
	confAt             uint64 // tick at which conf was set
	dirty              bool   // listed in loop.dirty
	dead               bool   // stopped or removed
	leader             covey.NodeID
	isLeader           bool   // this node is the leader
	hadLeader          bool   // a leader has been known since the group was added
	leaderlessSince    uint64 // tick of the last leader change
	activeAt           uint64 // tick at which the group last had work; see noteActivity
	heardAt            uint64 // tick of the last heartbeat or entries from a leader
	paused             bool   // not accepting entries; see declinesEntries
	nextHeartbeatReply uint64 // while paused: earliest tick for answering another heartbeat
	announced          Leadership
	term, vote         uint64 // from the hard state
	committed          uint64
	lastCommitted      position          // the last entry that is committed and on this node's disk; written under mu
	restore            *restore          // nil unless the group is being restored from a backup
	restoredAt         uint64            // index at which the restore finished
	termStart          uint64            // as leader: first index of this term, or 0 if unknown
	hard               *raftpb.HardState // not yet in a batch
	hardMarked         bool              // listed in loop.hard
	proposals          []*proposal       // not yet passed to the core
	proposalBytes      int64             // total size of proposals
	sentToLeader       []*proposal       // forwarded and not yet answered
	forwarded          forwardedProposals
	memberSince        map[covey.NodeID]uint64 // as leader: index at which a node became a member in this term
	incarnation        incarnation
	previousLast       position        // last entry of this replica's previous incarnation
	offers             []*offer        // snapshots that followers may fetch
	opening            bool            // the applier is opening a snapshot
	openAfter          uint64          // earliest tick for opening another
	fetch              *fetch          // the incoming snapshot, or nil
	offered            *raftpb.Message // an offer to handle after the current fetch ends
	fetchAfter         uint64          // earliest tick for another fetch
	fetchesFull        int             // disk-full fetch failures since the last installed snapshot
	fetchWarnAfter     uint64          // earliest tick for another warning about a failed fetch
	staged             *fetch          // passed to the core, which has not decided yet
	installing         *install        // the snapshot that the core accepted
	reads              readRounds
	change             *change                 // the membership change in progress
	heldTasks          int                     // number of tasks waiting for a batch to be written
	unconfirmed        []unconfirmedApply      // committed entries that wait for the partner, in order
	partnerGoal        uint64                  // while alone: the index that the partner must reach by the next beat
	checkpointDue      uint64                  // tick of the next checkpoint
	lastResponse       map[covey.NodeID]uint64 // as leader: tick of each member's last response
	suspicion          suspicion               // nonzero while the leader is suspected
	removal            *removal                // non-nil while the group is being removed

	mu           sync.Mutex // guards the following; held only briefly
	waiting      map[uint64]*proposal
	waitingBytes int64
	hasDeadlines bool    // some waiting proposals have a deadline
	readers      []*read // reads waiting for their index to be applied
	numReads     int
	applied      uint64
	status       Status // Applied, Last and Fault are filled in on request
	restoredUpTo uint64 // copy of restoredAt for Status
	err          error  // why the group stopped or was removed
}

// solo reports whether this node is the only voter.
func (g *group) solo() bool {
	v := g.conf.GetVoters()
	return len(v) == 1 && v[0] == uint64(g.h.cfg.Node) && len(g.conf.GetVotersOutgoing()) == 0
}

// leadsAndIsCurrent reports whether this node is the leader and has committed an entry of its own
// term, which guarantees that its commit index covers all earlier terms.
func (g *group) leadsAndIsCurrent() bool {
	return g.isLeader && g.termStart != 0 && g.committed >= g.termStart
}

// stopReason returns why the group stopped, or nil if it is running.
func (g *group) stopReason() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

// fail stops the group on this node. Waiting callers get an error and later ones are rejected.
// Other groups are not affected.
func (g *group) fail(err error) {
	if !g.halt(err) {
		return
	}
	g.h.metrics.stopped.Inc()
	g.logger.Error("group stopped", "error", err)
	g.h.events.put(failed{g})
}

// halt marks the group as stopped, and reports whether it was still running. Callers whose
// proposals may still be applied get Unknown, because the other replicas can commit them.
func (g *group) halt(reason error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err != nil {
		return false
	}
	g.err = reason
	g.failAllLocked(reason)
	return true
}

// failAllLocked fails all waiting callers. Proposers get an error that does not wrap reason,
// because reason's kind does not describe the outcome of their commands.
func (g *group) failAllLocked(reason error) {
	for _, p := range g.waiting {
		kind := covey.Unavailable
		if p.stepped {
			kind = covey.Unknown
		}
		g.finishLocked(p, nil, covey.Errorf(kind, "shard %d has stopped: %v", g.id, reason))
	}
	for _, r := range g.readers {
		r.done <- covey.Errorf(covey.Unavailable, "shard %d has stopped: %w", g.id, reason)
	}
	g.readers = nil
}

// failed notifies the loop that a group has stopped.
type failed struct{ group *group }

func (f failed) handle(l *loop) { l.retire(f.group) }
func (failed) drop(*loop)       {}

// errStopping is the stop reason of all groups when the host shuts down.
var errStopping = errors.New("the node is stopping")

// abandon fails the callers that are still waiting after the host has stopped.
func (g *group) abandon() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failAllLocked(errStopping)
}
