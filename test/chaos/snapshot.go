package main

import (
	"context"
	"errors"
	"os"

	"github.com/covey-mail/covey/test/process"
)

// snapshot copies a host's disk while its node is running, stopped or killed. Only the first kind of
// copy has the node's latest start, so that nothing but its logs shows its age.
func (c *cluster) snapshot(h *host) error {
	c.setJoin(h, peerAddrs(c.others(h))) // its original peers may be gone
	copyDisk := c.backUp
	if c.r.IntN(2) == 0 {
		copyDisk = (*host).backUpRunning
	}
	if err := copyDisk(h); err != nil {
		return err
	}
	return c.awaitSettled()
}

// backUpRunning freezes the process during the copy, as a hypervisor does.
func (h *host) backUpRunning() error {
	h.logf("backup, while running")
	if err := os.RemoveAll(h.backupDir()); err != nil {
		return err
	}
	if err := process.FreezeIdle(h.current().cmd.Process); err != nil {
		return err
	}
	return errors.Join(copyDir(h.data, h.backupDir()), h.thaw())
}

// revert replaces the data of a stopped host with its snapshot, which is used up.
func (h *host) revert() error {
	h.logf("disk is reverted")
	if err := os.RemoveAll(h.data); err != nil {
		return err
	}
	if err := copyDir(h.backupDir(), h.data); err != nil {
		return err
	}
	return os.RemoveAll(h.backupDir())
}

func (c *cluster) awaitSettled() error {
	return c.await(context.Background(), memberTimeout, "the cluster to settle", c.settled)
}
