package nodetest

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// The copy's takeover does not count later either, when the real standby is down.
func TestRehearsalIsRemembered(t *testing.T) {
	takesLong(t)
	c, a, b := syncedPair(t)
	c.killAll()
	rehearsal := c.Node()
	copyFolder(t, b.Config.Node.Data, rehearsal.Config.Node.Data)
	if _, err := node.Recover(t.Context(), rehearsal.Config, admin.RecoverRequest{Takeover: true, Start: true}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(startTogether(t, a, b)...); err != nil {
		t.Fatal(err)
	}
	rehearsal.Start()
	awaitAlarm(a, "rehearsal")
	b.Stop()
	a.Stop()
	a.Config.Cluster.Join = []string{rehearsal.PeerAddr()}
	a.Start()
	sendToAll(a, "after")
}

func TestRecoveredMinorityDoesNotStopTheMajority(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	a, b, minority := c.nodes[0], c.nodes[1], c.nodes[2]
	c.killAll()
	if _, err := node.Recover(t.Context(), minority.Config, admin.RecoverRequest{Start: true}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(startTogether(t, a, b)...); err != nil {
		t.Fatal(err)
	}
	sendToAll(a, "before")
	minority.Start()
	for _, n := range c.nodes {
		awaitAlarm(n, "split", "covey cluster rejoin")
	}
	b.Stop()
	b.Start()
	sendToAll(b, "after")
}

// Each node then takes the other for the main node.
func TestNewMainNodeIsRevertedToAStandby(t *testing.T) {
	takesLong(t)
	c, a, b := syncedPair(t)
	revert := snapshotRunning(t, b)
	c.WaitFor("the switch has finished", func() bool {
		s, err := Run(t.Context(), b, ops.ClusterSwitch, admin.SwitchRequest{Main: b.Name()})
		return err == nil && s.Done
	})
	sendToBoth(b, a, "after")
	b.Kill()
	revert()
	b.Start()
	awaitAlarm(a, "rolled back", "covey cluster takeover")
	takeOverOn(t, a) // although b responds
	awaitAllInboxes(a, "before", "after")
}

func TestRolledBackNodeIsTheLastResort(t *testing.T) {
	takesLong(t)
	_, a, b := syncedPair(t)
	revert := snapshotRunning(t, a)
	sendToBoth(a, b, "after")
	a.Stop()
	revert()
	a.StandbyTimeout = waitTimeout
	wantStopReason(t, a.TryStart(t.Context()), "rolled back")
	wantStopReason(t, node.StartRefusal(a.Config.Node.Data), "rolled back")
	req := admin.RecoverRequest{Takeover: true, Start: true, Force: true}
	if _, err := node.Recover(t.Context(), a.Config, req); err == nil {
		t.Fatal("the rolled-back node took over from a running one")
	}
	b.Kill()
	_, err := node.Recover(t.Context(), a.Config, admin.RecoverRequest{Takeover: true})
	wantStopReason(t, err, "--force")
	if _, err := node.Recover(t.Context(), a.Config, req); err != nil {
		t.Fatal(err)
	}
	a.Start()
	awaitAllInboxes(a, "before")
}
