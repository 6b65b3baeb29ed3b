package main

import "context"

// excludeMajority recovers the cluster on one node, and then starts the others with their old data.
func excludeMajority(c *cluster) error {
	c.hosts = c.sample(len(c.hosts))
	survivor, excluded := c.hosts[0], c.hosts[1:]
	err := c.paused(func() error {
		// The survivor then has every acknowledged change, so the recovery excuses nothing.
		c.recovers("the queues to drain", c.drained)
		c.compare(context.Background())
		for _, h := range excluded {
			h.logf("kill, before a recovery")
			h.kill()
		}
		end := c.noQuorum(c.hosts...)
		defer end()
		c.ledger.expectNewValidity()
		_, err := survivor.operate("cluster", "recover", "--yes")
		return err
	})
	if err != nil {
		return err
	}
	c.releaseOutbound(survivor)
	for _, h := range excluded {
		c.setJoin(h, peerAddrs(c.others(h)))
		if err := c.startExcluded(h); err != nil {
			return err
		}
	}
	return c.awaitSettled()
}

// startExcluded starts a host that the first host has excluded. It must refuse to serve until it has rejoined.
func (c *cluster) startExcluded(h *host) error {
	c.keepsAccepting() // clients also delete mail that the excluded node still has
	end := c.noQuorum(h)
	if err := c.expectExit(h, excludedText, h.start); err != nil {
		return err
	}
	end()
	c.awaitAlarm(c.hosts[0])
	if err := c.merge(h); err != nil {
		return err
	}
	return h.start()
}
