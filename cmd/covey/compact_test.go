package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestCompact(t *testing.T) {
	t.Parallel()
	const alice = "alice@example.org"
	dir := serve(t)
	prints := func(args string, want ...string) {
		t.Helper()
		got := ok(t, "", append(strings.Fields(args), "--data", dir)...)
		for _, text := range want {
			if !strings.Contains(got, text) {
				t.Errorf("covey %s printed %q, want %q", args, got, text)
			}
		}
	}
	prints("domain add example.org")
	prints("user add " + alice + " --hash {PLAIN}secret")
	prints("user remove " + alice)
	prints("compact --status", "idle")
	warns := func(args string, code int, want string) {
		t.Helper()
		if r := covey(t, "", append(strings.Fields(args), "--data", dir)...); r.code != code || !strings.Contains(r.err, want) {
			t.Errorf("covey %s: status %d with %q, want %d with %q", args, r.code, r.err, code, want)
		}
	}
	warns("deleted purge "+alice, 0, "covey user remove --purge id:")
	warns("compact --stop", 0, "no running job")
	warns("compact --node=", 2, "--node needs")
	prints("compact", "LOG_BEFORE", "done", " segment", "when the job ended: 1 removed account", "covey user remove --purge")
	prints("user remove --purge " + alice)
	prints("compact --erase --node mail", "done (erase)", "backups")
	warns("compact --stop", 0, "no running job")
	prints("compact --status", "done (erase)")
	job := decoded[admin.Compaction](t, "", "compact", "--status", "--data", dir)
	if job.CompressionOff {
		t.Error("compression is reported as off in a new cluster")
	}
	prints("cluster set --compression off")
	prints("compact --status", localTime(job.Nodes[0].Started)+"  "+localTime(job.Nodes[0].Finished), "Compression is off")
	if c := decoded[admin.Compaction](t, "", "compact", "--data", dir); len(c.Nodes) != 1 || c.Nodes[0].State != admin.CompactDone || c.Nodes[0].BytesAfter == 0 || c.RemovedAccounts != 0 {
		t.Errorf("with --json: %+v", c)
	}
	if got := fails(t, "", "compact", "--node", "nowhere", "--data", dir); !strings.Contains(got, "unknown node nowhere") {
		t.Errorf("with an unknown node: %q", got)
	}
}

func TestCompactNamesWhatItSkipped(t *testing.T) {
	t.Parallel()
	running, done := admin.NodeCompaction{State: admin.CompactRunning, Erase: true}, admin.NodeCompaction{State: admin.CompactDone, Erase: true}
	down := admin.NodeCompaction{State: admin.CompactUnreachable, Error: "the node is down"}
	for _, test := range []struct {
		name          string
		first, latest admin.NodeCompaction
		want          string
	}{
		{"done", running, done, ""},
		{"held segment", running, admin.NodeCompaction{State: admin.CompactIncomplete, Erase: true, Skipped: []string{"segment 7: held"}}, "node n1: segment 7: held"},
		{"went down", running, down, "node n1: the node is down"},
		{"came back with an earlier job", down, done, "node n1: the node is down"},
		{"restarted", running, admin.NodeCompaction{State: admin.CompactIdle}, "node n1: the node restarted"},
		{"stopped", running, admin.NodeCompaction{State: admin.CompactStopped, Erase: true}, "node n1: stopped"},
		{"followed by a plain compaction", running, admin.NodeCompaction{State: admin.CompactDone}, "node n1: another compaction"},
	} {
		test.first.Node, test.latest.Node = "n1", "n1"
		result := updateCompaction(admin.Compaction{Nodes: []admin.NodeCompaction{test.first}}, admin.Compaction{Nodes: []admin.NodeCompaction{test.latest}})
		err := (&compactCmd{Erase: true}).outcome(result)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: error %v, want %q", test.name, err, test.want)
		}
	}
}

func TestErasureNoticesCopiesMadeWhileItRuns(t *testing.T) {
	t.Parallel()
	done := admin.NodeCompaction{Node: "a", State: admin.CompactDone, Erase: true}
	copied := admin.NodeCompaction{Node: "a", State: admin.CompactIncomplete, Erase: true, Skipped: []string{"a shard has been copied"}}
	result := updateCompaction(admin.Compaction{Nodes: []admin.NodeCompaction{done}},
		admin.Compaction{Nodes: []admin.NodeCompaction{copied, {Node: "b", State: admin.CompactIdle}}})
	wantText(t, fmt.Sprint((&compactCmd{Erase: true}).outcome(result)), "node a: a shard has been copied", "node b: the node joined")
}

func TestCompactPrintsPossibleCopies(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	result := admin.Compaction{QueuedMessages: 2, Autosaves: 1, FormerMainNodes: []string{"n1 (mail1:7000)"}}
	if err := new(compactCmd).print(stdio{out: &out, err: &out}, result); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Left alone: 2 queued messages", "Left alone: 1 autosaved draft", "former main node n1 (mail1:7000)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("printed %q, want %q", &out, want)
		}
	}
}
