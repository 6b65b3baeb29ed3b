package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

func withOutboundAndConsole(t *testing.T) *Node {
	cfg := config(t.TempDir())
	cfg.Listen.Console = []string{"127.0.0.1:0"}
	cfg.Outbound.Disabled, cfg.Outbound.Resolver = false, []string{dnsstub.Start(t, 0).Addr()}
	return withUsers(t, cfg)
}

// holdAndSubmit puts Alice on hold, and submits her message to an external address.
func holdAndSubmit(t *testing.T, n *Node, local string) {
	t.Helper()
	call(t, n, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	dial(t, n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN AGFsaWNlQGV4YW1wbGUub3JnAHNlY3JldA==", "235",
		"MAIL FROM:<alice@example.org>", "250", "RCPT TO:<"+local+"@far.example>", "250",
		"DATA", "354", "From: alice@example.org\r\nSubject: "+local+"\r\n\r\nhello\r\n.", "250", "QUIT", "221")
}

func TestScheduledMailLeavesNoHoldBehind(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	call(t, n, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	scheduleForBob(t, n, time.Hour)
	removed := call(t, n, ops.UserRemove, admin.Name{Name: aliceAddr})
	if held := call(t, n, ops.SendingHeld, admin.Empty{}); len(held) != 0 || removed.HeldMessages != 0 {
		t.Errorf("removed %+v; on hold: %+v", removed, held)
	}
}

// An account that is handed over keeps its ID, but one user's hold must not decide about the other's mail.
func TestHeldMailOfAnAccountThatWasHandedOver(t *testing.T) {
	t.Parallel()
	n := withOutboundAndConsole(t)
	holdAndSubmit(t, n, "former")
	a, err := n.engine.directory.Lookup(t.Context(), directorytest.Address(t, aliceAddr))
	if err == nil {
		err = n.control.HandOver(t.Context(), a)
	}
	if err != nil {
		t.Fatal(err)
	}
	handedOver := time.Now()
	waitFor(t, "the next second", func() bool { return time.Now().Unix() > handedOver.Unix() }) // the queue's times are in seconds
	holdAndSubmit(t, n, "next")
	if held := call(t, n, ops.SendingHeld, admin.Empty{}); len(held) != 2 {
		t.Errorf("on hold: %+v, want both users", held)
	}
	for _, user := range []struct{ name, to string }{{aliceAddr, "next@far.example"}, {fmt.Sprint("id:", a.ID), "former@far.example"}} {
		if list := leaving(t, n, admin.OutgoingRequest{Account: user.name}); len(list) != 1 || list[0].Recipients[0].Address != user.to {
			t.Errorf("%s has queued %+v", user.name, list)
		}
		if got := call(t, n, ops.SendingRemove, admin.Name{Name: user.name}); got.Messages != 1 {
			t.Errorf("removed %+v for %s, want one message", got, user.name)
		}
	}
	if held := call(t, n, ops.SendingHeld, admin.Empty{}); len(held) != 0 {
		t.Errorf("still on hold: %+v", held)
	}
}
