package main

import (
	"context"
	"fmt"
)

// paused runs fn while no client has an operation in flight.
func (c *cluster) paused(fn func() error) error {
	c.load.pause()
	defer c.load.resume()
	return fn()
}

// killInSync kills a node of a pair at a moment when the other has every acknowledged change, so that
// losing its disk excuses nothing.
func (c *cluster) killInSync(h *host) error {
	return c.paused(func() error {
		err := c.await(context.Background(), recoverTimeout, "the standby to be in sync", c.inSync)
		h.logf("kill, with the standby in sync")
		h.kill()
		return err
	})
}

// promoteStandby takes over on a standby that has every acknowledged change. The old main node's host
// is listed as the standby from then on.
func (c *cluster) promoteStandby() error {
	return c.paused(func() error {
		c.hosts = []*host{c.standby(), c.main()}
		c.ledger.expectNewValidity()
		return c.takeOver(c.main())
	})
}

// merge runs covey cluster rejoin on a stopped host, and releases the outbound mail that it brings.
func (c *cluster) merge(h *host) error {
	if _, err := h.operate("cluster", "rejoin", "--secret-file", c.secret); err != nil {
		return err
	}
	c.releaseOutbound(c.others(h)[0])
	return nil
}

// renewed returns an error while a shard has yet to renew its UIDVALIDITY values.
func (c *cluster) renewed() error {
	s, err := c.status()
	if len(s.Renewing) > 0 {
		return fmt.Errorf("shards %v have not renewed it", s.Renewing)
	}
	return err
}
