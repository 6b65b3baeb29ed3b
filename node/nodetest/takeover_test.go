package nodetest

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// withRemoteDomain returns options with which nodes send mail for d0.example to the returned server.
func withRemoteDomain(t *testing.T) (Options, *mxstub.Server) {
	dns, mx := dnsstub.Start(t, time.Minute), mxstub.New(t, mxstub.Config{Name: "mx.d0.example"})
	at := mx.Listen("127.0.0.1:0")
	dns.Set("d0.example", "MX", "10 mx.d0.example.")
	dns.Set("mx.d0.example", "A", at.Addr().String())
	return Options{Configure: func(cfg *node.Config) {
		cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}}
	}}, mx
}

// submitToAll sends one message to a remote address and to every user, so that it passes between shards.
func submitToAll(n *Node, subject string) error {
	d, err := n.Dial("submission")
	if err != nil {
		return err
	}
	defer d.Close()
	user := Users()[0]
	lines := []string{"EHLO client.example.net", "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+user+"\x00secret")), "MAIL FROM:<" + user + ">"}
	for _, to := range append(Users(), "bob@d0.example") {
		lines = append(lines, "RCPT TO:<"+to+">")
	}
	_, err = d.Ask(append(lines, "DATA", "From: "+user+"\r\nSubject: "+subject+"\r\n\r\nbody\r\n.")...)
	return err
}

// loggedInSync reports whether the main node's last word about its standby is that it is in sync.
func loggedInSync(main *Node) bool {
	log := main.log.String()
	return strings.LastIndex(log, "standby is in sync") > strings.LastIndex(log, "continuing without the standby")
}

// awaitStoredInSync waits until a standby has recorded on its disk that it is in sync.
func awaitStoredInSync(standby *Node) {
	standby.cluster.WaitFor("the standby knows that it is in sync", func() bool {
		b, _ := os.ReadFile(filepath.Join(standby.Config.Node.Data, "contact.json"))
		return strings.Contains(string(b), "in_sync")
	})
}

// takeOverOn runs a takeover on a running node, and restarts it and the other survivors as covey serve does.
func takeOverOn(t *testing.T, n *Node, others ...*Node) admin.RecoverPlan {
	t.Helper()
	plan := MustRun(t, n, ops.ClusterRecover, admin.RecoverRequest{Takeover: true, Start: true})
	survivors := append(others, n)
	for _, n := range survivors {
		if err := awaitFailure(n); !errors.Is(err, node.ErrRestart) {
			t.Fatalf("node %d stopped with %v", n.number, err)
		}
	}
	if err := errors.Join(startTogether(t, survivors...)...); err != nil {
		t.Fatal(err)
	}
	return plan
}

func wantNoTakeover(t *testing.T, n *Node, text string) {
	t.Helper()
	_, err := Run(t.Context(), n, ops.ClusterRecover, admin.RecoverRequest{Takeover: true, Force: true})
	if !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), text) {
		t.Errorf("takeover on node %d: %v, want a refusal with %q", n.number, err, text)
	}
}

func TestTakeoverKeepsAcknowledgedMail(t *testing.T) {
	beside(t)
	opts, mx := withRemoteDomain(t)
	c := Started(t, 2, opts)
	main, standby := c.nodes[0], c.nodes[1]
	paired(c, main, standby)
	wantNoTakeover(t, standby, "responds")
	wantNoTakeover(t, main, "this is the main node")
	MustRun(t, main, ops.QueueHold, admin.HoldRequest{Hold: true}) // keeps the outbound mail queued

	ctx, stop := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	var count atomic.Int32
	acked := make([][]string, 4) // with the standby in sync, which a stall of the machine can interrupt
	for i := range acked {
		senders.Go(func() {
			for j := 0; ctxtime.Sleep(ctx, 5*time.Millisecond); j++ {
				if subject := fmt.Sprint(i, "-", j); submitToAll(c.nodes[i%2], subject) == nil && loggedInSync(main) {
					acked[i] = append(acked[i], subject)
					count.Add(1)
				}
			}
		})
	}
	defer senders.Wait()
	defer stop()
	c.WaitFor("mail flows with the standby in sync", func() bool { return count.Load() >= 30 })
	// The main node outlives its network, so it has time to acknowledge mail that the standby lacks.
	c.Unplug(main)
	c.WaitFor("the main node notices", func() bool { return !loggedInSync(main) })
	stop()
	main.Kill()
	main.Wipe()
	takeOverOn(t, standby)
	senders.Wait()

	MustRun(t, standby, ops.QueueHold, admin.HoldRequest{})
	for _, user := range Users() {
		c.WaitFor(user+" has every acknowledged message", func() bool {
			list, _, _ := standby.Inbox(user)
			have := make(map[string]int)
			for _, m := range list {
				have[m.Subject]++
			}
			return !slices.ContainsFunc(slices.Concat(acked...), func(subject string) bool { return have[subject] != 1 })
		})
	}
	for _, subject := range slices.Concat(acked...) {
		c.WaitFor("message "+subject+" is sent", func() bool { return mx.Copies("bob@d0.example", "Subject: "+subject+"\r\n") == 1 })
	}

	c.Heal()
	next := c.Node()
	next.Start()
	paired(c, standby, next)
}

// A standby remembers its last contact across a crash, and takes over while it is stopped. The old
// main node then refuses to start.
func TestTakeoverOnStoppedStandby(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 2, Options{Shards: 2})
		main, standby := c.nodes[0], c.nodes[1]
		sendToAll(main, "before")
		paired(c, main, standby)
		awaitStoredInSync(standby)
		standby.Kill()
		killed := time.Now()
		main.Kill()

		plan, err := node.Recover(t.Context(), standby.Config, admin.RecoverRequest{Takeover: true})
		if err != nil || plan.Started {
			t.Fatalf("plan: %+v, %v", plan, err)
		}
		// On a busy machine, the standby may have fallen behind again.
		if p := plan.Takeover; p.LastHeard.IsZero() || p.LastHeard.After(killed) || p.InSync == !p.OutOfSyncSince.IsZero() {
			t.Errorf("last contact: %+v", p)
		}
		if _, err := node.Recover(t.Context(), standby.Config, admin.RecoverRequest{Takeover: true, Survivors: plan.Survivors}); err != nil {
			t.Fatal(err)
		}
		standby.Start()
		for _, user := range Users() {
			c.WaitFor(user+" has the message", func() bool { return times(t, standby, user, "before") == 1 })
		}

		main.StandbyTimeout = waitTimeout
		for _, when := range []string{"with the standby running", "with the standby stopped"} {
			if err := main.TryStart(t.Context()); err == nil || !strings.Contains(err.Error(), "covey cluster rejoin") {
				t.Errorf("start of the old main node %s: %v", when, err)
			}
			standby.Kill()
		}
	})
}

func TestCutOffMainNodeStopsAfterTakeover(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby := c.nodes[0], c.nodes[1]
	paired(c, main, standby)
	c.Unplug(main)
	takeOverOn(t, standby)
	sendToAll(main, "alone")
	c.Heal()
	if err := awaitFailure(main); err == nil || !strings.Contains(err.Error(), "covey cluster rejoin") {
		t.Errorf("the old main node stopped with %v", err)
	}
}

func TestMainNodeHoldsOutboundMailWithoutStandby(t *testing.T) {
	takesLong(t)
	opts, mx := withRemoteDomain(t)
	c := Started(t, 2, opts)
	main, standby := c.nodes[0], c.nodes[1]
	paired(c, main, standby)
	restartAlone := func() {
		standby.Kill()
		main.Kill()
		main.Start()
		c.WaitFor("the status shows a hold", func() bool { return main.Status().OutboundHold != nil })
	}
	sent := func(subject string) func() bool {
		return func() bool { return mx.Copies("bob@d0.example", "Subject: "+subject+"\r\n") > 0 }
	}

	restartAlone()
	c.WaitFor("a message is accepted", func() bool { return submitToAll(main, "first") == nil })
	if h := main.Status().OutboundHold; h == nil || !strings.Contains(h.Reason, "standby") || sent("first")() {
		t.Fatalf("hold %+v, message sent: %v", h, sent("first")())
	}
	standby.Start()
	c.WaitFor("the standby's answer releases the mail", sent("first"))

	restartAlone()
	c.WaitFor("a message is accepted", func() bool { return submitToAll(main, "second") == nil })
	MustRun(t, main, ops.QueueHold, admin.HoldRequest{})
	c.WaitFor("the operator releases the mail", sent("second"))

	MustRun(t, main, ops.QueueHold, admin.HoldRequest{Hold: true, Reason: "spam"})
	restartAlone()
	standby.Start()
	paired(c, main, standby)
	if h := main.Status().OutboundHold; h == nil || h.Reason != "spam" {
		t.Errorf("the operator's hold became %+v", h)
	}
}

// A permanent standby keeps its role when the pair's standby takes over, even if it has the more recent
// copy, and takes over itself when that node is lost too.
func TestTakeoverWithPermanentStandby(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby, distant := c.nodes[0], c.nodes[1], c.Node()
	distant.Config.Node.Standby = true
	distant.Start()
	paired(c, main, standby)
	standby.Kill()
	sendToAll(main, "first")
	paired(c, main, distant)
	main.Kill()
	standby.Start()

	takeOverOn(t, standby, distant)
	paired(c, standby, distant)
	sendToAll(standby, "second")
	paired(c, standby, distant)
	wantNoTakeover(t, distant, "responds")
	standby.Kill()

	if plan := takeOverOn(t, distant); !plan.Takeover.Permanent {
		t.Errorf("plan: %+v", plan.Takeover)
	}
	for _, user := range Users() {
		c.WaitFor(user+" has both messages", func() bool {
			return times(t, distant, user, "first") == 1 && times(t, distant, user, "second") == 1
		})
	}
	distant.Stop()
	distant.Start() // its configuration still says standby = true
	next := c.Node()
	next.Start()
	paired(c, distant, next)
}
