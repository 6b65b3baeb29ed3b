package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// aloneLine is what a main node logs before it acknowledges anything that its standby lacks.
const aloneLine = "continuing without the standby"

// conflictLine is how a rejoin ends if both sides have changed an object, which the devices provoke.
const conflictLine = "some events or contacts were not merged"

// destroyMain destroys the main node under load. After the takeover, all of the usual checks apply,
// except that UIDVALIDITY and object IDs change.
func destroyMain(c *cluster) error {
	old := c.main()
	earlier, err := old.logCount(aloneLine)
	if err != nil {
		return err
	}
	synced, err := c.syncPoint()
	if err != nil {
		return err
	}
	c.sleep(0.5)
	old.logf("power cut, before a takeover")
	if err := old.cutPower(); err != nil {
		return err
	}
	if n, err := old.logCount(aloneLine); err != nil {
		return err
	} else if n > earlier { // on an overloaded machine
		fmt.Printf("  %s reported that it continued alone, so its disk is kept for a rejoin\n", old.name)
		c.mayConflict = true
		return c.takeOverAndMerge(synced)
	}
	end := c.noQuorum(c.hosts...)
	c.hosts = c.others(old)
	c.publishHosts()
	c.load.pause()
	c.ledger.expectNewValidity()
	end()
	c.load.resume()
	if err := c.takeOver(c.main()); err != nil {
		return err
	}
	c.keepsAccepting()
	if err := os.Remove(old.image); err != nil {
		return err
	}
	_, err = c.join()
	return err
}

// logCount counts the occurrences of text in the host's log.
func (h *host) logCount(text string) (int, error) {
	b, err := os.ReadFile(h.logName)
	return bytes.Count(b, []byte(text)), err
}

// syncPoint returns the state of the ledger at a moment when the standby was in sync.
func (c *cluster) syncPoint() (checkpoint, error) {
	c.load.pause()
	defer c.load.resume()
	err := c.await(context.Background(), recoverTimeout, "the standby to be in sync", c.inSync)
	c.fleet.checkpoint()
	return c.ledger.checkpoint(), err
}

// takeOver makes a standby the main node, and releases the outbound mail.
func (c *cluster) takeOver(h *host) error {
	if _, err := h.operate("cluster", "takeover", "--yes"); err != nil {
		return err
	}
	c.releaseOutbound(h)
	return nil
}

func (c *cluster) releaseOutbound(h *host) {
	c.recovers("outbound mail to be released", func() error {
		_, err := h.operate("queue", "release", "--all")
		return err
	})
}

// divergeAndRejoin lets the main node accept mail and changes that the standby never receives.
func divergeAndRejoin(c *cluster) error {
	synced, err := c.syncPoint()
	if err != nil {
		return err
	}
	c.sleep(0.2)
	if err := c.isolate(c.standby()); err != nil {
		return err
	}
	end := c.noQuorum(c.standby())
	c.keepsAccepting()
	end()
	c.main().logf("power cut, before a takeover")
	if err := errors.Join(c.main().cutPower(), c.rejoin()); err != nil {
		return err
	}
	return c.takeOverAndMerge(synced)
}

// takeOverAndMerge replaces a main node that has no power, and brings it back as the standby.
func (c *cluster) takeOverAndMerge(synced checkpoint) error {
	old := c.main()
	end := c.noQuorum(c.hosts...)
	c.hosts = c.others(old)
	c.publishHosts()
	c.load.pause()
	end()
	protected, err := c.takeOverDiverged(synced)
	c.load.resume()
	if err != nil {
		return err
	}
	c.keepsAccepting() // clients also delete mail that the old node still has
	if err := old.restorePower(); err != nil {
		return err
	}
	c.recovers("the old main node to refuse to start", func() error {
		if old.running() {
			return errors.New(old.name + " is running")
		}
		return nil
	})
	old.kill()
	for range 2 { // the second run must not restore what clients have deleted since the first
		_, err := old.operate("cluster", "rejoin", "--secret-file", c.secret)
		if err != nil && !strings.Contains(err.Error(), conflictLine) {
			return err
		}
		c.sleep(0.3)
	}
	c.ledger.release(protected)
	c.load.pause()
	c.fleet.merged()
	c.load.resume()
	c.releaseOutbound(c.main())
	c.hosts = append(c.hosts, old)
	c.publishHosts()
	old.crashed.Store(0) // its refusal to start
	return old.start()
}

// takeOverDiverged runs the takeover while the clients are paused, and checks and records what the
// new main node has. It returns the result of ledger.rollBack.
func (c *cluster) takeOverDiverged(synced checkpoint) ([]*message, error) {
	c.load.divergences.Add(1)
	c.ledger.expectNewValidity()
	c.ledger.forgetUIDsSince(synced)
	c.fleet.rollBack()
	if err := c.takeOver(c.main()); err != nil {
		return nil, err
	}
	c.recovers("the queues to drain", c.drained)
	_, sightings, err := c.ledger.readAll(c.load.users, func(int) *host { return c.main() })
	if err != nil {
		return nil, err
	}
	protected, missing := c.ledger.rollBack(synced, sightings)
	fmt.Printf("  %d acknowledged messages are only on the old main node\n", missing)
	return protected, nil
}
