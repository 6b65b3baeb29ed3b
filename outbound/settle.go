package outbound

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

const (
	// settleEvery is how often open attempts are asked about. It also tells their senders
	// that the shard's leader is there.
	settleEvery = 5 * time.Second
	// settleMost is how many of them are asked about together, or few more.
	settleMost = 1000
	// trustTime is how long a sender goes on without a word from a shard's leader: after
	// that no message of the shard comes to its last dot.
	trustTime = 2 * time.Minute
	// lostAfter is how long the word of a node that does not answer is waited for. By then
	// trustTime is over, and so is the time that another server has for its reply: what the
	// node had to write down it has written down, or never will.
	lostAfter = 20 * time.Minute
	// removedAfter is the same for a node that was removed from the cluster: it can write
	// down nothing any more.
	removedAfter = trustTime + time.Minute
)

// settle ends the attempts that nobody works on any more: of nodes that died, or were
// started anew, while they sent. Whether the other server has the message is not known
// then; it is sent again.
func (d *dispatcher) settle(t *tenure, from storage.Reader) error {
	now := d.cfg.Now()
	if now.Sub(t.settled) < settleEvery {
		return nil
	}
	t.settled = now
	t.offered.expire(now)
	for _, node := range d.cfg.Nodes() {
		for after := uint64(0); t.ctx.Err() == nil; {
			open, err := from.OpenAttempts(node, after, settleMost)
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

// lost returns those of a node's open attempts that it does not work on.
func (d *dispatcher) lost(t *tenure, node covey.NodeID, open []storage.OutgoingMessage) []attempted {
	list := openAttempts(open)[node]
	now := d.cfg.Now()
	if t.heard[node].IsZero() {
		t.heard[node] = d.lastHeard(node, open, now)
	}
	patience := lostAfter
	if d.cfg.Removed(node) {
		patience = removedAfter
	}
	if until := t.silent[node]; until.After(now) && now.Sub(t.heard[node]) < patience {
		return nil
	}
	a, err := d.to.ask(t.ctx, node, request{Shard: t.shard, Open: list})
	if err == nil {
		t.heard[node] = now
		return a.Lost
	}
	t.noAnswer(d.cfg.Now(), now, node)
	if t.ctx.Err() != nil || now.Sub(t.heard[node]) < patience {
		return nil
	}
	return list
}

// lastHeard returns when a node can last have heard from a leader of the shard, for a leader
// that has not asked it yet: not after all took it for dead, but for what it was given later.
func (d *dispatcher) lastHeard(node covey.NodeID, open []storage.OutgoingMessage, now time.Time) time.Time {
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
	if last.After(now) { // by another clock
		return now
	}
	return last
}

// openAttempts returns the open attempts of messages, by the node that claimed them.
func openAttempts(list []storage.OutgoingMessage) map[covey.NodeID][]attempted {
	byNode := make(map[covey.NodeID][]attempted)
	for i := range list {
		for _, r := range list[i].Recipients {
			if r.State == storage.Trying {
				byNode[r.Node] = append(byNode[r.Node], attempted{place{list[i].Number, r.Number}, r.Begun.Unix(), r.Tries})
			}
		}
	}
	return byNode
}

// release ends those of a node's open attempts whose outcome is unknown.
func (d *dispatcher) release(t *tenure, node covey.NodeID, open []storage.OutgoingMessage, lost []attempted) error {
	now := d.cfg.Now()
	messages := make(map[uint64]*storage.OutgoingMessage)
	for i := range open {
		messages[open[i].Number] = &open[i]
	}
	due := func(one attempted) time.Time {
		if m := messages[one.Message]; m != nil && one.Tries > 1 { // the message may be what crashes nodes
			return now.Add(pause(scheduledTries(m, one.Tries-1, time.Unix(one.Begun, 0))))
		}
		return now
	}
	for _, cmd := range unknownOutcomes(node, lost, due) {
		res, err := d.cfg.Propose(t.ctx, t.shard, t.term, *cmd)
		if err != nil {
			return err
		}
		d.to.countUncertain(t.shard, node, res.Outgoing)
	}
	return nil
}

// ReleaseStalled ends the open attempts among messages of a shard if the node that claimed them
// does not respond, and returns the recipients that are now due. It is for an operator who will
// not wait for that node: remote servers may receive these messages twice. This node must have
// a replica of the shard.
func (s *Service) ReleaseStalled(ctx context.Context, id covey.ShardID, list []storage.OutgoingMessage) (released []storage.Selection, err error) {
	now := s.cfg.Now()
	for node, lost := range openAttempts(list) {
		if _, dead := s.cfg.Dead(node); !dead {
			if _, err := s.ask(ctx, node, request{Shard: id, Open: lost}); err == nil {
				continue // it is transmitting, or settle will release them in a moment
			}
		}
		for _, cmd := range unknownOutcomes(node, lost, func(attempted) time.Time { return now }) {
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

// unknownOutcomes returns the commands that end a node's attempts, by the attempts' start times.
func unknownOutcomes(node covey.NodeID, lost []attempted, due func(attempted) time.Time) map[int64]*storage.Outcome {
	byTime := make(map[int64]*storage.Outcome)
	for _, one := range lost {
		cmd := byTime[one.Begun]
		if cmd == nil {
			cmd = &storage.Outcome{Node: node, Time: time.Unix(one.Begun, 0)}
			byTime[one.Begun] = cmd
		}
		cmd.Results = append(cmd.Results, storage.AttemptResult{
			Selection: storage.Selection{Message: one.Message, Recipients: []uint32{one.Recipient}},
			End:       storage.PutOff, Until: due(one),
			Reply: "the node that sent it stopped: whether the other server has the message is not known",
		})
	}
	return byTime
}

// countUncertain counts and logs recipients who may receive a message twice.
func (s *Service) countUncertain(id covey.ShardID, node covey.NodeID, released []storage.Selection) {
	if n := len(places(released)); n > 0 {
		s.cfg.Metrics.Uncertain.Add(float64(n))
		s.cfg.Logger.Warn("mail is sent again: the node that sent it stopped before it could say what became of it",
			"shard", uint32(id), "sender", node.String(), "recipients", n)
	}
}
