package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// joinBeforeDeathIsNoticed kills or freezes a node and adds a new one before gossip reports the
// failure. Then the new node is killed too. The nodes that never stopped must keep every shard
// available, and it must be possible to remove both dead members.
func joinBeforeDeathIsNoticed(c *cluster) error {
	victim := c.random()
	healthy, victimID := c.others(victim), c.id(victim)
	added, err := c.newMember(peerAddrs(healthy)) // before the kill, because creating its disk takes time
	if err != nil {
		return err
	}
	if c.r.IntN(3) == 0 {
		victim.logf("freeze, just before %s joins", added.name)
		if err := victim.freeze(); err != nil {
			return err
		}
	} else {
		victim.logf("kill, just before %s joins", added.name)
		victim.kill()
	}
	<-time.After(time.Duration(c.r.IntN(2000)) * time.Millisecond)
	if err := added.start(); err != nil {
		return err
	}
	var addedID string
	err = c.await(context.Background(), memberTimeout, "the new node to be ready", func() error {
		if addedID = c.id(added); addedID == "" {
			return errors.New(added.name + " does not report its id")
		}
		return (&cluster{hosts: []*host{added}}).allReady()
	})
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	c.sleep(2) // give replicas time to move to the new node
	added.logf("kill, while %s is still dead", victim.name)
	added.kill()
	victim.kill()
	killed := time.Now()
	err = c.await(context.Background(), recoverTimeout, "the remaining nodes to accept mail", func() error { return c.ledger.deliveredSince(killed) })
	if err != nil {
		// Without a quorum, no node can be removed. Restart both nodes, so that the run continues.
		c.ledger.report(unrecovered, "%v", err)
		c.hosts = append(c.hosts, added)
		c.publishHosts()
		return startAll([]*host{victim, added})
	}

	if err := errors.Join(c.retire(victim), added.umount()); err != nil {
		return err
	}
	if _, err := c.join(); err != nil {
		return err
	}
	dead := []string{victimID, addedID}
	if c.r.IntN(2) == 0 {
		slices.Reverse(dead)
	}
	for _, id := range dead {
		if err := c.changeMembership(ops.NodeRemove, admin.NodeRequest{Node: id}, victim); err != nil {
			c.ledger.report(unrecovered, "node %s: %v", id, err)
		}
	}
	return nil
}
