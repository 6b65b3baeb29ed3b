package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/planted"
)

// poisoned is fault F-45. It is always the last fault of a run, because it permanently stops a
// shard. Every node is restarted with a binary that panics on one particular delivery. The affected
// shard must stop, and the status must show it as stopped. The other shards and the nodes must keep
// running, even after a restart.
var poisoned = fault{name: "F-45", what: "a command that panics on every replica"}

// poison runs F-45. The clients are paused when it starts and when it returns.
func (c *cluster) poison(ctx context.Context) error {
	began := time.Now()
	c.ledger.mu.Lock()
	c.ledger.totals.running = poisoned.name
	c.ledger.mu.Unlock()
	for _, h := range c.hosts {
		if err := h.stop(25 * time.Second); err != nil {
			c.ledger.report(brokenSession, "%v", err)
		}
		h.bin = c.poisonBin
		if err := h.start(); err != nil {
			return err
		}
	}
	if err := c.await(ctx, recoverTimeout, "the cluster to recover", c.settled); err != nil {
		c.ledger.report(unrecovered, "%v", err)
		return nil
	}
	victim := c.load.users[0]
	if err := c.deliverPoison(victim); err == nil {
		c.ledger.report(falseReply, "the delivery that panics was acknowledged")
	}
	shard := c.ledger.shards[victim]
	c.load.resume()
	err := c.await(ctx, recoverTimeout, "only the poisoned shard to stop", func() error { return c.onlyStopped(shard, began) })
	if err == nil {
		h := c.random()
		h.kill()
		restarted := time.Now()
		if err = h.start(); err == nil {
			err = c.await(ctx, recoverTimeout, "the other shards to resume after a restart", func() error { return c.onlyStopped(shard, restarted) })
		}
	}
	c.load.pause()
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	for _, h := range c.hosts {
		if n := h.crashed.Load(); n > 0 {
			c.ledger.report(crashed, "%s exited unexpectedly %d times: %s", h.name, n, h.logTail())
		}
	}
	c.ledger.totals.fault(poisoned.name).Times++
	fmt.Printf("round %d, %s %s, %.1f s: shard %d has stopped, the others are running\n",
		c.ledger.totals.Rounds, poisoned.name, poisoned.what, time.Since(began).Seconds(), shard)
	c.printViolations()
	return nil
}

// deliverPoison delivers the message that causes the panic.
func (c *cluster) deliverPoison(user string) error {
	s, err := smtpOpen(c.hosts[0], false)
	if err != nil {
		return err
	}
	defer s.Close()
	accepted, rejected, err := s.begin([]string{user})
	if err != nil || len(accepted) == 0 {
		return errors.Join(err, rejected[user])
	}
	return s.finish("Subject: "+planted.PoisonWord+"\r\n\r\nCheers.\r\n", accepted)[0]
}

// onlyStopped returns an error unless every host reports that the given shard, and no other, has
// stopped, and all other shards have accepted mail since the given time.
func (c *cluster) onlyStopped(shard int, since time.Time) error {
	for _, h := range c.hosts {
		s, err := call(h, ops.NodeStatus, admin.Empty{})
		if err != nil {
			return fmt.Errorf("%s: %w", h.name, err)
		}
		i := slices.IndexFunc(s.Shards, func(g admin.Shard) bool { return g.ID == covey.ShardID(shard) })
		if i < 0 || s.Shards[i].Stopped == "" {
			return fmt.Errorf("%s does not report that shard %d has stopped", h.name, shard)
		}
		for _, g := range s.Shards {
			if g.Stopped != "" && g.ID != covey.ShardID(shard) {
				return fmt.Errorf("%s reports that shard %d has stopped: %s", h.name, g.ID, g.Stopped)
			}
		}
	}
	return c.ledger.deliveredSince(since, shard)
}
