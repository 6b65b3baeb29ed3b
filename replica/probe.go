package replica

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// errProbing tells ProbeVoters to check again in a moment.
var errProbing = errors.New("waiting for the voters to respond")

// ProbeVoters returns Unavailable if the changes would remove the vote of a responding node while a
// remaining voter is silent. ChangeMembers allows that as long as a majority is left, but the group
// would be one failure closer to losing its quorum.
//
// Only responses after the call count, because a node that died a moment ago has also responded
// recently. The call therefore takes about one heartbeat if a voter is to leave, and an election
// timeout if a remaining voter is silent. It also returns Unavailable if this node is not the
// leader.
func (h *Host) ProbeVoters(ctx context.Context, id covey.ShardID, changes []MemberChange) error {
	g, err := h.group(id)
	if err != nil {
		return err
	}
	cc, err := confChange(changes, 0)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	var from uint64 // first tick whose responses count; owned by the loop
	check := func(l *loop) {
		if from == 0 {
			from = l.ticks + 1
		}
		done <- g.probeVoters(cc, from, l.ticks)
	}
	for h.events.put(call{g, done, check}) {
		select {
		case err := <-done:
			if !errors.Is(err, errProbing) {
				return err
			}
		case <-ctx.Done():
		}
		select {
		case <-time.After(h.cfg.Tick / 4):
		case <-ctx.Done():
		}
		if err := ctx.Err(); err != nil {
			return covey.Errorf(covey.Unavailable, "probe voters of shard %d: %w", id, err)
		}
	}
	return g.reject(rejectedStopping, "stopping")
}

// probeVoters checks a membership change against the responses received since the given tick.
func (g *group) probeVoters(cc *raftpb.ConfChangeV2, from, now uint64) error {
	if g.dead || !g.isLeader {
		return covey.Errorf(covey.Unavailable, "shard %d: this node is not the leader", g.id)
	}
	responded := func(id uint64) bool { return id == uint64(g.h.cfg.Node) || g.lastResponse[covey.NodeID(id)] >= from }
	after := g.votersAfter(cc)
	var silent, leaving covey.NodeID
	for id := range after {
		if !responded(id) {
			silent = covey.NodeID(id)
		}
	}
	for _, id := range g.conf.GetVoters() {
		if !after[id] && (leaving == 0 || responded(id)) {
			leaving = covey.NodeID(id)
		}
	}
	switch {
	case silent == 0 || leaving == 0:
		return nil
	case now < from+uint64(g.h.cfg.ElectionTicks):
		return errProbing
	case responded(uint64(leaving)):
		return covey.Errorf(covey.Unavailable, "shard %d: node %s keeps its vote while node %s does not respond", g.id, leaving, silent)
	}
	return nil
}
