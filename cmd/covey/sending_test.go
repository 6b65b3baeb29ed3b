package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestSending(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serveWith(t, func(cfg *node.Config) { cfg.Limits.OutboundRecipients = 2000 }))
	const ann = "ann@example.org"
	ok(t, "", "domain", "add", "example.org")
	ok(t, "", "user", "add", ann, "--no-password")
	wantLimits := func(want admin.SendLimits) {
		t.Helper()
		if got := decoded[admin.Sending](t, "", "sending", "show", ann).Limits; got != want {
			t.Errorf("the limits are %+v, want %+v", got, want)
		}
	}
	wantLimits(admin.SendLimits{Hourly: 4000, Daily: 12000, Bounces: 30})
	ok(t, "", "cluster", "set", "--hourly-send-limit", "10", "--bounce-limit", "none")
	ok(t, "", "sending", "set-limits", "Example.org", "--hourly", "20", "--daily", "200")
	ok(t, "", "sending", "set-limits", ann, "--daily", "none")
	wantLimits(admin.SendLimits{Hourly: 20})
	ok(t, "", "sending", "set-limits", ann, "--daily", "default")
	wantLimits(admin.SendLimits{Hourly: 20, Daily: 200})
	if got := ok(t, "", "sending", "limits"); strings.Contains(got, ann) || !strings.Contains(got, "200") {
		t.Errorf("limits:\n%s", got)
	}

	if got := ok(t, "", "sending", "set-limits", "example.org", "--daily", "321"); !regexp.MustCompile(`example.org +20 +321 +none`).MatchString(got) {
		t.Errorf("set-limits:\n%s", got)
	}
	fails(t, "", "sending", "show", "unknown.example")
	for _, args := range [][]string{{"sending", "set-limits", ann, "--hourly", "0"}, {"cluster", "set", "--daily-send-limit", "0"}} {
		if r := covey(t, "", args...); r.code == 0 || !strings.Contains(r.err, "use none for no limit, or `covey sending hold") {
			t.Errorf("%s: %+v", args, r)
		}
	}

	for _, end := range [][]string{{"sending", "release", ann}, {"sending", "remove", "--yes", ann}} {
		ok(t, "", "sending", "hold", ann, "--reason", "odd logins")
		if got := ok(t, "", "sending", "held") + ok(t, "", "sending", "show", ann); strings.Count(got, "odd logins") != 2 {
			t.Errorf("held and show:\n%s", got)
		}
		ok(t, "", end...)
		if got := decoded[[]admin.AccountHold](t, "", "sending", "held"); got == nil || len(got) > 0 {
			t.Errorf("after %s: %v", end[1], got)
		}
	}
}

func TestSendingUsageAndHeldMail(t *testing.T) {
	t.Parallel()
	dir, submission := servePutOff(t)
	setenv(t, "COVEY_NODE_DATA", dir)
	const alice = "alice@example.org"
	submit(t, submission, "a@outside.example", "b@outside.example")
	wantText(t, ok(t, "", "sending", "show", alice), "used: 2 recipients in the last hour, 2 in the last day")

	ok(t, "", "sending", "hold", alice)
	submit(t, submission, "c@outside.example")
	awaitOutput(t, "the sender's account is on hold", "trace", "c@outside.example")
	wantText(t, covey(t, "", "queue", "release", "--from", alice).err, "covey sending release")
	id := decoded[queueListing](t, "", "queue", "list", "--to", "c@outside.example").Outgoing[0].Delivery
	for _, change := range []string{"retry", "release"} {
		wantText(t, fails(t, "", "queue", change, id), "covey sending release")
		if got := fails(t, "", "queue", change, strings.Repeat("0", len(id))); strings.Contains(got, "covey sending") {
			t.Errorf("%s of an unknown delivery: %s", change, got)
		}
	}
	ok(t, "", "queue", "hold", "--cluster")
	wantText(t, covey(t, "", "trace", alice).err, "covey queue release")
}
