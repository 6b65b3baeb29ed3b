package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/cmd/covey/internal/domainexport"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/migrate/export"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// exportedFiles returns the files below dir by their relative paths, and checks that all are private.
func exportedFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := d.Info(); err != nil || d.Type() != fs.ModeSymlink && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is not private: %v, %v", path, info, err)
		}
		if d.IsDir() {
			return nil
		}
		b, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, dir+"/")] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// writeOldHome creates files by their relative paths in a new directory, and returns that.
func writeOldHome(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestExportDomainRoundTrip(t *testing.T) {
	pagesize.Set(t, 2)
	from, to := serve(t), serve(t)
	runOn := func(dir string, args ...string) string { // unlike ok, it allows warnings
		t.Helper()
		r := covey(t, "", append(args, "--data", dir)...)
		if r.code != 0 {
			t.Fatalf("covey %s: %+v", strings.Join(args, " "), r)
		}
		return r.out
	}
	run := func(args ...string) string { t.Helper(); return runOn(from, args...) }
	run("domain", "add", "example.org")
	run("domain", "add", "example.net", "--alias-of", "example.org")
	run("domain", "add", "other.example")
	accounts := []string{"ann@example.org", "#hash@example.org", `"../a, b"@example.org`, "jörg@example.org", "+plus@example.org"}
	for _, address := range append(accounts, "gone@example.org", "ann@other.example") {
		ok(t, "correct horse\n", "user", "add", address, "--data", from)
		deliverByTransfer(t, from, address, "Subject: for "+address+"\r\n\r\n")
	}
	run("user", "set", accounts[0], "--name", `=Ann "A", Lee; Jr`, "--quota", "3GiB", "--forward", "ann@elsewhere.example")
	run("user", "set", accounts[1], "--disable")
	run("alias", "add", "team@example.org", accounts[0], accounts[2], "gone@example.org", "--list", "--members-only")
	run("alias", "add", "all@example.org", "@example.org", "--except", accounts[3])
	run("alias", "add", "news@example.org", accounts[0])
	run("alias", "senders", "add", "news@example.org", accounts[3], "ann@other.example")
	run("alias", "add", "press@example.org", accounts[0])
	run("alias", "senders", "add", "press@example.org", "ann@other.example")
	run("alias", "add", "orphan@example.org", "gone@example.org")
	run("alias", "add", "@example.org", accounts[4])
	run("alias", "add", "sales@example.net", accounts[1])
	run("user", "remove", "gone@example.org")
	card := filepath.Join(t.TempDir(), "card.vcf")
	if err := os.WriteFile(card, []byte("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Carol\r\nN:;Carol;;;\r\nEND:VCARD\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run("import", "calendars", accounts[0], card)
	const script = "require \"fileinto\";\nfileinto \"Work\";\n"
	old := writeOldHome(t, map[string]string{
		"event.ics": "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:2\r\nDTSTAMP:20260101T000000Z\r\n" +
			"DTSTART:20260102T100000Z\r\nSUMMARY:Dentist\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
		"mail/cur/1:2,FS": "Subject: flagged\n\n", "mail/.Work/cur/2:2,": "Subject: filed\n\n", "mail/.dovecot.sieve": script,
	})
	run("import", "calendars", accounts[0], filepath.Join(old, "event.ics"))
	run("import", "maildir", accounts[0], filepath.Join(old, "mail"))
	run("domain", "set", "example.org", "--pending=on", "--suspended=on")

	first := filepath.Join(t.TempDir(), "first")
	var report domainexport.Report
	if err := json.Unmarshal([]byte(run("export", "EXAMPLE.org", first, "--json")), &report); err != nil {
		t.Fatal(err)
	}
	if report.Accounts != 5 || report.Messages != 7 || report.Aliases != 7 || report.Incomplete != 0 {
		t.Errorf("report: %+v", report)
	}
	want := exportedFiles(t, first)
	wantText(t, want["omitted.txt"], "orphan@example.org", "news@example.org: its named sender ann@other.example", "press@example.org")
	wantText(t, want["accounts.csv"], `"ann@example.org","{`, `"'=Ann`)
	wantText(t, want["calendars.csv"], accounts[0])
	wantText(t, fails(t, "", "export", "example.org", first, "--data", from), "neither empty")
	log := decoded[[]admin.AuditEntry](t, "", "audit", "--operation", string(ops.UserExport), "--data", from)
	if len(log) != len(accounts) {
		t.Errorf("audit entries: %+v", log)
	}

	t.Chdir(first)
	for _, command := range report.Commands {
		wantText(t, want["README.txt"], command)
		runOn(to, strings.Fields(command)[1:]...)
	}
	second := filepath.Join(t.TempDir(), "second")
	wantText(t, runOn(to, "export", "example.org", second), "5 accounts, 7 aliases and 7 messages")
	got := exportedFiles(t, second)
	for _, name := range []string{"accounts.csv", "aliases.csv", "mail.csv", "calendars.csv"} {
		if diff := cmp.Diff(want[name], got[name]); diff != "" {
			t.Errorf("%s after the import (-want +got):\n%s", name, diff)
		}
	}
	var imported strings.Builder
	for name, text := range got {
		if rest, ok := strings.CutPrefix(name, "mail/ann@example.org/"); ok {
			imported.WriteString(rest + "\n" + text + "\n")
		}
	}
	wantText(t, imported.String(), script, ".dovecot.sieve", "FN:Carol", "SUMMARY:Dentist", ":2,FS\nSubject: flagged", ".Work/cur/")
	u := decoded[admin.User](t, "", "user", "show", accounts[0], "--data", to)
	if u.Info["name"] != `=Ann "A", Lee; Jr` || u.Quota != 3<<30 || u.Forward == nil || !*u.Forward.KeepCopy {
		t.Errorf("imported account: %+v", u)
	}

	// An internationalized domain, as mbox files.
	const idn, user = "bücher.example", "eva@bücher.example"
	run("domain", "add", idn)
	ok(t, "correct horse\n", "user", "add", user, "--data", from)
	run("alias", "add", "news@"+idn, user)
	run("alias", "senders", "add", "news@"+idn, "eva@xn--bcher-kva.example")
	deliverByTransfer(t, from, user, "Subject: mbox\r\n\r\nFrom here on\r\n")
	third := filepath.Join(t.TempDir(), "third")
	if err := json.Unmarshal([]byte(run("export", "xn--bcher-kva.example", third, "--format", "mbox", "--json")), &report); err != nil {
		t.Fatal(err)
	}
	wantText(t, exportedFiles(t, third)["README.txt"], "Sieve scripts", "import mbox")
	t.Chdir(third)
	for _, command := range report.Commands {
		runOn(to, strings.Fields(command)[1:]...)
	}
	wantText(t, runOn(to, "alias", "show", "news@"+idn, "--json"), `"senders"`)
	if u := decoded[admin.User](t, "", "user", "show", user, "--data", to); u.Messages != 1 {
		t.Errorf("imported from mbox files: %+v", u)
	}
}

func TestExportDomainStartsOver(t *testing.T) {
	t.Parallel()
	dir, out := serve(t), filepath.Join(t.TempDir(), "export")
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	ok(t, "", "domain", "add", "example.net", "--data", dir)
	for _, address := range []string{"a@example.org", "b@example.org", "c@example.org"} {
		ok(t, "correct horse\n", "user", "add", address, "--data", dir)
		deliverByTransfer(t, dir, address, "Subject: first\r\n\r\n")
	}
	client := admin.NewClient(dir)
	defer client.Close()
	// A file in the place of the directory for the mail makes the accounts after b fail.
	mail, aside := filepath.Join(out, "mail"), filepath.Join(out, "aside")
	report, err := domainexport.Run(t.Context(), domainexport.Config{
		Client: client, Domain: "example.org", Path: out, Format: export.Maildir, Omitted: func(string) {},
		Exported: func(address string, _ int) {
			if address == "b@example.org" && (os.Rename(mail, aside) != nil || os.WriteFile(mail, nil, 0o600) != nil) {
				t.Error("cannot replace the directory")
			}
		},
	})
	if err != nil || report.Incomplete != 1 || !exists(filepath.Join(out, export.Incomplete)) {
		t.Fatalf("%+v, %v", report, err)
	}
	wantText(t, exportedFiles(t, out)["omitted.txt"], "c@example.org: incomplete")
	stale := filepath.Join(mail, "a@example.org", "stale")
	if os.Remove(mail) != nil || os.Rename(aside, mail) != nil || os.WriteFile(stale, nil, 0o600) != nil {
		t.Fatal("cannot put the directory back")
	}
	deliverByTransfer(t, dir, "b@example.org", "Subject: second\r\n\r\n")
	wantText(t, fails(t, "", "export", "example.net", out, "--data", dir), "neither empty")
	wantText(t, ok(t, "", "export", "example.org", out, "--data", dir), "3 accounts, 0 aliases and 4 messages")
	if exists(stale) || exists(filepath.Join(out, export.Incomplete)) {
		t.Errorf("the first attempt left an account (%t), or %s", exists(stale), export.Incomplete)
	}
	for _, flag := range [][]string{{"--folder", "INBOX"}, {"--from", out}} {
		wantText(t, covey(t, "", append([]string{"export", "example.org", t.TempDir(), "--data", dir}, flag...)...).err, "one account")
	}
	wantText(t, fails(t, "", "export", "unknown.example", filepath.Join(out, "new"), "--data", dir), "unknown domain")
}

func TestExportIsAuditedAndBackupIsNoImport(t *testing.T) {
	t.Parallel()
	const joe = "joe@example.org"
	dir, out := serve(t), t.TempDir()
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	ok(t, "correct horse\n", "user", "add", joe, "--data", dir)
	backup := []string{filepath.Join(out, "backup"), "--key-file", filepath.Join(out, "key"), "--data", dir}
	if r := covey(t, "", append([]string{"backup", "run", "--to"}, backup...)...); r.code != 0 {
		t.Fatal(r.err)
	}
	ok(t, "", "export", joe, t.TempDir(), "--data", dir)
	ok(t, "", append([]string{"export", joe, t.TempDir(), "--from"}, backup...)...)
	exports := 0
	for _, e := range decoded[[]admin.AuditEntry](t, "", "audit", "--data", dir) {
		if e.Operation == "mail.write" {
			t.Errorf("the backup is recorded as %+v", e)
		}
		if e.Operation == string(ops.UserExport) && e.Target == joe {
			exports++
		}
	}
	if exports != 2 {
		t.Errorf("%d exports are recorded, want 2", exports)
	}

	wantText(t, ok(t, "", "domain", "remove", "--with-accounts", "example.org", "--data", dir), "1 account and 0 aliases")
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	ok(t, "", "domain", "set", "example.org", "--max-accounts", "5", "--data", dir)
	restore := append([]string{"restore", "--account", joe, "--from"}, backup...)
	wantText(t, fails(t, "", "undelete", joe, "--data", dir), "--yes")
	wantText(t, fails(t, "", restore...), "--yes")

	// A restored cluster still knows that the removed account is older than the domain.
	if r := covey(t, "", append([]string{"backup", "run", "--to"}, backup...)...); r.code != 0 {
		t.Fatal(r.err)
	}
	restored := t.TempDir()
	if r := covey(t, "", "restore", "--from", backup[0], "--key-file", backup[2], "--data", restored); r.code != 0 {
		t.Fatal(r.err)
	}
	serveWith(t, func(cfg *node.Config) { cfg.Node.Data = restored })
	wantText(t, fails(t, "", "undelete", joe, "--data", restored), "--yes")
	if r := covey(t, "", "undelete", joe, "--yes", "--data", restored); r.code != 0 || !strings.Contains(r.err, "former customer") {
		t.Errorf("confirmed undelete in the restored cluster: %+v", r)
	}

	if r := covey(t, "", append(restore, "--yes")...); r.code != 0 || !strings.Contains(r.err, "former customer") {
		t.Errorf("confirmed restore: %+v", r)
	}
}
