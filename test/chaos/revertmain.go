package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A partnerState is the state of the other node when a main node starts from an old copy of its disk.
type partnerState int

const (
	partnerUp   partnerState = iota // the reverted node must serve nothing
	partnerDown                     // it cannot know better, and accepts mail
)

// revertMain reverts the main node, so that its standby has to take over.
func revertMain(partner partnerState) func(*cluster) error {
	return func(c *cluster) error {
		old := c.main()
		if err := c.snapshotMain(partner); err != nil {
			return err
		}
		if err := c.startReverted(old, partner, olderText); err != nil {
			return err
		}
		c.awaitAlarm(c.standby())
		if err := c.promoteStandby(); err != nil {
			return err
		}
		return c.rejoinReverted(old, partner, c.ledger.allowNewValidity)
	}
}

// revertAcrossSwitch reverts the standby to when it was the main node, as undoing an upgrade does.
func revertAcrossSwitch(partner partnerState) func(*cluster) error {
	return func(c *cluster) error {
		old := c.main()
		if err := c.snapshotMain(partner); err != nil {
			return err
		}
		if err := c.switchRoles((*cluster).awaitSettled); err != nil {
			return err
		}
		if err := c.startReverted(old, partner, olderText); err != nil {
			return err
		}
		c.awaitAlarm(c.main())
		return c.rejoinReverted(old, partner, c.ledger.expectNewValidity)
	}
}

// revertAcrossTakeover reverts a node that has rejoined to when it was the main node of the former cluster.
func revertAcrossTakeover(partner partnerState) func(*cluster) error {
	return func(c *cluster) error {
		old := c.main()
		if err := c.snapshotMain(partner); err != nil {
			return err
		}
		if err := c.killInSync(old); err != nil {
			return err
		}
		if err := c.promoteStandby(); err != nil {
			return err
		}
		if err := c.startExcluded(old); err != nil {
			return err
		}
		if err := c.awaitSettled(); err != nil {
			return err
		}
		overwritten := c.id(old)
		if err := c.startReverted(old, partner, excludedText); err != nil {
			return err
		}
		if err := c.changeMembership(ops.NodeRemove, admin.NodeRequest{Node: overwritten}, old); err != nil {
			return err
		}
		return c.rejoinReverted(old, partner, c.ledger.allowNewValidity)
	}
}

// snapshotMain copies the main node's disk, and waits until every shard has mail that the copy lacks.
func (c *cluster) snapshotMain(partner partnerState) error {
	defer c.keepsAccepting()
	if partner == partnerUp {
		return c.snapshot(c.main())
	}
	// The copy would deliver its queues again, and the merge is documented to restore such a message if
	// it has been purged.
	return c.paused(func() error {
		c.recovers("the queues to drain", c.drained)
		return c.snapshot(c.main())
	})
}

// startReverted starts a host from a snapshot in which it is the main node, and returns when it has
// refused to serve with an error that contains text.
func (c *cluster) startReverted(h *host, partner partnerState, text string) error {
	if err := c.killInSync(h); err != nil {
		return err
	}
	end := c.noQuorum(h)
	defer end()
	if err := h.revert(); err != nil {
		return err
	}
	var err error
	if partner == partnerUp {
		err = c.expectExit(h, text, h.start)
	} else {
		err = c.paused(func() error { return c.serveAlone(h, text) }) // the clients would report its old mail
	}
	if err != nil {
		return err
	}
	return c.expectRemembered(h, text)
}

// serveAlone lets a reverted host accept mail while its partner is down, and then starts the partner.
func (c *cluster) serveAlone(h *host, text string) error {
	partner := c.others(h)[0]
	partner.logf("kill, while %s is reverted", h.name)
	partner.kill()
	end := c.noQuorum(c.hosts...)
	defer end()
	if err := h.start(); err != nil {
		return err
	}
	for _, user := range c.load.users {
		err := c.await(context.Background(), memberTimeout, h.name+" to accept mail", func() error { return c.deliverForMerge(h, user) })
		if err != nil {
			return err
		}
	}
	fmt.Printf("  %d acknowledged messages are only on the reverted node\n", len(c.load.users))
	return c.expectExit(h, text, partner.start)
}

// deliverForMerge delivers a message that has to be in the cluster by the end of the round.
func (c *cluster) deliverForMerge(h *host, user string) error {
	conn, err := smtpOpen(h, false)
	if err != nil {
		return err
	}
	defer conn.Close()
	accepted, rejected, err := conn.begin([]string{user})
	if err := errors.Join(err, rejected[user]); err != nil {
		return err
	}
	token, text := c.ledger.compose(c.r)
	x := c.ledger.sending(user, token, text, inbox)
	if err := errors.Join(conn.finish(text, accepted)...); err != nil {
		return err
	}
	c.ledger.mark([]*message{x}, func(x *message) {
		x.added = acked
		x.ackedAt = time.Now()
		x.pending = true
	})
	return nil
}

// rejoinReverted makes a reverted host the standby. If it has served, renewed tells the ledger what to
// expect of UIDVALIDITY, which otherwise must not change.
func (c *cluster) rejoinReverted(h *host, partner partnerState, renewed func()) error {
	c.keepsAccepting() // clients also delete mail that the reverted node still has
	if partner == partnerDown {
		err := c.paused(func() error {
			renewed()
			err := c.merge(h)
			c.recovers("UIDVALIDITY to be renewed", c.renewed)
			return err
		})
		if err != nil {
			return err
		}
		c.sleep(0.3) // repeating the merge must not restore what clients delete now
	}
	if err := c.merge(h); err != nil {
		return err
	}
	return h.start()
}
