package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// revertVoter reverts one node of three, which the other two must outlive.
func revertVoter(c *cluster) error {
	h := c.random()
	if err := c.snapshot(h); err != nil {
		return err
	}
	old := c.id(h)
	c.keepsAccepting()
	h.kill()
	// Raft cannot keep an entry that only one other node has, if this one forgets it and then votes.
	c.recovers("commits without "+h.name, c.commitsWithout(old))
	rejoined, err := c.revertFollower(h)
	if err != nil || !rejoined {
		return err
	}
	c.recovers("the rejoined node to be ready", c.allReady)
	return c.changeMembership(ops.NodeReplace, admin.NodeRequest{Node: old, By: c.id(h)}, h)
}

func revertStandby(c *cluster) error {
	h := c.standby()
	if err := c.snapshot(h); err != nil {
		return err
	}
	c.keepsAccepting()
	h.kill()
	_, err := c.revertFollower(h)
	return err
}

// revertFollower reverts and starts a stopped host that is no majority by itself. It must catch up, or
// refuse to serve until it has rejoined. UIDVALIDITY must not change either way.
func (c *cluster) revertFollower(h *host) (rejoined bool, err error) {
	if err := h.revert(); err != nil {
		return false, err
	}
	if err := h.start(); err != nil {
		return false, err
	}
	c.keepsAccepting()
	refused := false
	c.recovers(h.name+" to catch up or to refuse", func() error {
		s, _ := call(h, ops.NodeHealth, admin.Empty{}) // settled reports the error
		refused = strings.Contains(s.Reason, olderText)
		if refused {
			return nil
		}
		return errors.Join(c.settled(), c.noAlarm(), c.replicasRespond(h))
	})
	if !refused {
		fmt.Printf("  %s was not refused\n", h.name)
		return false, nil
	}
	c.awaitAlarm(c.others(h)[0])
	h.kill()
	if err := c.merge(h); err != nil {
		return false, err
	}
	return true, h.start()
}

// replicasRespond returns an error unless every replica has reached its leader's position.
func (c *cluster) replicasRespond(through *host) error {
	list, err := callWithin(compareTimeout, through, ops.Compare, admin.Empty{})
	for _, s := range list {
		if slices.ContainsFunc(s.Replicas, func(r admin.ComparedReplica) bool { return r.Error != "" }) {
			return fmt.Errorf("shard %d: %+v", s.Shard, s.Replicas)
		}
	}
	return err
}
