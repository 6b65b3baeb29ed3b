package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

const (
	tripShards     = 2
	manualFinalize = "COVEY_CLUSTER_FINALIZE=manual"
	stopTimeout    = time.Minute

	// watchPeriod is how long the test watches for something that must not happen. Nodes try to raise
	// the level once per second.
	watchPeriod = 3 * time.Second
)

// A trip is the -round-trip scenario: an operator tries the new version, goes back to the old one,
// upgrades again and finalizes. If both versions have the same level, the way back must stay open instead.
type trip struct {
	c              *cluster
	oldBin, newBin string
	manual         *host // on three nodes, the only one that has manualFinalize
	ids            map[*host]string

	oldLevel   uint32            // the highest that the old version supports
	level      uint32            // the cluster level that all nodes must report
	oldFormats map[*host]formats // as the old version first wrote them

	domains int      // created by addDomain
	witness []string // the state of the witness account after its last change
	backup  backup   // the latest
}

// run runs each step as a round, so the usual checks of mail, events and replicas follow it.
func (t *trip) run(ctx context.Context, round func(fault) error) error {
	if err := t.prepare(); err != nil {
		return err
	}
	three := t.c.nodes > pairNodes
	sameLevel := t.sameLevel()
	steps := []struct {
		what            string
		do              func() error
		skip            bool
		clean, conflict bool // see fault
	}{
		{what: "use of the old version", do: inOrder(t.use, t.awaitEarlyPacking)},
		{what: "upgrade", do: t.upgrade, clean: three},
		{what: "stop of the only manual node", do: t.stopManual, skip: !three || sameLevel},
		{what: "use of the new version", do: inOrder(t.use, t.awaitEarlyPacking, t.compareContents)},
		{what: "downgrade", do: t.downgrade, clean: three},
		{what: "restore and use with the old version", do: inOrder(t.restore, t.use)},
		{what: "second upgrade", do: t.upgradeAgain, clean: three},
		{what: "finalization", do: t.finalizeAndCrash, skip: three || sameLevel},
		{what: "finalization while a node is down", do: t.finalizeWithoutOne, skip: !three || sameLevel, conflict: true},
		{what: "old version on finalized data", do: inOrder(t.awaitPacking, t.awaitChecksums, t.oldVersionExits, t.use), skip: sameLevel},
		{what: "each version after a crash of the other", do: t.alternateAfterCrashes, skip: !sameLevel},
	}
	var rounds []fault
	for i, s := range steps {
		if s.skip {
			continue
		}
		do := inOrder(s.do, t.checkLevel, t.checkKept)
		rounds = append(rounds, fault{name: fmt.Sprint("R-", i+1), what: s.what, clean: s.clean, conflict: s.conflict, do: func(*cluster) error { return do() }})
	}
	return runSteps(ctx, rounds, round)
}

// inOrder returns a function that runs steps until one fails.
func inOrder(steps ...func() error) func() error {
	return func() error {
		for _, step := range steps {
			if err := step(); err != nil {
				return err
			}
		}
		return nil
	}
}

func (t *trip) prepare() error {
	t.ids = make(map[*host]string)
	t.oldFormats = make(map[*host]formats)
	t.manual = t.c.hosts[0]
	for _, h := range t.c.hosts {
		s, err := t.status(h)
		if err != nil {
			return err
		}
		t.ids[h] = s.Node
		t.level = s.Peers[0].Level
		// The variable stays set while the old version runs, as it does in a systemd drop-in.
		if h == t.manual || t.c.nodes == pairNodes {
			h.env = append(h.env, manualFinalize)
		}
	}
	t.oldLevel = t.level
	if t.oldLevel > feature.Newest {
		return fmt.Errorf("the old version supports level %d, so it is newer than this one", t.oldLevel)
	}
	return inOrder(t.createWitness, t.scheduleBackups)()
}

// sameLevel reports whether the upgrade has nothing to finalize.
func (t *trip) sameLevel() bool { return t.oldLevel == feature.Newest }

// upgrade ends with the manual node, so the level must not rise between the moments at which the
// cluster learns its version and its setting.
func (t *trip) upgrade() error {
	queued := &backlog{t: t}
	roll := func() error { return t.roll(t.newBin, t.manualLast(), inOrder(t.checkMixed, queued.drainPart)) }
	return inOrder(queued.fill, roll, queued.drainRest)()
}

// upgradeAgain begins with the manual node, unless the cluster is a pair.
func (t *trip) upgradeAgain() error {
	if err := t.roll(t.newBin, t.c.hosts, t.checkLevel); err != nil {
		return err
	}
	if t.sameLevel() {
		return nil
	}
	return t.levelHolds()
}

func (t *trip) downgrade() error {
	finalize := t.finalizeFails
	if t.sameLevel() {
		finalize = t.finalize
	}
	if err := t.roll(t.oldBin, t.manualLast(), inOrder(finalize, t.checkMixed)); err != nil {
		return err
	}
	return t.checkTwoFactor(t.c.main())
}

func (t *trip) manualLast() []*host { return append(t.c.others(t.manual), t.manual) }

// roll installs a binary on one node at a time, and calls mixed whenever both versions are running. A
// pair ignores the order and follows its guide: the standby, a switch, and the new standby.
func (t *trip) roll(bin string, order []*host, mixed func() error) error {
	c := t.c
	if c.nodes == pairNodes {
		install := func() error { return t.install(c.standby(), bin) }
		switchRoles := func() error { return c.switchRoles((*cluster).awaitSettled) }
		return inOrder(install, mixed, switchRoles, mixed, install)()
	}
	for i, h := range order {
		if i > 0 {
			if err := mixed(); err != nil {
				return err
			}
		}
		if err := t.install(h, bin); err != nil {
			return err
		}
	}
	return nil
}

// install replaces a node's binary before the finalization, and checks that no format has changed.
func (t *trip) install(h *host, bin string) error {
	if err := t.stop(h); err != nil {
		return err
	}
	if h.bin == t.newBin { // an offline check opens the databases, and must not migrate them either
		if _, err := h.operate("check"); err != nil {
			return err
		}
	}
	if err := t.checkLayout(h); err != nil {
		return err
	}
	found, err := readFormats(h.data)
	if err != nil {
		return err
	}
	if t.oldFormats[h] == nil {
		t.oldFormats[h] = found
	}
	if !maps.Equal(found, t.oldFormats[h]) {
		return fmt.Errorf("the formats on %s changed from %v to %v before the finalization", h.name, t.oldFormats[h], found)
	}
	return t.start(h, bin)
}

// stop stops a node as the manual says. Any other nodes must keep accepting mail for every shard.
func (t *trip) stop(h *host) error {
	if t.c.nodes == 1 {
		return h.stop(stopTimeout)
	}
	if _, err := h.operate("node", "ok-to-stop", "--wait", "1m", t.ids[h]); err != nil {
		return err
	}
	if err := h.stop(stopTimeout); err != nil {
		return err
	}
	since := time.Now()
	return t.await("every shard to accept mail without "+h.name, func() error { return t.c.ledger.deliveredSince(since) })
}

func (t *trip) start(h *host, bin string) error {
	h.logf("starting %s", bin)
	h.bin = bin
	if err := inOrder(h.start, t.c.awaitSettled, t.awaitVersions)(); err != nil {
		return fmt.Errorf("%w\nthe log of %s ends with: %s", err, h.name, h.logTail())
	}
	return nil
}

func (t *trip) startAll() error {
	if err := startAll(t.c.hosts); err != nil {
		return err
	}
	return t.c.awaitSettled()
}

// awaitVersions waits until the nodes that run the new version know the level of each node.
func (t *trip) awaitVersions() error {
	return t.await("the nodes' versions to be recorded", func() error {
		upgraded := t.running(t.newBin)
		for _, h := range upgraded {
			s, err := call(h, ops.NodeStatus, admin.Empty{})
			if err != nil {
				return err
			}
			for _, p := range s.Peers {
				isNew := slices.ContainsFunc(upgraded, func(u *host) bool { return t.ids[u] == p.Node })
				wantNewest := isNew || t.sameLevel()
				if wantNewest != (p.Level == feature.Newest) {
					return fmt.Errorf("%s reports level %d for node %s", h.name, p.Level, p.Node)
				}
			}
		}
		return nil
	})
}

// running returns the hosts on which a binary is running.
func (t *trip) running(bin string) []*host {
	return slices.DeleteFunc(slices.Clone(t.c.hosts), func(h *host) bool { return h.bin != bin || !h.running() })
}

// stopManual checks that the manual node holds the level while it is down, and after it has returned as
// a follower.
func (t *trip) stopManual() error {
	stop := func() error { return t.stop(t.manual) }
	start := func() error { return t.start(t.manual, t.newBin) }
	return inOrder(stop, t.levelHolds, start, t.levelHolds)()
}

// levelHolds gives the directory's leader time to raise the level, and checks that it has not.
func (t *trip) levelHolds() error {
	<-time.After(watchPeriod)
	return t.checkLevel()
}

func (t *trip) checkLevel() error {
	for _, h := range t.c.hosts {
		if !h.running() {
			continue
		}
		s, err := t.status(h)
		if err != nil {
			return err
		}
		if s.ClusterLevel != t.level {
			return fmt.Errorf("%s is at cluster level %d, want %d", h.name, s.ClusterLevel, t.level)
		}
	}
	return nil
}

// checkMixed checks a cluster in which both versions are running.
func (t *trip) checkMixed() error {
	return inOrder(t.compareContents, t.checkKept)()
}

// compareContents also compares the replicas of the two versions, if the old one computes digests.
func (t *trip) compareContents() error {
	var old []string
	if !feature.ContentDigests.On(t.oldLevel) {
		for _, h := range t.running(t.oldBin) {
			old = append(old, t.ids[h])
		}
	}
	return compareContents(t.running(t.newBin)[0], t.c.nodes, old)
}

func (t *trip) status(h *host) (s admin.Status, err error) {
	err = t.await("the status of "+h.name, func() error {
		s, err = call(h, ops.NodeStatus, admin.Empty{})
		return err
	})
	return s, err
}

func (t *trip) await(what string, try func() error) error {
	return t.c.await(context.Background(), recoverTimeout, what, try)
}
