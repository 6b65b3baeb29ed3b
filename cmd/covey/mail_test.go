package main

import (
	"bytes"
	"encoding/json"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
	"github.com/covey-mail/covey/storage"
)

// newPhishRig returns a node on which each account has a message "phish" and a message "keep".
func newPhishRig(t *testing.T, users ...string) *mailRig {
	r := newMailRig(t, serve(t), users...)
	for _, name := range users {
		r.add(r.account(name), "phish", "keep")
	}
	return r
}

func (r *mailRig) wantMatches(query string, want int) {
	r.t.Helper()
	found := decoded[mailFound](r.t, "", "mail", "search", "--all", query, "--data", r.data)
	if len(found.Matches) != want || found.Incomplete {
		r.t.Errorf("%s: found %+v, want %d matches", query, found, want)
	}
}

var undoCommand = regexp.MustCompile("`covey (mail undo [^`]+)` before 2")

// printedUndo returns the arguments of the undo command that a removal has printed.
func printedUndo(t *testing.T, out string) []string {
	t.Helper()
	m := undoCommand.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("no undo command in:\n%s", out)
	}
	return strings.Fields(m[1])
}

func TestMailSearchRemoveAndUndo(t *testing.T) {
	pagesize.Set(t, 2)
	r := newPhishRig(t, "a", "b", "c", "d", "e")
	a, b := r.account("a"), r.account("b")
	r.apply(a, storage.StoreFlags{Account: a.ID, Mailbox: r.add(a, "phish"), UIDs: uidRange(1, 1), Flags: core.NewFlags(core.Seen)})
	r.apply(b, storage.Expunge{Account: b.ID, Mailbox: r.add(b, "other"), UIDs: uidRange(1, 1), Retain: storage.Retention{Time: time.Now()}})

	out := singleSpaced(r.run("mail", "search", "subject:phish", "--domain", "example.org"))
	wantText(t, out, "1 a@example.org INBOX", " read 1 a@", " unread, deleted 1 c@", "SUBJECT 1 6 5 1 - phish", "searched 5 accounts and found 6 messages")
	wantText(t, r.run("mail", "search", "hello", "subject:keep", "--account", "c@example.org"), "searched 1 account and found 1 message", "PDF and Office")

	out = ok(t, "", "mail", "remove", "subject:phish", "--all", "--yes", "--data", r.data)
	wantText(t, out, "e@example.org", "removed 6 messages\n", "POP3")
	r.wantMatches("subject:phish", 0)
	r.wantMatches("subject:keep", 5)
	wantText(t, r.run("undelete", "b@example.org"), "nothing to recover")
	wantText(t, ok(t, "", "mail", "remove", "subject:phish", "--all", "--data", r.data), "found 0 messages")

	undo := printedUndo(t, out)
	wantText(t, ok(t, "", undo...), "restored 6 messages")
	r.wantMatches("subject:phish", 6)
	r.wantMatches("subject:phish is:read", 1)
	wantText(t, fails(t, "", undo...), "unknown", "already been undone", "expired")
	wantText(t, covey(t, "", append(undo, "--json")...).out, `"incomplete": false`)
	wantText(t, r.run("audit"), "subject:phish")
}

// An answerer runs a function when it is first asked, and then answers yes.
type answerer func()

func (a answerer) Read(p []byte) (int, error) {
	a()
	return copy(p, "yes\n"), io.EOF
}

func TestMailRemoveRemovesOnlyWhatItShowed(t *testing.T) {
	t.Parallel()
	r := newPhishRig(t, "a", "b")
	args := []string{"mail", "remove", "subject:phish", "--all", "--data", r.data}
	for _, answer := range []string{"", "no\n"} {
		if got := covey(t, answer, args...); got.code != 1 || !strings.Contains(got.err, "This will remove 2 messages.") {
			t.Errorf("with the answer %q: %+v", answer, got)
		}
	}
	r.wantMatches("subject:phish", 2)

	var out, errs bytes.Buffer
	a := r.account("a")
	arrive := answerer(func() { r.add(a, "phish, too late") })
	code := run(t.Context(), append(args, "--json"), stdio{arrive, &out, &errs, environOf(t)})
	var result mailRemoved
	if err := json.Unmarshal(out.Bytes(), &result); err != nil || code != 0 || result.Removed != 2 || result.ID == "" {
		t.Fatalf("status %d, %v\n%s%s", code, err, &out, &errs)
	}
	wantText(t, errs.String(), "b@example.org", "Type yes")
	r.wantMatches("subject:phish", 1)
	r.wantMatches("subject:late", 1)

	second := decoded[mailRemoved](t, "", append(args, "--yes")...)
	wantText(t, r.run("mail", "undo", result.ID, second.ID, "--json"), `"restored": 3`)
}

func TestMailRemovePermanently(t *testing.T) {
	t.Parallel()
	r := newPhishRig(t, "a")
	r.run("cluster", "set", "--keep-deleted", "0")
	audit := r.run("audit")
	args := []string{"mail", "remove", "subject:phish", "--all", "--data", r.data}
	wantText(t, fails(t, "yes\n", args...), "--permanent")
	if got := r.run("audit"); got != audit {
		t.Errorf("reading the settings was audited as a change:\n%s", got)
	}
	r.wantMatches("subject:phish", 1)

	got := covey(t, "yes\n", append(args, "--permanent")...)
	if got.code != 0 || strings.Contains(got.out, "undo") {
		t.Errorf("got %+v", got)
	}
	wantText(t, got.err, "remove 1 message permanently")
	wantText(t, got.out, "removed 1 message permanently")
	r.wantFolders("a", "INBOX:1")
}

func TestMailQueryArguments(t *testing.T) {
	t.Parallel()
	r := newPhishRig(t, "a")
	wantText(t, ok(t, "", "--data", r.data, "mail", "search", "--all", "--", "-subject:keep"), "phish", "found 1 message")
	for _, tt := range []struct {
		code int
		want string
		args []string
	}{
		{2, "--domain", []string{"x"}},
		{2, "--domain", []string{"x", "--account", ""}},
		{2, "--all", []string{"x", "--all", "--domain", "example.org"}},
		{2, "query", []string{"--all"}},
		{2, "empty", []string{"--all", "subject:phish", ""}},
		{2, "after --", []string{"--all", "x", "-subject:keep"}},
		{2, "after --", []string{"--all", "x", "-has:attachment"}},
		{2, "before --", []string{"--all", "--", "-x", "--permanent"}},
		{1, "from:", []string{"--all", "from:"}},
		{1, "form:", []string{"--all", "form:x"}},
		{1, "nobody@example.org", []string{"x", "--account", "nobody@example.org"}},
		{1, "other.example", []string{"x", "--domain", "other.example"}},
	} {
		got := covey(t, "", slices.Concat([]string{"mail", "remove", "--yes", "--data", r.data}, tt.args)...)
		if got.code != tt.code || !strings.Contains(got.err, tt.want) {
			t.Errorf("%q: got %+v, want status %d and %q", tt.args, got, tt.code, tt.want)
		}
	}
	wantText(t, fails(t, "", "mail", "undo", "not an ID", "--data", r.data), "ID")
	r.wantFolders("a", "INBOX:2")
}

func TestMailSearchEscapesTheSendersText(t *testing.T) {
	t.Parallel()
	r := newMailRig(t, serve(t), "a")
	r.add(r.account("a"), "=?utf-8?q?phish=1B[2J=E2=80=AE=0Aforged?=")
	out := r.run("mail", "search", "--all", "subject:phish")
	if !strings.Contains(out, "forged") || strings.ContainsAny(out, "\x1b\u202e") || strings.Contains(out, "\nforged") {
		t.Errorf("got %q", out)
	}
}

// nodeWithSomeUsers returns a node, other than the first, that leads the shards of some users but not of all.
func nodeWithSomeUsers(t *testing.T, c *nodetest.Cluster) (found *nodetest.Node) {
	c.WaitFor("the users are spread over the nodes", func() bool {
		led := make(map[string]int)
		for _, user := range nodetest.Users() {
			if u, err := nodetest.Run(t.Context(), c.Nodes()[0], ops.UserShow, admin.Name{Name: user}); err == nil {
				led[u.Leader]++
			}
		}
		for _, n := range c.Nodes()[1:] {
			if count := led[n.Name()]; count > 0 && count < len(nodetest.Users()) {
				found = n
			}
		}
		return found != nil
	})
	return found
}

func TestMailRemoveWithAnUnreachableShard(t *testing.T) {
	t.Parallel()
	c := nodetest.Started(t, 3, nodetest.Options{Replicas: 1})
	first := c.Nodes()[0]
	for _, user := range nodetest.Users() {
		if err := first.Send(user, "phish"); err != nil {
			t.Fatal(err)
		}
	}
	c.WaitFor("the mail is delivered", func() bool { return nodetest.MustRun(t, first, ops.QueueList, admin.QueueRequest{}).Total == 0 })
	down := nodeWithSomeUsers(t, c)
	down.Kill()
	c.WaitFor("the directory has a leader", func() bool {
		_, err := nodetest.Run(t.Context(), first, ops.MailSearch, admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "phish", All: true}})
		return err == nil
	})

	data := first.Config.Node.Data
	args := []string{"mail", "remove", "subject:phish", "--all", "--yes", "--data", data}
	got := covey(t, "", args...)
	if got.code != 1 {
		t.Fatalf("got %+v", got)
	}
	wantText(t, got.err, "incomplete", "repeat", "shard")
	undo := printedUndo(t, got.out)

	got = covey(t, "", "mail", "search", "subject:phish", "--all", "--json", "--data", data)
	var found mailFound
	if err := json.Unmarshal([]byte(got.out), &found); err != nil || got.code != 1 || !found.Incomplete || len(found.Matches) > 0 {
		t.Errorf("search: %v, %+v", err, got)
	}

	got = covey(t, "", "mail", "undo", "0123456789ab", "--json", "--data", data)
	if got.code != 1 || !strings.Contains(got.out, `"incomplete": true`) || strings.Contains(got.err, "expired") {
		t.Errorf("undo: %+v", got)
	}

	down.Start()
	c.Settle()
	rest := decoded[mailRemoved](t, "", args...)
	if rest.Removed == 0 || rest.Incomplete {
		t.Errorf("the repeated removal: %+v", rest)
	}
	got = covey(t, "", slices.Insert(undo, 2, rest.ID, "0123456789ab")...)
	if got.code != 0 {
		t.Errorf("undo with an ID that has nothing left: %+v", got)
	}
	wantText(t, got.out, "restored 8 messages")
	wantText(t, got.err, "nothing to restore for 0123456789ab")
}

func TestInterruptedRemovalDoesNotClaimAnExactCount(t *testing.T) {
	var out strings.Builder
	interrupted := admin.MailRemoval{ID: "0123456789ab", Problems: []string{"the removal stopped early"}}
	new(mailRemoveCmd).print(stdio{out: &out}, interrupted, 5)
	wantText(t, out.String(), "removed at least 0 of 5 messages", "covey mail undo 0123456789ab")
}

func TestMailRemoveSparesArchivesAndExplainsItsQuery(t *testing.T) {
	r := newPhishRig(t, "a", "journal")
	r.run("route", "add", "journal", "example.org", "--to", "journal@example.org")
	wantText(t, fails(t, "", "mail", "remove", "subject:phish -in:Archiv", "--all", "--yes", "--data", r.data), `has a folder "Archiv"`)

	result := covey(t, "", "mail", "remove", "subject:phish newer_than:30m", "--all", "--yes", "--data", r.data)
	wantText(t, result.out, "skipped 1 journal archive", "removed 1 message\n")
	wantText(t, result.err, "in newer_than:30m, m means months, so the limit is 20")
	if strings.Contains(result.out, "may not search") {
		t.Errorf("the archive is reported as forbidden:\n%s", result.out)
	}
	wantText(t, r.run("mail", "remove", "subject:phish", "--account", "journal@example.org", "--yes"), "removed 1 message\n")
}
