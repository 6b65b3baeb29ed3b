package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// leaving returns the mail to other servers in all shards that a request means, or what it
// changes.
func leaving(t *testing.T, n *Node, r admin.OutgoingRequest) (all []admin.Outgoing) {
	t.Helper()
	for r.Shard = 1; int(r.Shard) <= n.cfg.Cluster.Shards; r.Shard++ {
		page := call(t, n, ops.OutgoingMail, r)
		if page.Next != 0 {
			t.Fatalf("more than a page: %+v", page)
		}
		all = append(all, page.Messages...)
	}
	return all
}

// recipientsOf returns the recipients of messages, each with its state and tries.
func recipientsOf(list []admin.Outgoing) (names []string) {
	for _, m := range list {
		for _, r := range m.Recipients {
			names = append(names, fmt.Sprintf("%s %s %d", r.Address, r.State, r.Tries))
		}
	}
	return names
}

// What another server puts off can be looked at, held, sent at once and given up on any
// node, whichever leads the shard.
func TestOperatorsChangeMailThatLeaves(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	var takes atomic.Bool
	server.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT") && !takes.Load() {
			return mxstub.Step{Reply: "451 4.7.1 Greylisted"}
		}
		return mxstub.Step{}
	})
	a, b, _ := twoNodes(t, func(c *Config) { c.Outbound = cfg.Outbound }) // a shard that moves later ends sessions
	addUsers(t, a)
	waitFor(t, "both nodes send", func() bool { return a.outboundEnabled() && b.outboundEnabled() })
	submit(t, a, "one", "later@outside.example", "drop@outside.example")
	submit(t, a, "two", "bounce@outside.example")

	tried := []string{"later@outside.example waiting 1", "drop@outside.example waiting 1", "bounce@outside.example waiting 1"}
	for _, n := range []*Node{a, b} {
		var list []admin.Outgoing
		waitFor(t, "all was tried", func() bool {
			list = leaving(t, n, admin.OutgoingRequest{From: "alice@example.org"})
			return cmp.Equal(recipientsOf(list), tried)
		})
		if r := list[0].Recipients[0]; !strings.Contains(r.Reply, "Greylisted") || r.Next == nil || !r.Next.After(time.Now()) {
			t.Errorf("got %+v", r)
		}
	}
	change := func(what admin.OutgoingChange, to string, want ...string) {
		t.Helper()
		if got := recipientsOf(leaving(t, b, admin.OutgoingRequest{To: to, Change: what})); !cmp.Equal(got, want) {
			t.Errorf("%s %s: changed %q, want %q", what, to, got, want)
		}
	}
	change(admin.HoldOutgoing, "later@outside.example", tried[0])
	change(admin.HoldOutgoing, "later@outside.example")
	change(admin.DropOutgoing, "drop@outside.example", tried[1])
	takes.Store(true)
	change(admin.RetryOutgoing, "later@outside.example")
	if got := recipientsOf(leaving(t, a, admin.OutgoingRequest{To: "later@outside.example"})); !cmp.Equal(got, []string{"later@outside.example held 1"}) {
		t.Errorf("what is held: %q", got)
	}
	change(admin.BounceOutgoing, "bounce@outside.example", tried[2])
	waitFor(t, "alice is told of one", func() bool { return messages(t, a) == 1 })
	change(admin.ReleaseOutgoing, "outside.example", "later@outside.example held 1")
	change(admin.RetryOutgoing, "outside.example", tried[0])
	waitFor(t, "it arrives", func() bool { return server.Copies("later@outside.example", "Subject: one") == 1 })
	waitFor(t, "nothing waits", func() bool { return len(leaving(t, b, admin.OutgoingRequest{})) == 0 })
	if got := messages(t, a); got != 1 {
		t.Errorf("alice has %d reports, want that of what was bounced", got)
	}
	p := pop(t, a)
	p.say("RETR 1", "+OK")
	if text, err := p.Text(); err != nil || !strings.Contains(text, "administrator") {
		t.Errorf("the report does not say who gave it up, %v:\n%s", err, text)
	}
}

// A server that could not be reached is left alone for a while, but not when an operator
// knows better.
func TestRetryReachesServersThatAreLeftAlone(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	var up atomic.Bool
	server.Script(func(line string) mxstub.Step {
		if line == "" && !up.Load() {
			return mxstub.Step{Reply: "421 Not now", Then: mxstub.HangUp}
		}
		return mxstub.Step{}
	})
	n := withUsers(t, cfg)
	submit(t, n, "hello", "carol@outside.example")
	waitFor(t, "it was tried", func() bool {
		return cmp.Equal(recipientsOf(leaving(t, n, admin.OutgoingRequest{})), []string{"carol@outside.example waiting 1"})
	})
	up.Store(true)
	leaving(t, n, admin.OutgoingRequest{Change: admin.RetryOutgoing})
	waitFor(t, "it arrives", func() bool { return server.Copies("carol@outside.example", "Subject: hello") == 1 })
}

// A message that nobody tried to send yet can go back to who wrote it; one that was tried stays.
func TestWithdraw(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	server.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT") {
			return mxstub.Step{Reply: "451 4.7.1 Greylisted"}
		}
		return mxstub.Step{}
	})
	n := withUsers(t, cfg)
	submit(t, n, "tried", "carol@outside.example")
	waitFor(t, "it was tried", func() bool {
		return cmp.Equal(recipientsOf(leaving(t, n, admin.OutgoingRequest{})), []string{"carol@outside.example waiting 1"})
	})
	d := dial(t, n, "submission")
	d.say("EHLO client.example.net", "250 ", "AUTH PLAIN AGFsaWNlQGV4YW1wbGUub3JnAHNlY3JldA==", "235", "MAIL FROM:<alice@example.org> HOLDFOR=3600", "250",
		"RCPT TO:<dan@outside.example>", "250", "DATA", "354", "From: alice@example.org\r\nSubject: regretted\r\n\r\nbody\r\n.", "250", "QUIT", "221")

	changed := recipientsOf(leaving(t, n, admin.OutgoingRequest{Change: admin.WithdrawOutgoing}))
	if want := []string{"dan@outside.example waiting 0"}; !cmp.Equal(changed, want) {
		t.Errorf("withdrew %q, want %q", changed, want)
	}
	if left := recipientsOf(leaving(t, n, admin.OutgoingRequest{})); !cmp.Equal(left, []string{"carol@outside.example waiting 1"}) {
		t.Errorf("left %q", left)
	}
	i := imap(t, n, "imap")
	i.say("b1 SELECT Drafts", "b1 OK", "b2 SEARCH DRAFT SUBJECT regretted", "* SEARCH 1")
}

// The cluster's own table says what refusals mean.
func TestRepliesMeanWhatTheClusterSays(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	server := outside(t, &cfg)
	server.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT") {
			return mxstub.Step{Reply: "550 5.7.1 Full moon"}
		}
		return mxstub.Step{}
	})
	n := withUsers(t, cfg)
	own := "outside.example * later full moon"
	if is := call(t, n, ops.QueueReplies, admin.Replies{Own: &own}); *is.Own != own {
		t.Fatalf("got %+v", is)
	}
	submit(t, n, "hello", "carol@outside.example")
	waitFor(t, "it was tried", func() bool {
		return cmp.Equal(recipientsOf(leaving(t, n, admin.OutgoingRequest{})), []string{"carol@outside.example waiting 1"})
	})
	own = ""
	call(t, n, ops.QueueReplies, admin.Replies{Own: &own})
	leaving(t, n, admin.OutgoingRequest{Change: admin.RetryOutgoing})
	waitFor(t, "alice is told of the refusal", func() bool { return messages(t, n) == 1 })
}
