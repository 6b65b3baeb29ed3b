package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// pairNodes is the value of -nodes that selects a main node with a standby.
const pairNodes = 2

// pairFaults lists the faults for a pair. In a pair, cluster.hosts has the main node first.
var pairFaults = []fault{
	{name: "P-01", what: "kill of the standby", do: killStandby},
	{name: "P-02", what: "frozen standby", do: freezeStandby},
	{name: "P-03", what: "power cut of the standby", do: cutStandby},
	{name: "P-04", what: "full disk on the standby", do: func(c *cluster) error { return c.fillDisks(c.standby()) }},
	{name: "P-05", what: "isolated standby", do: isolateStandby},
	{name: "P-06", what: "kill of the main node", do: killMain},
	{name: "P-07", what: "power cut of the main node", do: cutMain},
	{name: "P-08", what: "switch", do: func(c *cluster) error { return c.switchRoles(noFault) }},
	{name: "P-09", what: "kill of either node during a switch", do: func(c *cluster) error { return c.switchRoles(killDuringSwitch) }},
	{name: "P-10", what: "main node destroyed, takeover, new standby", do: destroyMain},
	{name: "P-11", what: "main node continues alone, takeover, rejoin", do: divergeAndRejoin, conflict: true},
	{name: "P-12", what: "compaction and erasure during a failure", do: compactDuring(anyPairFailure)},
	{name: "P-23", what: "bit rot in a database of the standby", do: bitRot((*cluster).standby, noFault)},
}

func (c *cluster) main() *host    { return c.hosts[0] }
func (c *cluster) standby() *host { return c.hosts[1] }

// inSync returns an error unless the main node reports that it is the main node and that its standby
// is in sync.
func (c *cluster) inSync() error {
	s, err := call(c.main(), ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(s.Peers, func(p admin.Peer) bool { return p.Main && p.Node == s.Node }) {
		return fmt.Errorf("%s is not the main node", c.main().name)
	}
	return standbyIsCurrent(s)
}

// standbyIsCurrent returns an error unless the status has a standby with all mail.
func standbyIsCurrent(s admin.Status) error {
	for _, p := range s.Peers {
		if p.Standby == nil {
			continue
		}
		if !p.Standby.Current() {
			return errors.New("the standby is " + p.Standby.Summary(time.Now()))
		}
		return nil
	}
	return errors.New("there is no standby")
}

// keepsAccepting checks that every shard accepts mail while a fault lasts, and lets it last a little longer.
func (c *cluster) keepsAccepting() {
	since := time.Now()
	c.recovers("every shard to accept mail", func() error { return c.ledger.deliveredSince(since) })
	c.sleep(0.5)
}

func killStandby(c *cluster) error {
	c.standby().logf("kill")
	c.standby().kill()
	c.keepsAccepting()
	return c.standby().start()
}

func freezeStandby(c *cluster) error {
	c.standby().logf("freeze")
	if err := c.standby().freeze(); err != nil {
		return err
	}
	c.keepsAccepting()
	c.standby().logf("thaw")
	return c.standby().thaw()
}

func cutStandby(c *cluster) error {
	c.standby().logf("power cut")
	if err := c.standby().cutPower(); err != nil {
		return err
	}
	c.keepsAccepting()
	return c.standby().restorePower()
}

func isolateStandby(c *cluster) error {
	if err := c.isolate(c.standby()); err != nil {
		return err
	}
	end := c.noQuorum(c.standby())
	c.keepsAccepting()
	end()
	return c.rejoin()
}

func killMain(c *cluster) error {
	c.main().logf("kill")
	c.main().kill()
	c.withoutMain()
	return c.main().start()
}

func cutMain(c *cluster) error {
	c.main().logf("power cut")
	if err := c.main().cutPower(); err != nil {
		return err
	}
	c.withoutMain()
	return c.main().restorePower()
}

// withoutMain waits for a while, in which the standby must not acknowledge anything.
func (c *cluster) withoutMain() {
	end := c.noQuorum(c.hosts...)
	c.sleep(1)
	end()
}

// switchRoles starts a switch and injects a fault. The switch must then finish without another command.
func (c *cluster) switchRoles(during func(*cluster) error) error {
	target := c.id(c.standby())
	c.standby().logf("switch to this node")
	started := c.recovers("the switch to start", func() error {
		_, err := c.random().operate("cluster", "switch", "--no-wait", "--main", target)
		return err
	})
	if !started {
		return nil
	}
	c.hosts = []*host{c.standby(), c.main()}
	return during(c)
}

func killDuringSwitch(c *cluster) error {
	<-time.After(time.Duration(c.r.IntN(1<<c.r.IntN(12))) * time.Millisecond) // mostly early, because a switch is short
	return c.crash(c.random())
}

// operate runs a subcommand with a timeout, and copies its output to the host's log.
func (h *host) operate(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
	defer cancel()
	out, err := h.covey(ctx, "", args...)
	h.logf("covey %v: %q", args, out)
	return out, err
}
