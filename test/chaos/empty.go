package main

import "errors"

// emptyMain starts the main node with an empty disk. It must wait, and join after the takeover. If it
// founded a cluster, the clients would report that it rejects their mail.
func emptyMain(c *cluster) error {
	old := c.main()
	if err := c.killInSync(old); err != nil {
		return err
	}
	c.setJoin(old, peerAddrs(c.hosts))
	if err := old.startEmpty(); err != nil {
		return err
	}
	c.withoutMain()
	return c.promoteStandby()
}

// emptyMainWithoutJoin lets the main node found an unrelated cluster. The standby must report that, and
// take over although its partner's address responds.
func emptyMainWithoutJoin(c *cluster) error {
	old := c.main()
	if err := c.killInSync(old); err != nil {
		return err
	}
	c.load.pause()
	c.load.hosts.Store(&[]*host{c.standby()}) // the new cluster has no accounts
	c.load.resume()
	defer c.publishHosts()
	old.args = []string{"--secret-file", c.secret}
	if err := old.startEmpty(); err != nil {
		return err
	}
	c.awaitAlarm(c.standby())
	if err := c.promoteStandby(); err != nil {
		return err
	}
	c.keepsAccepting()
	old.kill()
	c.setJoin(old, peerAddrs(c.hosts))
	return old.startEmpty()
}

// startEmpty starts a stopped host with a new disk.
func (h *host) startEmpty() error {
	h.logf("wiped")
	if err := errors.Join(h.umount(), h.format()); err != nil {
		return err
	}
	return h.start()
}
