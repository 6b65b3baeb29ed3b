package nodetest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

// A sender dies and stays away. Its queue moves to other nodes by itself, and the messages that it
// was transmitting follow when the operator retries them.
func TestRetryOverridesADeadSender(t *testing.T) {
	if !*long {
		t.Skip("with -long")
	}
	const messages, workers = 60, 6 // five connections, and one more for the message that was accepted
	e := withServers(t, 3)
	victim, to := e.victim()
	srv := e.servers[to[0]]
	var inFlight atomic.Int32
	srv.Script(func(line string) mxstub.Step {
		if line != "DATA" {
			return mxstub.Step{}
		}
		inFlight.Add(1)
		return mxstub.Step{Then: mxstub.Silence}
	})
	for i := range messages {
		e.submit(e.Nodes()[i%3], Users()[i%len(Users())], to[0], fmt.Sprint("queued ", i))
	}
	e.WaitFor("all workers are stalled", func() bool { return inFlight.Load() >= workers })
	srv.Script(nil)
	victim.Kill()
	arrived := func() (n int) {
		for _, m := range srv.Mails() {
			n += strings.Count(string(m.Data), "Subject: queued ")
		}
		return n
	}
	e.WaitFor("the unclaimed messages arrive", func() bool { return arrived() >= messages-workers })
	survivor := e.Nodes()[0]
	if survivor == victim {
		survivor = e.Nodes()[1]
	}
	overridden := 0
	e.WaitFor("the claimed messages arrive", func() bool {
		for _, sh := range survivor.Status().Shards {
			page, _ := Run(t.Context(), survivor, ops.OutgoingMail, admin.OutgoingRequest{Shard: sh.ID, Change: admin.RetryOutgoing})
			for _, m := range page.Messages {
				if m.Recipients[0].State == "sending" {
					overridden++
				}
			}
		}
		return arrived() >= messages
	})
	if n := arrived(); n != messages || overridden < int(inFlight.Load()) {
		t.Errorf("%d messages arrived, want %d; %d claims were overridden, want %d", n, messages, overridden, inFlight.Load())
	}
}
