package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/backup/s3/s3test"
	"github.com/covey-mail/covey/node/admin"
)

func wantText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("output lacks %q:\n%s", w, got)
		}
	}
}

func TestBackupToDirectory(t *testing.T) {
	t.Parallel()
	data, other, dir := serve(t), serve(t), t.TempDir()
	dest, key := filepath.Join(dir, "dest"), filepath.Join(dir, "key")
	args := func(data string, words ...string) []string {
		return append(append([]string{"backup"}, words...), "--to", dest, "--key-file", key, "--data", data)
	}
	wantText(t, ok(t, "", "status", "--data", data), "Healthy", "last successful backup: none")
	wantText(t, fails(t, "", "backup", "run", "--data", data), "no backup setting")
	wantText(t, fails(t, "", args(dir, "run")...), "no node is running")

	first := covey(t, "", args(data, "run")...)
	wantText(t, first.err+first.out, "somewhere else", "is complete")
	if info, err := os.Stat(key); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("key file: %v, %v", info, err)
	}
	second := decoded[backupRun](t, "", args(data, "run")...)
	wantText(t, fails(t, "", "backup", "run", "--to", dest, "--key-file", key+"2", "--data", data), "already holds a backup")
	if _, err := os.Stat(key + "2"); err == nil {
		t.Error("a new key was created for an existing repository")
	}
	wantText(t, ok(t, "", "status", "--data", data), "Healthy", "ago, run "+second.ID, "last backup failure")

	// Neither another cluster nor a missing --keep removes a run.
	wantText(t, covey(t, "", args(other, "prune", "--keep", "1ns")...).err, "keeping the runs of another cluster")
	wantText(t, covey(t, "", args(dir, "prune")...).out, "removed 0 runs")
	if runs := decoded[[]backupRun](t, "", args(dir, "list")...); len(runs) != 2 {
		t.Fatalf("runs: %+v", runs)
	}
	if pruned := decoded[backupPruned](t, "", args(dir, "prune", "--keep", "1ns")...); len(pruned.Removed) != 1 || pruned.Kept != 1 {
		t.Errorf("pruned: %+v", pruned)
	}
	wantText(t, ok(t, "", args(dir, "verify")...), "no problems found")
	if err := os.RemoveAll(filepath.Join(dest, "lists")); err != nil {
		t.Fatal(err)
	}
	wantText(t, fails(t, "", args(dir, "verify")...), "corrupt or missing")
}

func TestBackupSettingWithS3(t *testing.T) {
	t.Parallel()
	s3test.Start(t).Setenv(commandEnv{t})
	data, key := serve(t), filepath.Join(t.TempDir(), "key")
	wantText(t, fails(t, "", "backup", "set", "--to", "s3://absent/mail", "--key-file", key, "--data", data), "bucket absent does not exist")
	set := covey(t, "", "backup", "set", "--to", "s3://backups/mail/", "--key-file", key, "--every", "1d", "--at", "02:30", "--pause", "--data", data)
	wantText(t, set.out, "s3://backups/mail\n", "every 1d, aligned to 02:30 UTC", "paused")
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	run := decoded[backupRun](t, "", "backup", "run", "--data", data)
	wantText(t, ok(t, "", "backup", "list", "--data", data), run.ID)
	if out := ok(t, "", "status", "--json", "--data", data); strings.Contains(out, s3test.SecretKey) || !strings.Contains(out, run.ID) {
		t.Errorf("status:\n%s", out)
	}
	if s := decoded[admin.BackupStatus](t, "", "backup", "set", "--off", "--data", data); s.State != admin.BackupOff || s.LastGood.Run != run.ID {
		t.Errorf("after --off: %+v", s)
	}
	for _, flags := range []string{"--every 0", "--at 25:00", "--keep forever", "--off --every 1h", "--key-file x", "--to ftp://x/y --key-file x", "--pause --resume"} {
		if r := covey(t, "", append([]string{"backup", "set", "--data", data}, strings.Fields(flags)...)...); r.code != 2 {
			t.Errorf("%s: %+v", flags, r)
		}
	}
}

func TestVersionedBucketIsReported(t *testing.T) {
	t.Parallel()
	bucket := s3test.Start(t)
	bucket.Setenv(commandEnv{t})
	bucket.KeepVersions(t, "")
	data, key := serve(t), filepath.Join(t.TempDir(), "key")
	const advice = "add a lifecycle rule"
	for _, args := range [][]string{{"set", "--to", "s3://backups/mail", "--key-file", key, "--pause"}, {"run"}, {"prune"}} {
		if r := covey(t, "", append(append([]string{"backup"}, args...), "--data", data)...); r.code != 0 || !strings.Contains(r.err, advice) {
			t.Errorf("%s: %+v", args[0], r)
		}
	}
	wantText(t, ok(t, "", "status", "--data", data), advice)
	bucket.KeepVersions(t, "<Rule><Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule>")
	if out := ok(t, "", "backup", "run", "--data", data) + ok(t, "", "status", "--data", data); strings.Contains(out, advice) {
		t.Errorf("with a rule:\n%s", out)
	}
}

func TestDamagedBackupIsReported(t *testing.T) {
	t.Parallel()
	data, dir := serve(t), t.TempDir()
	dest := filepath.Join(dir, "dest")
	args := func(words ...string) []string {
		return append(append([]string{"backup"}, words...), "--to", dest, "--key-file", filepath.Join(dir, "key"), "--data", data)
	}
	status := func() string { return ok(t, "", "status", "--data", data) }
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	covey(t, "", args("run")...)
	first := decoded[[]backupRun](t, "", args("list")...)[0]
	lists, _ := filepath.Glob(filepath.Join(dest, "lists/*/*.a"))
	for _, name := range lists {
		check(os.Truncate(name, 100))
	}
	fails(t, "", args("verify", "--quick")...)
	wantText(t, status(), "NEEDS ATTENTION", "is damaged")
	wantText(t, doctorReport(t, data), "warning  backup       the backup in "+dest+" is damaged")

	second := decoded[backupRun](t, "", args("run")...)
	ok(t, "", args("verify", "--run", second.ID)...)
	wantText(t, status(), "NEEDS ATTENTION")
	wantText(t, ok(t, "", args("prune", "--damaged", "--keep", "1y")...), "removed run "+first.ID, "1 run left")
	ok(t, "", args("verify")...)
	wantText(t, status(), "Healthy", "last backup verification")

	// The cluster knows its last run even if the repository has no trace of it.
	third := decoded[backupRun](t, "", args("run")...)
	check(os.Remove(filepath.Join(dest, "runs", third.ID)))
	check(os.RemoveAll(filepath.Join(dest, "cache")))
	fails(t, "", args("verify")...)
	wantText(t, status(), "NEEDS ATTENTION", third.ID+" is missing")
}

// Removable disks take turns at one mount point, each with its own repository.
func TestRepositoriesAtOnePathAreKeptApart(t *testing.T) {
	t.Parallel()
	data, dir := serve(t), t.TempDir()
	dest := filepath.Join(dir, "dest")
	args := func(word string) []string {
		return []string{"backup", word, "--to", dest, "--key-file", filepath.Join(dir, "key"), "--data", data}
	}
	status := func() string { return ok(t, "", "status", "--data", data) }
	swap := func(out, in string) {
		t.Helper()
		if err := errors.Join(os.Rename(dest, dest+out), os.MkdirAll(dest+in, 0o700), os.Rename(dest+in, dest)); err != nil {
			t.Fatal(err)
		}
	}
	covey(t, "", args("run")...)
	swap("1", "2")
	covey(t, "", args("run")...)
	swap("2", "1")
	ok(t, "", args("verify")...)
	wantText(t, status(), "Healthy")

	swap("1", "2")
	if err := os.RemoveAll(filepath.Join(dest, "lists")); err != nil {
		t.Fatal(err)
	}
	fails(t, "", args("verify")...)
	swap("2", "1")
	ok(t, "", args("verify")...)
	wantText(t, status(), "NEEDS ATTENTION") // the last backup is still damaged
	ok(t, "", args("run")...)
	wantText(t, status(), "Healthy")
}
