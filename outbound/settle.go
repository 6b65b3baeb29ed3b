package outbound

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

const (
	// settleInterval is the time between queries about open attempts. The queries also serve as the
	// leader's heartbeat to the sending nodes.
	settleInterval = 5 * time.Second
	// settleBatch is the approximate number of open attempts in one query.
	settleBatch = 1000
	// leaderContactTimeout is how long a node keeps sending without contact from a shard's leader.
	// After that it completes no SMTP transaction for any of the shard's messages.
	leaderContactTimeout = 2 * time.Minute
	// lostAfter is how long the leader waits for an unresponsive node. By then both
	// leaderContactTimeout and the remote server's reply timeout have expired, so the node has
	// either recorded its results or never will.
	lostAfter = 20 * time.Minute
	// removedAfter is used instead of lostAfter for a node that was removed from the cluster and so
	// cannot record any more results.
	removedAfter = leaderContactTimeout + time.Minute
)

// settle closes attempts that were abandoned because their node died or restarted while sending.
// The remote server may or may not have received such a message, so it is sent again.
func (d *dispatcher) settle(t *leaderTerm, shard storage.Reader) error {
	now := d.cfg.Now()
	if now.Sub(t.lastSettle) < settleInterval {
		return nil
	}
	t.lastSettle = now
	t.offered.expire(now)
	for _, node := range d.cfg.Nodes() {
		for after := uint64(0); t.ctx.Err() == nil; {
			open, err := shard.OpenAttempts(node, after, settleBatch)
			if err != nil {
				return err
			}
			if len(open) == 0 {
				break
			}
			after = open[len(open)-1].Number
			if err := d.release(t, node, open, d.lost(t, node, open)); err != nil {
				return err
			}
		}
	}
	return nil
}

// lost returns the open attempts that a node has abandoned. If the node has been unresponsive for
// too long, that is all of them.
func (d *dispatcher) lost(t *leaderTerm, node covey.NodeID, open []storage.OutgoingMessage) []openAttempt {
	list := openAttempts(open)[node]
	now := d.cfg.Now()
	if t.lastContact[node].IsZero() {
		t.lastContact[node] = d.lastPossibleContact(node, open, now)
	}
	timeout := lostAfter
	if d.cfg.Removed(node) {
		timeout = removedAfter
	}
	if until := t.unresponsive[node]; until.After(now) && now.Sub(t.lastContact[node]) < timeout {
		return nil
	}
	resp, err := d.service.call(t.ctx, node, request{Shard: t.shard, Open: list})
	if err == nil {
		t.lastContact[node] = now
		return resp.Lost
	}
	t.markUnresponsive(d.cfg.Now(), now, node)
	if t.ctx.Err() != nil || now.Sub(t.lastContact[node]) < timeout {
		return nil
	}
	return list
}

// lastPossibleContact returns the latest time at which a node could have heard from an earlier
// leader of the shard. For a dead node, that is when it was declared dead or when its last attempt
// began, whichever is later. For any other node it is now.
func (d *dispatcher) lastPossibleContact(node covey.NodeID, open []storage.OutgoingMessage, now time.Time) time.Time {
	last, dead := d.cfg.Dead(node)
	if !dead {
		return now
	}
	for i := range open {
		for _, r := range open[i].Recipients {
			if r.Begun.After(last) {
				last = r.Begun
			}
		}
	}
	if last.After(now) { // clock skew
		return now
	}
	return last
}

// openAttempts returns the open attempts of messages, by the node that claimed them.
func openAttempts(list []storage.OutgoingMessage) map[covey.NodeID][]openAttempt {
	byNode := make(map[covey.NodeID][]openAttempt)
	for i := range list {
		for _, r := range list[i].Recipients {
			if r.State == storage.Trying {
				byNode[r.Node] = append(byNode[r.Node], openAttempt{recipientID{list[i].Number, r.Number}, r.Begun.Unix(), r.Tries})
			}
		}
	}
	return byNode
}

// release closes a node's lost attempts and schedules their recipients for a retry.
func (d *dispatcher) release(t *leaderTerm, node covey.NodeID, open []storage.OutgoingMessage, lost []openAttempt) error {
	now := d.cfg.Now()
	messages := make(map[uint64]*storage.OutgoingMessage)
	for i := range open {
		messages[open[i].Number] = &open[i]
	}
	due := func(a openAttempt) time.Time {
		if m := messages[a.Message]; m != nil && a.Tries > 1 { // back off, in case this message crashes nodes
			return now.Add(d.jitter.backoff(scheduledTries(m, a.Tries-1, time.Unix(a.Begun, 0))))
		}
		return now
	}
	for _, cmd := range unknownOutcomes(node, lost, due) {
		res, err := d.cfg.Propose(t.ctx, t.shard, t.term, *cmd)
		if err != nil {
			return err
		}
		d.service.countUncertain(t.shard, node, res.Outgoing)
	}
	return nil
}

// ReleaseStalled closes the open attempts of the given messages if the node that claimed them does
// not respond, and returns the recipients that are now due. It is for an operator who does not want
// to wait for that node; remote servers may receive these messages twice. This node must have a
// replica of the shard.
func (s *Service) ReleaseStalled(ctx context.Context, id covey.ShardID, list []storage.OutgoingMessage) (released []storage.Selection, err error) {
	now := s.cfg.Now()
	for node, lost := range openAttempts(list) {
		if _, dead := s.cfg.Dead(node); !dead {
			if _, err := s.call(ctx, node, request{Shard: id, Open: lost}); err == nil {
				continue // the node is alive: it is still sending, or settle will release them
			}
		}
		for _, cmd := range unknownOutcomes(node, lost, func(openAttempt) time.Time { return now }) {
			res, err := s.cfg.Shards.ProposeOnce(ctx, id, *cmd)
			if err != nil {
				return released, err
			}
			s.countUncertain(id, node, res.Outgoing)
			released = append(released, res.Outgoing...)
		}
	}
	return released, nil
}

// unknownOutcomes returns the commands that close a node's attempts, keyed by start time.
func unknownOutcomes(node covey.NodeID, lost []openAttempt, due func(openAttempt) time.Time) map[int64]*storage.Outcome {
	byTime := make(map[int64]*storage.Outcome)
	for _, a := range lost {
		cmd := byTime[a.Begun]
		if cmd == nil {
			cmd = &storage.Outcome{Node: node, Time: time.Unix(a.Begun, 0)}
			byTime[a.Begun] = cmd
		}
		cmd.Results = append(cmd.Results, storage.AttemptResult{
			Selection: storage.Selection{Message: a.Message, Recipients: []uint32{a.Recipient}},
			End:       storage.PutOff, Until: due(a),
			Reply: senderStoppedReply,
		})
	}
	return byTime
}

// countUncertain counts and logs recipients who may receive a message twice.
func (s *Service) countUncertain(id covey.ShardID, node covey.NodeID, released []storage.Selection) {
	if n := len(recipientSet(released)); n > 0 {
		s.cfg.Metrics.Uncertain.Add(float64(n))
		s.cfg.Logger.Warn("resending mail: the sending node stopped before it recorded the result",
			"shard", uint32(id), "sender", node.String(), "recipients", n)
	}
}
