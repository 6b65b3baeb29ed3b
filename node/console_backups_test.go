package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestConsoleBackups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // removed after the node has stopped
	n, u := withConsole(t)
	u.logIn("alice").get("/backups").expect(200, "!Back up now")
	key, err := backup.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	repo, err := backup.Create(t.Context(), backup.NewDirStore(dir), key)
	if err != nil {
		t.Fatal(err)
	}
	call(t, n, ops.BackupSet, admin.BackupRequest{
		Target: &admin.BackupTarget{Destination: dir, Repository: repo.ID()}, Secrets: &admin.BackupSecrets{Key: key.Marshal()},
		Keep: new("90m,weekly=26w"), State: admin.BackupPaused,
	})
	u.post("/backups/start").expect(409, "Automatic backups are paused.")
	u.get("/backups").expect(200, `name="keep_all" value="90"`, "selected>minutes", `name="keep_daily" value="0"`, `name="keep_weekly" value="26"`, "!Back up now")

	save := func(daily, weekly string, more ...string) *consoleUser {
		return u.post("/backups/schedule", append(more, "every", "86400", "keep_all", "90", "keep_all_unit", "minutes",
			"keep_daily", daily, "keep_daily_unit", "days", "keep_weekly", weekly, "keep_weekly_unit", "weeks")...)
	}
	expectKeep := func(want string) {
		t.Helper()
		if got := call(t, n, ops.BackupShow, admin.Empty{}).Setting.Keep; got != want {
			t.Errorf("the retention is %s, want %s", got, want)
		}
	}
	save("0", "26").expect(200, "was saved")
	for _, bad := range []string{"", "-1", "1.5", "9999999999999"} {
		save("30", bad).expect(422, "needs a whole number", `name="keep_daily" value="30"`)
	}
	save("30", "0").expect(200, "it will keep every backup for 90 minutes, one per day for 30 days.")
	expectKeep("90m,weekly=26w")
	save("30", "0", "confirmed", "yes").expect(200, "was saved")
	save("31", "0").expect(200, "was saved")
	expectKeep("1h30m0s,daily=31d")

	u.post("/backups/state", "state", "on").expect(200, "Back up now")
	u.post("/backups/start").expect(200, "The backup was requested")
	waitFor(t, "the requested backup is complete", func() bool {
		s := call(t, n, ops.BackupShow, admin.Empty{})
		return s.Requested == nil && s.LastGood != nil
	})
	u.get("/audit").expect(200, "Requested a backup.", "Tried to request a backup.", "one per day for 31 days")
}

func TestScheduledBackupAfterARunOfANewerVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../cmd/covey/testdata/newer-backup")); err != nil {
		t.Fatal(err)
	}
	key, err := backup.LoadKey(filepath.Join(dir, "key"))
	if err != nil {
		t.Fatal(err)
	}
	dest := filepath.Join(dir, "repository")
	repo, err := backup.Open(t.Context(), backup.NewDirStore(dest), key)
	if err != nil {
		t.Fatal(err)
	}
	n, u := withConsole(t)
	call(t, n, ops.BackupSet, admin.BackupRequest{
		Target: &admin.BackupTarget{Destination: dest, Repository: repo.ID()}, Secrets: &admin.BackupSecrets{Key: key.Marshal()},
	})
	var s admin.BackupStatus
	waitFor(t, "status explains why nothing is pruned", func() bool {
		s = call(t, n, ops.BackupShow, admin.Empty{})
		return strings.Contains(strings.Join(s.Problems, ""), "prune with that version, or delete that file if you do not need the run")
	})
	if s.LastGood == nil || s.Verification == nil || s.Verification.Damaged > 0 {
		t.Errorf("run %+v, verification %+v", s.LastGood, s.Verification)
	}
	u.logIn("alice").get("/backups").expect(200, "Needs a newer version", "!Corrupt", `data-label="Messages"`)
	u.get("/accounts/recover?address="+bobAddr).expect(200, "(needs a newer version of Covey)")
}
