package node

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/maillog"
)

// Any node tells of mail that came in at another, and says whose record is missing.
func TestTraceAsksEveryNode(t *testing.T) {
	t.Parallel()
	a := run(t, config(t.TempDir()))
	b, err := StartOn(t.Context(), joining(t, a), realSystem())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Stop() })
	awaitSettled(t, 1, a, b)
	addUsers(t, a)
	began := time.Now()
	for _, n := range []*Node{a, b} {
		waitFor(t, "the node knows alice", func() bool {
			_, err := try(t, n, ops.UserShow, admin.Name{Name: "alice@example.org"})
			return err == nil
		})
		send(t, n, "to be found")
	}
	got := call(t, a, ops.Trace, admin.TraceRequest{Name: "<Carol@example.net>", Since: began})
	if len(got.Entries) != 2 || got.Entries[0].Node != a.dataDir.ID.String() || got.Entries[1].Node != b.dataDir.ID.String() || len(got.Silent) > 0 {
		t.Fatalf("got %+v", got)
	}
	for _, e := range got.Entries {
		if e.Code != 250 || e.Size == 0 || e.From != "carol@example.net" || e.Delivery == "" {
			t.Errorf("got %+v", e)
		}
		if one := call(t, b, ops.Trace, admin.TraceRequest{Name: e.Transaction}); len(one.Entries) != 1 {
			t.Errorf("by %s: %+v", e.Transaction, one)
		}
	}
	call(t, a, ops.AliasAdd, admin.Alias{Address: "info@example.org", Targets: []string{"alice@example.org"}})
	call(t, a, ops.AliasAdd, admin.Alias{Address: "sales@example.org", Targets: []string{"info+x@example.org"}})
	waitFor(t, "the other node knows the aliases", func() bool {
		_, err := try(t, b, ops.AliasShow, admin.Name{Name: "sales@example.org"})
		return err == nil
	})
	dial(t, a, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.com>", "250", "RCPT TO:<sales@example.org>", "250",
		"DATA", "354", "Subject: by an alias\r\n\r\n.", "250", "QUIT", "221")
	if all := call(t, b, ops.Trace, admin.TraceRequest{Name: "Alice@example.org"}); len(all.Entries) != 3 || all.Entries[2].To[0].Address != "sales@example.org" {
		t.Errorf("mail to alice, one by an alias: %+v", all)
	}
	for _, n := range []*Node{a, b} { // who asks all members leaves their list as it is
		if c := call(t, n, ops.NodeCheck, admin.Empty{}); len(c.Problems) > 0 {
			t.Errorf("node %s, afterwards: %q", n.dataDir.ID, c.Problems)
		}
	}
	if err := b.Stop(); err != nil {
		t.Error(err)
	}
	got, err = try(t, a, ops.Trace, admin.TraceRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Entries) != 2 || len(got.Silent) != 1 || got.Silent[0].Node != b.dataDir.ID.String() || got.Silent[0].Reason == "" {
		t.Errorf("without the second node: %+v", got)
	}
	if _, err := try(t, a, ops.Trace, admin.TraceRequest{Limit: 10_001}); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("with a limit beyond what there can be: %v", err)
	}
}

// Who asks for a message learns what other servers said of it.
func TestTraceFollowsMailOutside(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	outside(t, &cfg)
	n := withUsers(t, cfg)
	submit(t, n, "hello", "carol@outside.example", "nobody@outside.example")
	events := func(name string) (list []string) {
		for _, e := range call(t, n, ops.Trace, admin.TraceRequest{Name: name}).Entries {
			list = append(list, strings.TrimSpace(e.Event+" "+e.Outcome))
			if e.Event == "outbound" && (e.Reply == "" || e.Try != 1 || e.From != "alice@example.org") {
				t.Errorf("got %+v", e)
			}
		}
		return list
	}
	all := []string{"transaction", "outbound refused", "outbound sent", "report failed"}
	sorted := func(list []string) []string {
		if len(list) == 4 && list[1] == "outbound sent" {
			list[1], list[2] = list[2], list[1]
		}
		return list
	}
	waitFor(t, "all is told", func() bool { return len(events("alice@example.org")) == len(all) })
	first := call(t, n, ops.Trace, admin.TraceRequest{Name: "alice@example.org"}).Entries[0]
	for name, want := range map[string][]string{
		"alice@example.org": all, first.Transaction: all, first.Delivery: all,
		"carol@outside.example": {"transaction", "outbound sent", "report failed"},
	} {
		if d := cmp.Diff(want, sorted(events(name))); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}
func TestRejectedMessageHasNoDeliveryID(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onlySMTP(config(t.TempDir())))
	looping := strings.Repeat("Received: by mail.example.net; Sun, 1 Feb 2026 10:00:00 +0000\r\n", 200)
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<alice@example.org>", "250",
		"DATA", "354", looping+"\r\n.", "5", "QUIT", "221")
	entries, _, err := n.mailLog.Search(t.Context(), maillog.Query{Limit: 10})
	if err != nil || len(entries) != 1 || entries[0].Transaction == "" || entries[0].Delivery != "" {
		t.Errorf("the mail log has %+v, %v", entries, err)
	}
}
