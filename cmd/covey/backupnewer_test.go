package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// The sample is a repository whose only run has manifest format 99.
func TestBackupCommandsWithARunOfANewerVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/newer-backup")); err != nil {
		t.Fatal(err)
	}
	dest, key := filepath.Join(dir, "repository"), filepath.Join(dir, "key")
	if err := os.Chmod(key, 0o600); err != nil {
		t.Fatal(err)
	}
	data := serve(t)
	const newer = "needs a newer version of Covey"
	if r := covey(t, "", "backup", "set", "--to", dest, "--key-file", key, "--pause", "--data", data); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	wantText(t, fails(t, "", "restore", "--from", dest, "--key-file", key, "--account", "a@example.org", "--data", data), newer)
	wantText(t, fails(t, "", "backup", "verify", "--data", data), "no completed run that this version can read")

	run := decoded[backupRun](t, "", "backup", "run", "--data", data)
	wantText(t, ok(t, "", "backup", "list", "--data", data), newer, run.ID)
	wantText(t, ok(t, "", "backup", "verify", "--data", data), newer, "checked 1 run,", "no problems found")
	wantText(t, fails(t, "", "backup", "prune", "--force", "--damaged", "--data", data), newer)
	if runs := decoded[[]backupRun](t, "", "backup", "list", "--data", data); len(runs) != 2 || !runs[0].TooNew || runs[1].TooNew {
		t.Errorf("runs: %+v", runs)
	}
	runs, err := call(t.Context(), dataFlags{Data: data}, ops.BackupRuns, admin.Empty{})
	if err != nil || len(runs) != 2 || !runs[1].TooNew || runs[1].Corrupt {
		t.Errorf("runs for the console: %+v, %v", runs, err)
	}
}
