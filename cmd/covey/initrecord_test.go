package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestServeAfterInitNeedsItsData(t *testing.T) {
	t.Parallel()
	smallServer(t)
	file, data := filepath.Join(t.TempDir(), "covey.toml"), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	empty := func() {
		must(os.RemoveAll(data))
		must(os.Mkdir(data, 0o700))
	}
	serveUntil := func(want string, args ...string) {
		t.Helper()
		_, errs, end := inBackground(t, append([]string{"serve", "--config", file}, args...)...)
		errs.await(t, want)
		end()
	}
	decoded[initResult](t, "long secret\n", "init", "--config", file, "--data", data, "--hostname", "mail.example.org", "--account", "alice@example.org")
	serveUntil("msg=ready")

	empty()
	serveUntil("covey: the data directory " + data + " has no node")
	wantFindings(t, fails(t, "", "status", "--config", file), "mount", "covey restore", file+".initialized")
	wantFindings(t, diagnose(t, "--config", file), "has no node")
	if left, err := os.ReadDir(data); err != nil || len(left) > 0 {
		t.Fatalf("the refusal left %v, %v", left, err)
	}

	serveUntil("NEW NODE", "--data", t.TempDir())
	serveUntil("waiting for other nodes", joinFlags(t, servertest.Address(t))...)
	for name, want := range map[string]string{
		"restore.incomplete": "run the same covey restore command again",
		"rejoin.incomplete":  "run covey cluster rejoin again",
		"reset.incomplete":   "replace the removed node",
		"log":                "has a log but no node.toml",
	} {
		empty()
		must(os.WriteFile(filepath.Join(data, name), nil, 0o600))
		serveUntil(want)
	}

	empty()
	again := covey(t, "long secret\n", "init", "--config", file, "--hostname", "mail.example.org", "--account", "alice@example.org")
	wantFindings(t, again.err, "is missing, so this creates a new one")

	empty()
	must(os.Remove(file + ".initialized"))
	serveUntil("NEW NODE")
}
