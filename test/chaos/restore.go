package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

const acceptOlderDisks = "COVEY_CLUSTER_ACCEPT_OLDER_DISKS=true"

// restoreFromBackups follows the documented restore procedure. All nodes are killed. Two restart
// from backups of different ages, and the others from their current disks. The current disks hold
// every acknowledged change, so any loss is a violation.
func restoreFromBackups(c *cluster) error {
	old := c.sample(2)
	defer func() {
		for _, h := range old {
			_ = os.RemoveAll(h.backupDir()) // a leftover only wastes disk space
		}
	}()
	for _, h := range old {
		if err := c.backUp(h); err != nil {
			return err
		}
		if !c.recovers("the cluster to recover after a backup", c.settled) {
			return nil
		}
		c.sleep(0.3)
	}
	// Kill one of the nodes that will be restored. Every later commit must then be stored on a node
	// that keeps its current disk.
	down := c.id(old[0])
	old[0].logf("kill, before a restore")
	old[0].kill()
	if !c.recovers("commits without "+old[0].name, c.commitsWithout(down)) {
		return old[0].start()
	}
	for _, h := range c.hosts {
		h.logf("kill, for a restore")
		h.kill()
	}
	end := c.noQuorum(c.hosts...)
	for _, h := range old {
		h.logf("disk is replaced by its backup")
		if err := errors.Join(os.RemoveAll(h.data), copyDir(h.backupDir(), h.data)); err != nil {
			return err
		}
	}
	order := c.sample(len(c.hosts))
	if c.r.IntN(2) == 0 { // the worst order: the old copies are a majority at first
		order = slices.Concat(old, slices.DeleteFunc(order, func(h *host) bool { return slices.Contains(old, h) }))
	}
	if err := c.startRestored(order, end); err != nil {
		return err
	}
	restored := c.recovers("the restore to finish", c.restored)
	for _, h := range c.hosts {
		h.env = slices.DeleteFunc(h.env, func(s string) bool { return s == acceptOlderDisks })
	}
	if !restored {
		return nil
	}
	return rollingRestart(c)
}

// recovers waits for a condition and reports a violation on timeout.
func (c *cluster) recovers(what string, try func() error) bool {
	err := c.await(context.Background(), recoverTimeout, what, try)
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	return err == nil
}

func (h *host) backupDir() string { return h.mnt + ".backup" }

// backUp copies a host's data directory after a clean stop or, like a disk snapshot, after a kill.
func (c *cluster) backUp(h *host) error {
	h.logf("backup")
	if c.r.IntN(2) == 0 {
		h.kill()
	} else if err := h.stop(25 * time.Second); err != nil {
		c.ledger.report(brokenSession, "%v", err)
	}
	return errors.Join(os.RemoveAll(h.backupDir()), copyDir(h.data, h.backupDir()), h.start())
}

// copyDir copies a directory and syncs the copy, because a later round may cut the power.
func copyDir(from, to string) error {
	if err := sh("cp -a " + from + " " + to); err != nil {
		return err
	}
	return sh("sync -f " + to)
}

// commitsWithout returns a check that passes once every shard has advanced its commit index twice
// without the given node. The directory and shards without users are idle, so they only need a
// different leader.
func (c *cluster) commitsWithout(node string) func() error {
	commit, advances := make(map[covey.ShardID]uint64), make(map[covey.ShardID]int)
	return func() error {
		s, err := c.status()
		for _, g := range s.Shards {
			heard := slices.ContainsFunc(g.Replicas, func(r admin.Replica) bool { return r.Node == node && !r.Silent })
			if g.Leader == "" || g.Leader == node || g.Unverified || heard {
				err = fmt.Errorf("shard %d has no leader, or still counts on node %s", g.ID, node)
				continue
			}
			if last, seen := commit[g.ID]; seen && g.Commit > last {
				advances[g.ID]++
			}
			commit[g.ID] = max(commit[g.ID], g.Commit)
			if c.ledger.hasUsers(int(g.ID)) && advances[g.ID] < 2 {
				err = fmt.Errorf("shard %d has committed nothing yet", g.ID)
			}
		}
		return err
	}
}

// startRestored starts the hosts in order, and sometimes restarts one in the middle of the restore.
// It calls beforeLast before starting the last host; until then no change may be acknowledged.
func (c *cluster) startRestored(order []*host, beforeLast func()) error {
	for i, h := range order {
		if i == len(order)-1 {
			c.recovers("the status to name the missing node", func() error { return waitsForOne(order[0]) })
			beforeLast()
		}
		h.env = append(h.env, acceptOlderDisks)
		if err := h.start(); err != nil {
			return err
		}
		<-time.After(time.Duration(c.r.IntN(3000)) * time.Millisecond)
		if c.r.IntN(3) == 0 {
			restart := order[c.r.IntN(i+1)]
			restart.logf("kill, during a restore")
			restart.kill()
			if err := restart.start(); err != nil {
				return err
			}
		}
	}
	return nil
}

func waitsForOne(h *host) error {
	s, err := call(h, ops.NodeStatus, admin.Empty{})
	for _, g := range s.Shards {
		if g.Leader != "" || len(g.Waiting) != 1 {
			return fmt.Errorf("shard %d has leader %q and waits for %v", g.ID, g.Leader, g.Waiting)
		}
	}
	return err
}

// restored returns an error unless it is safe to restart the nodes without accept_older_disks.
func (c *cluster) restored() error {
	if err := c.settled(); err != nil {
		return err
	}
	for _, h := range c.hosts { // ask every node, because one node's status omits peers that are slow to respond
		s, err := call(h, ops.NodeStatus, admin.Empty{})
		if err != nil {
			return err
		}
		for _, g := range s.Shards {
			if len(g.Restoring) > 0 {
				return fmt.Errorf("shard %d is still being restored on %v", g.ID, g.Restoring)
			}
		}
	}
	return nil
}
