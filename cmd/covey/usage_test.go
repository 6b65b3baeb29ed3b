package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
)

// misused runs a command line that must exit with status 2, and returns its error.
func misused(t *testing.T, args ...string) string {
	t.Helper()
	r := covey(t, "", args...)
	if r.code != 2 || !strings.HasPrefix(r.err, "covey: ") || !strings.Contains(r.err, "See: covey help") {
		t.Fatalf("covey %s: status %d, %q; want 2 and an error", strings.Join(args, " "), r.code, r.err)
	}
	return r.err
}

func TestUsageErrorsNeedNoNode(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"user set ann@example.org":              "nothing to change",
		"user set ann@example.org --field room": "KEY=VALUE",
	} {
		if got := misused(t, append(strings.Fields(args), "--data", t.TempDir())...); !strings.Contains(got, want) {
			t.Errorf("covey %s: %q, want %q", args, got, want)
		}
	}
}

func TestImportWithoutRows(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"", "\n\n", "# nobody\n", "address,password\n", "\ufeffaddress;password\r\n;\r\n"} {
		r := covey(t, file, "user", "import", "-", "--dry-run")
		if r.code != 0 || !strings.Contains(r.err, "contains no accounts") {
			t.Errorf("import of %q: status %d, %q", file, r.code, r.err)
		}
	}
}

func TestShortPasswordsAndAuditLog(t *testing.T) {
	t.Parallel()
	log := newLines()
	dir := serveWith(t, func(cfg *node.Config) { cfg.Logger = slog.New(slog.NewTextHandler(log, nil)) })
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	for _, tt := range []struct{ in, args string }{
		{"¶\n", "user add ann@example.org"},
		{"¶¶¶¶¶\n", "passwd ann@example.org"},
		{"", "passwd ann@example.org --hash {PLAIN}¶"},
		{"ann@example.org ¶\n", "user import -"},
	} {
		if r := covey(t, tt.in, append(strings.Fields(tt.args), "--data", dir)...); r.code != 0 || !strings.Contains(r.err, "easy to guess") {
			t.Errorf("covey %s: status %d, %q; want a warning", tt.args, r.code, r.err)
		}
	}
	ok(t, "", "user", "remove", "ann@example.org", "--data", dir)
	log.await(t, "operation=user.remove outcome=ok request.name=ann@example.org")
	fails(t, "", "user", "remove", "ann@example.org", "--data", dir)
	log.await(t, `operation=user.remove outcome="failed: not found"`)
	for text, want := range map[string]bool{"operation=domain.add": true, "operation=user.set": true, "operation=user.import": true, "operation=user.show": false, "¶": false} {
		if strings.Contains(log.String(), text) != want {
			t.Errorf("log contains %q: %v, want %v\n%s", text, !want, want, log)
		}
	}
}
