package scenarios

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/nodetest"
	"github.com/covey-mail/covey/test/process"
)

// The commands of "Recovering from a lost majority" in docs/guides/recovery.md, and of
// "Restoring a snapshot" in docs/guides/recovery.md.
func TestRecoverCommands(t *testing.T) {
	dir, err := os.MkdirTemp("", "covey") // short enough for Unix sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	secret, first := filepath.Join(dir, "secret"), servertest.Address(t)
	command(t, "", covey, "secret", "new", secret)
	env := func(peer string) []string {
		return []string{"COVEY_CLUSTER_SHARDS=2", "COVEY_CLUSTER_SECRET_FILE=" + secret, "COVEY_LISTEN_PEER=" + peer}
	}
	survivor := process.Start(t, covey, filepath.Join(dir, "a"), env(first)...)
	if err := survivor.AddUsers(t.Context(), "example.org", "alice", "bob"); err != nil {
		t.Fatal(err)
	}
	var others []*process.Node
	for _, name := range []string{"b", "c"} {
		others = append(others, process.Start(t, covey, filepath.Join(dir, name), append(env("127.0.0.1:0"), "COVEY_CLUSTER_JOIN="+first)...))
	}
	expect := func(want, stdin string, args ...string) {
		t.Helper()
		out, err := survivor.Covey(t.Context(), stdin, args...)
		if err != nil {
			out += "failed: " + err.Error()
		}
		if !strings.Contains(out, want) {
			t.Fatalf("covey %s: want %q in:\n%s", strings.Join(args, " "), want, out)
		}
	}
	awaitStatus := func(what string, cond func(string) bool) {
		t.Helper()
		nodetest.WaitFor(t, what, func() bool {
			out, err := survivor.Covey(t.Context(), "", "status")
			return err == nil && cond(out)
		})
	}
	awaitSettled(t, 3, survivor, others[0], others[1])
	command(t, letter, "curl", "-sS", "--url", "smtp://"+survivor.Addr("smtp")+"/client.example.net",
		"--mail-from", "bob@example.org", "--mail-rcpt", "alice@example.org", "--upload-file", "-")
	uidls := func() string {
		return command(t, "", "curl", "-sS", "-k", "--ssl-reqd", "-u", "alice@example.org:alice", "-X", "UIDL", "pop3://"+survivor.Addr("pop3"))
	}
	before := uidls()
	expect("a majority is reachable", "", "cluster", "recover", "--yes")

	for _, n := range others {
		n.Kill()
	}
	awaitStatus("status suggests a recovery", func(s string) bool { return strings.Contains(s, "covey cluster recover") })
	expect("Dry run", "", "cluster", "recover", "--dry-run")
	expect("nothing was changed", "no\n", "cluster", "recover")
	expect("The cluster is recovered", "yes\n", "cluster", "recover")
	expect("covey queue release --all", "", "status")
	expect("covey queue release --all", "", "queue", "list")
	expect("hold has ended", "", "queue", "release", "--all")
	expect("Healthy: 1 node", "", "status")
	expect("no shard is lost", "", "cluster", "give-up")
	if _, err := process.Launch(covey, others[0].Data, env("127.0.0.1:0")...); err == nil || !strings.Contains(err.Error(), "recovered without this node") {
		t.Fatalf("start an old node: %v", err)
	}

	expect("UIDVALIDITY renewed", "", "cluster", "renew-uidvalidity", "--yes")
	survivor.Kill()
	expect("a majority is reachable", "", "cluster", "recover", "--yes") // finds the secret by itself
	expect("will be renewed", "yes\n", "cluster", "renew-uidvalidity", "--hold-outbound")
	survivor = process.Start(t, covey, survivor.Data, env(first)...)
	expect("restored from a snapshot", "", "status")
	if after := uidls(); after != before || !strings.HasPrefix(before, "1 ") {
		t.Errorf("UIDLs went from %q to %q", before, after)
	}
}
