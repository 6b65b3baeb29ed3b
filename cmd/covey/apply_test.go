package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/backup/s3/s3test"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// An applyFixture is a running node and a directory for a set-up file and its secrets.
type applyFixture struct {
	t         *testing.T
	data, dir string
}

func newApplyFixture(t *testing.T) *applyFixture {
	t.Parallel()
	f := &applyFixture{t: t, data: serve(t), dir: t.TempDir()}
	f.write("admin.password", "plum-trombone-glacier\r\n")
	return f
}

func (f *applyFixture) write(name, text string) string {
	f.t.Helper()
	path := filepath.Join(f.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return path
}

func (f *applyFixture) run(args ...string) string {
	f.t.Helper()
	r := covey(f.t, "", append(args, "--data", f.data)...)
	if r.code != 0 {
		f.t.Fatalf("covey %s: status %d\n%s", strings.Join(args, " "), r.code, r.err)
	}
	return r.out + r.err
}

func (f *applyFixture) apply(text string, flags ...string) string {
	f.t.Helper()
	return f.run(append([]string{"apply", f.write("setup.toml", text)}, flags...)...)
}

// converge applies a file, and checks that a second run has nothing to do.
func (f *applyFixture) converge(text string, flags ...string) string {
	f.t.Helper()
	out := f.apply(text, flags...)
	before := f.run("audit", "--json")
	if again := f.apply(text, flags...); !strings.HasPrefix(again, "nothing changed\n") || f.run("audit", "--json") != before {
		f.t.Errorf("the second run made changes:\n%s", again)
	}
	return out
}

func (f *applyFixture) user(address string) admin.User {
	f.t.Helper()
	return decoded[admin.User](f.t, "", "user", "show", address, "--data", f.data)
}

const applyBase = `[[domain]]
name = "example.org"
[[account]]
address = "admin@example.org"
password_file = "admin.password"
`

func TestApplyWarnsOfAShortPasswordOnce(t *testing.T) {
	f := newApplyFixture(t)
	f.write("admin.password", "abc\n")
	wantText(t, f.apply(applyBase), "easy to guess")
	if out := f.apply(applyBase); out != "nothing changed\n" {
		t.Errorf("the second run printed %q", out)
	}
}

func TestApplyGuideExample(t *testing.T) {
	f := newApplyFixture(t)
	guide, err := os.ReadFile("../../docs/guides/apply.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```toml\n(.*?)```").FindStringSubmatch(string(guide))[1]
	example = strings.ReplaceAll(example, "/var/backups/covey", filepath.Join(f.dir, "backups"))
	f.run("backup", "key", "--new", "--key-file", filepath.Join(f.dir, "backup.key"))

	planned := decoded[setupfile.Result](t, "", "apply", f.write("setup.toml", example), "--dry-run", "--data", f.data)
	if !planned.Changed || exists(filepath.Join(f.dir, "backups")) || strings.Contains(f.run("audit"), "cli") {
		t.Fatalf("the dry run planned nothing, or changed something: %+v", planned)
	}
	out := f.converge(example)
	for _, change := range planned.Changes {
		wantText(t, out, change.String())
	}
	wantText(t, out, "  https://mail.example.org/")
	audit := f.run("audit", "--json")
	wantText(t, audit, "cluster.set", "domain.add", "user.add", "role.set", "user.invite", "alias.add", "backup.set")
	if strings.Contains(out+audit, "trombone") || strings.Contains(out+audit, "AGE-SECRET") {
		t.Error("a secret was printed or logged")
	}
	if alice := f.user("alice@example.org"); alice.Quota != 10<<30 || alice.InvitationExpires.IsZero() || alice.Role != admin.DomainAdmin {
		t.Errorf("alice is %+v", alice)
	}
	if quota := f.user("admin@example.org").Quota; quota != 2<<30 {
		t.Errorf("the file's default quota was not used: %d", quota)
	}
}

func TestApplyNormalizedValuesDoNotDiffer(t *testing.T) {
	newApplyFixture(t).converge(`domain = [{name = "BÜCHER.example", require_two_factor = true}, {name = "Old.example"}]
alias = [
  {address = "outer@bücher.example", targets = ["Inner@bücher.example", "ANN+x@old.example", "Far@Example.NET", "far@example.net"], list = true},
  {address = "inner@xn--bcher-kva.example", targets = ["ann@Bücher.example"]},
  {address = "all@bücher.example", targets = ["@bücher.example"], members_only = false},
  {address = "@old.example", targets = ["@bücher.example"]},
]
[settings]
client_hostname = "MAIL.Bücher.example."
webmail_url = "https://mail.example.org/"
authserv_id = ""
time_zone = ""
quota = "1500M"
rebuild_after = "90m"
keep_deleted = "36h"
shards = 3.0
hourly_send_limit = "none"
junk_expiry = "off"
[[account]]
address = "Ann@bücher.example"
quota = -1
role = "domain-admin"
domains = ["old.example", "Bücher.example", "xn--bcher-kva.example"]
`)
}

func TestApplyInvalidFileChangesNothing(t *testing.T) {
	f := newApplyFixture(t)
	f.converge("[[domain]]\nname='have.example'\n[[account]]\naddress='user@have.example'\n[[alias]]\naddress='alias@have.example'\ntargets=['user@have.example']")
	f.write("weak", "password")
	var deep, wide strings.Builder
	for i := range 11 {
		fmt.Fprintf(&deep, "[[alias]]\naddress='a%d@example.org'\ntargets=['a%d@example.org']\n", i, i+1)
	}
	for i := range 501 {
		fmt.Fprintf(&wide, "'u%d@example.net',", i)
	}
	before := f.run("audit", "--json")
	for _, c := range []struct {
		text string
		line int // in text
		want string
	}{
		{"[settings]\nreplicas = 2", 2, "1, 3 or 5"},
		{"[settings]\nshards = 1", 2, "cannot reduce"},
		{"[settings]\ntime_zone = 'Mars/Olympus'", 2, "time_zone"},
		{"[[domain]]\nname = 'EXAMPLE.org'", 2, "also declared on line 2"},
		{"[[account]]\naddress = 'Admin@example.org'", 2, "also declared on line 4"},
		{"[[account]]\naddress = 'a@unknown.example'", 2, "does not exist"},
		{"[[account]]\naddress = 'alias@have.example'", 2, "is an alias"},
		{"[[account]]\naddress = 'a@example.org'\npassword_file = 'weak'\n[settings]\nstrict_passwords = true", 3, "too common"},
		{"[[account]]\naddress = 'a@example.org'\nrole = 'domain-admin'\ndomains = ['unknown.example']", 4, "does not exist"},
		{"[[account]]\naddress = 'a@example.org'\ninvite = true", 3, "no node serves HTTPS"},
		{"[[account]]\naddress = 'a@example.org'\ninvite_to = 'admin@example.org'", 3, "external address"},
		{"[[alias]]\naddress = 'admin@example.org'\ntargets = ['user@have.example']", 2, "also declared"},
		{"[[alias]]\naddress = 'user@have.example'\ntargets = ['admin@example.org']", 2, "is an account"},
		{"[[alias]]\naddress = 'a@example.org'\ntargets = [\n'nobody@example.org']", 4, "does not exist"},
		{"[[alias]]\naddress = 'a@example.org'\ntargets = ['a@example.org']", 3, "loop"},
		{"[[alias]]\naddress = 'a@example.org'\ntargets = ['root@localhost']", 3, "fully qualified"},
		{"[[alias]]\naddress = 'a@example.org'\ntargets = ['@have.example']", 2, "its own domain only"},
		{"[[alias]]\naddress = 'a@example.org'\ntargets = ['@example.org']\nlist = false", 4, "always a list"},
		{"[[alias]]\naddress = '@example.org'\ntargets = ['@example.org']", 3, "for itself"},
		{"[[alias]]\naddress = 'a@example.org'\ntargets = [" + wide.String() + "]", 2, "too large"},
		{deep.String() + "[[account]]\naddress='a11@example.org'", 2, "nested"},
		{"[backup]\nevery = '2h'", 1, "needs the keys"},
		{"[backup]\nevery = '1h'", 1, "needs the keys"}, // the default
		{"[backup]\nto = 'backups'\nkey_file = 'missing.key'", 3, "never generated"},
	} {
		got := fails(t, "", "apply", f.write("setup.toml", applyBase+c.text), "--data", f.data)
		wantText(t, got, fmt.Sprintf("setup.toml: line %d: ", strings.Count(applyBase, "\n")+c.line), c.want)
		if f.run("audit", "--json") != before {
			t.Fatalf("this file changed something:\n%s", c.text)
		}
	}
	if exists(filepath.Join(f.dir, "missing.key")) || exists(filepath.Join(f.dir, "backups")) {
		t.Error("a key or a destination was created")
	}
	f.converge(applyBase + strings.SplitAfterN(deep.String(), "\n", 4)[3] + "[[account]]\naddress='a11@example.org'")
}

func TestApplyToExistingAccounts(t *testing.T) {
	f := newApplyFixture(t)
	f.converge(applyBase + "quota = '1G'\nname = 'Admin'\n[[account]]\naddress = 'other@example.org'")
	f.run("user", "set", "admin@example.org", "--quota", "5G")

	f.write("admin.password", "another-long-password")
	changed := applyBase + "disabled = true\nrole = 'operator'\n"
	wantText(t, f.converge(changed), "disabled false -> true", "line 7", "--grant-roles")
	if u := f.user("admin@example.org"); u.Role != "" || !u.Disabled || u.Quota != 5<<30 || u.Info["name"] != "Admin" {
		t.Errorf("the account is %+v", u)
	}
	wantText(t, f.converge(changed, "--grant-roles"), "role none -> operator")
	f.converge(applyBase, "--grant-roles")
	if f.user("admin@example.org").Role != admin.Operator {
		t.Error("a file without the role removed it")
	}
	if strings.Contains(f.run("audit", "--json", "--operation", "user.set"), `"hash"`) {
		t.Error("the password was set again")
	}
	wantText(t, f.converge("[settings]\nwebmail_url='https://x.example'\n[[account]]\naddress = 'other@example.org'\ninvite = true"), "only new accounts are invited")
	if !f.user("other@example.org").InvitationExpires.IsZero() {
		t.Error("an existing account was invited")
	}
}

func TestApplyAfterRemovalAndRename(t *testing.T) {
	f := newApplyFixture(t)
	file := applyBase + "[[alias]]\naddress = 'postmaster@example.org'\ntargets = ['admin@example.org']\n"
	f.converge(file)
	f.run("user", "remove", "admin@example.org", "--yes")
	wantText(t, f.converge(file), "without the mail of the removed account", "add targets admin@example.org")
	aliases := decoded[[]admin.Alias](t, "", "alias", "list", "--data", f.data)
	if diff := cmp.Diff([]string{"admin@example.org"}, aliases[0].Targets); diff != "" {
		t.Errorf("the alias does not reach the new account: %s", diff)
	}

	f.run("user", "rename", "admin@example.org", "root@example.org")
	wantText(t, fails(t, "", "apply", f.write("setup.toml", file), "--data", f.data), "line 4", "renamed")
	f.converge(strings.Replace(file, "admin@", "root@", 1))
}

func TestApplyFromStandardInput(t *testing.T) {
	f := newApplyFixture(t)
	wantText(t, ok(t, "\ufeff[[domain]]\r\nname = 'example.org'\r\n", "apply", "-", "--data", f.data), "create domain example.org", "1 change made")
	wantText(t, fails(t, "", "apply", "-", "--data", f.data), "standard input is empty")
}

func TestApplyBackup(t *testing.T) {
	f := newApplyFixture(t)
	key := f.write("backup.key", f.run("backup", "key", "--new"))
	status := func() admin.BackupStatus {
		return decoded[admin.BackupStatus](t, "", "backup", "set", "--data", f.data)
	}
	file := func(dir, rest string) string {
		return fmt.Sprintf("[backup]\nto = %q\nkey_file = %q\n%s", dir, key, rest)
	}

	other := serve(t)
	foreign := filepath.Join(f.dir, "foreign")
	if r := covey(t, "", "backup", "run", "--to", foreign, "--key-file", key, "--data", other); r.code != 0 {
		t.Fatal(r.err)
	}
	wantText(t, f.converge(file(foreign, "")), "only other clusters' backups")
	if status().Setting != nil {
		t.Fatal("backups to another cluster's repository were started")
	}
	wantText(t, fails(t, "", "apply", f.write("setup.toml", applyBase+file(f.dir, "")), "--data", f.data), "line 7", "not empty")
	if strings.Contains(f.run("domain", "list"), "example.org") {
		t.Error("an unusable destination did not prevent the other changes")
	}

	f.converge(file("first/", "every = '120m'\nat = '02:30'\nkeep = '48h'"))
	wantText(t, f.apply(file("first", "every = 7200\nkeep = '2d'")), "nothing changed")
	f.run("backup", "set", "--pause")
	wantText(t, f.converge(file("second", "every = '1d'")), "stay paused")
	if s := status(); s.State != admin.BackupPaused || s.Setting.Every != 86400 || s.Setting.At != 9000 || filepath.Base(s.Setting.Destination) != "second" {
		t.Errorf("backups are %s with %+v", s.State, s.Setting)
	}
}

func TestSecretPassword(t *testing.T) {
	t.Parallel()
	file, other := filepath.Join(t.TempDir(), "password"), filepath.Join(t.TempDir(), "password")
	fails(t, "", "secret", "password", "--show", file)
	if out := ok(t, "", "secret", "password", file); out != "" {
		t.Errorf("printed %q", out)
	}
	first := ok(t, "", "secret", "password", "--show", file)
	ok(t, "", "secret", "password", file)
	ok(t, "", "secret", "password", other)
	if len(first) < 20 || ok(t, "", "secret", "password", "--show", file) != first || ok(t, "", "secret", "password", "--show", other) == first {
		t.Error("the password is short, was replaced, or is not random")
	}
}

func TestApplyAfterRestore(t *testing.T) {
	t.Parallel()
	f := &applyFixture{t: t, dir: t.TempDir()}
	f.write("admin.password", "plum-trombone-glacier")
	key := f.write("backup.key", ok(t, "", "backup", "key", "--new"))
	repository := filepath.Join(f.dir, "backups")
	setupFile := f.write("first.toml", "invalid")
	f.data = serveWith(t, func(cfg *node.Config) { cfg.Cluster.SetupFile = setupFile })
	servertest.WaitFor(t, "status shows the error", func() bool {
		return strings.Contains(covey(t, "", "status", "--data", f.data).out, "first.toml: line 1")
	})
	f.run("backup", "set", "--to", repository, "--key-file", key)
	servertest.WaitFor(t, "a backup has the setting", func() bool {
		good := decoded[admin.BackupStatus](t, "", "backup", "set", "--data", f.data).LastGood
		return good != nil && good.Scheduled
	})

	restored := t.TempDir()
	f.data = restored
	f.run("restore", "--from", repository, "--key-file", key)
	log := newLines()
	serveWith(t, func(cfg *node.Config) {
		cfg.Node.Data = restored
		cfg.Cluster.SetupFile = f.write("second.toml", applyBase)
		cfg.Logger = logger(log, false)
	})
	log.await(t, "ignoring [cluster] setup_file")

	wantText(t, f.converge("[backup]\nto = 'elsewhere'\nkey_file = 'backup.key'\nevery = '2h'"), "stay paused", "destination is left")
	if s := decoded[admin.BackupStatus](t, "", "backup", "set", "--data", restored); !s.Inherited || s.State != admin.BackupPaused || s.Setting.Destination != repository {
		t.Errorf("backups are %s with %+v", s.State, s.Setting)
	}
}

func TestApplyToS3AfterFailure(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	server.Setenv(commandEnv{t})
	f := &applyFixture{t: t, data: serve(t), dir: t.TempDir()}
	f.write("backup.key", ok(t, "", "backup", "key", "--new"))
	file := "[[domain]]\nname = 'example.org'\n[backup]\nto = 's3://" + s3test.Bucket + "/mail/'\nkey_file = 'backup.key'"
	server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		isWriteTest := strings.Contains(r.URL.Path, "write-test")
		if isWriteTest {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		}
		return isWriteTest
	})
	r := covey(t, "", "apply", f.write("setup.toml", file), "--data", f.data)
	if r.code != 1 {
		t.Errorf("status %d after a failed change", r.code)
	}
	wantText(t, r.out+r.err, "create domain example.org", "line 3", "cannot write backups")

	server.Intercept(nil)
	wantText(t, f.converge(file), "create backup", "1 change made")
	setenv(t, "AWS_SECRET_ACCESS_KEY", "rotated")
	wantText(t, f.converge(file), "new endpoint, key or credentials")
	setenv(t, "AWS_ACCESS_KEY_ID", "")
	setenv(t, "AWS_SECRET_ACCESS_KEY", "")
	wantText(t, f.apply(file), "nothing changed")
}

func TestApplyDoesNotTakeOverExternalAccount(t *testing.T) {
	f := newApplyFixture(t)
	f.run("domain", "add", "example.org")
	source := fmt.Sprintf("url = 'sqlite:%s'\naccount = \"SELECT '{PLAIN}secret' AS password WHERE :local = 'admin'\"\n", f.write("users.db", ""))
	if _, err := call(t.Context(), dataFlags{Data: f.data}, ops.AccountsSet, admin.AccountsRequest{Setting: source}); err != nil {
		t.Fatal(err)
	}
	wantText(t, f.converge(applyBase+"quota = '1G'\nrole = 'operator'"), "comes from SQL or LDAP", "--grant-roles")
	if u := f.user("admin@example.org"); u.Origin == "" || u.Role != "" {
		t.Errorf("the account is %+v", u)
	}
}

func TestDomainLanguage(t *testing.T) {
	f := newApplyFixture(t)
	expect := func(language string) {
		t.Helper()
		got := decoded[[]admin.Domain](t, "", "domain", "list", "--data", f.data)[0]
		if got.Language != language || !got.RequireTwoFactor {
			t.Errorf("got %+v, want the language %q and two-factor authentication", got, language)
		}
	}
	f.converge(`domain = [{name = "example.org", language = "DE", require_two_factor = true}]`)
	expect("de")
	f.run("domain", "set", "example.org", "--language", "ja")
	fails(t, "", "domain", "set", "unknown.example", "--language", "ja", "--data", f.data)
	for _, flags := range [][]string{nil, {"--language", "tlh", "--require-two-factor", "off"}} {
		r := covey(t, "", append([]string{"domain", "set", "example.org", "--data", f.data}, flags...)...)
		if r.code == 0 || !strings.Contains(r.err, "--language") {
			t.Errorf("%q: %+v", flags, r)
		}
	}
	f.run("domain", "set", "example.org", "--require-two-factor", "on")
	f.converge(`domain = [{name = "example.org"}]`)
	expect("ja")
	if got := f.run("domain", "list"); !strings.HasSuffix(got, " ja\n") {
		t.Errorf("the list lacks the language:\n%s", got)
	}
	f.converge(`domain = [{name = "example.org", language = "en"}]`)
	expect("")
}
