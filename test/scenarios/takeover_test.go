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

// The command of "When the main node fails" in docs/guides/recovery.md.
func TestTakeoverCommand(t *testing.T) {
	dir, err := os.MkdirTemp("", "covey") // short enough for Unix sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	secret := filepath.Join(dir, "secret")
	command(t, "", covey, "secret", "new", secret)
	env := func(peer string) []string {
		return []string{"COVEY_CLUSTER_SHARDS=2", "COVEY_CLUSTER_SECRET_FILE=" + secret, "COVEY_LISTEN_PEER=" + peer}
	}
	first := servertest.Address(t)
	main := process.Start(t, covey, filepath.Join(dir, "a"), env(first)...)
	if err := main.AddUsers(t.Context(), "example.org", "alice"); err != nil {
		t.Fatal(err)
	}
	standby := process.Start(t, covey, filepath.Join(dir, "b"), append(env(servertest.Address(t)), "COVEY_CLUSTER_JOIN="+first)...)
	expect := func(stdin string, args []string, want ...string) {
		t.Helper()
		out, err := standby.Covey(t.Context(), stdin, args...)
		if err != nil {
			out += "failed: " + err.Error()
		}
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Fatalf("covey %s: want %q in:\n%s", strings.Join(args, " "), text, out)
			}
		}
	}
	nodetest.WaitFor(t, "the standby has been in sync", func() bool {
		b, _ := os.ReadFile(filepath.Join(standby.Data, "contact.json"))
		return strings.Contains(string(b), "in_sync")
	})
	takeover := []string{"cluster", "takeover"}
	expect("yes\n", takeover, "failed", "covey cluster switch")

	main.Kill()
	expect("no\n", takeover, "nothing was changed")
	expect("yes\n", takeover, "last heard from the main node at", "Switch off", "The takeover is complete")
	command(t, letter, "curl", "-sS", "--url", "smtp://"+standby.Addr("smtp")+"/client.example.net",
		"--mail-from", "bob@example.net", "--mail-rcpt", "alice@example.org", "--upload-file", "-")
	expect("yes\n", takeover, "failed", "not a standby")
	if _, err := process.Launch(covey, main.Data, env(first)...); err == nil || !strings.Contains(err.Error(), "covey cluster rejoin") {
		t.Fatalf("start the old main node: %v", err)
	}
}
