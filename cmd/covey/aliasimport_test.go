package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/cmd/covey/internal/aliasimport"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// A tableFixture is a node with the domains x.test and y.test, and three accounts in the first.
type tableFixture struct {
	t    *testing.T
	data string
}

func newTableFixture(t *testing.T) tableFixture {
	t.Parallel()
	f := tableFixture{t, serve(t)}
	f.run("domain add x.test", "domain add y.test", "user add ann@x.test", "user add bob@x.test", "user add cy@x.test")
	return f
}

// run returns the output of the last command.
func (f tableFixture) run(lines ...string) (out string) {
	f.t.Helper()
	for _, line := range lines {
		r := covey(f.t, "secret-1\n", append(strings.Fields(line), "--data", f.data)...)
		if r.code != 0 {
			f.t.Fatalf("covey %s: %+v", line, r)
		}
		out = r.out
	}
	return out
}

func (f tableFixture) importOnce(lines []string, flags ...string) (report aliasImportReport) {
	f.t.Helper()
	args := append([]string{"alias", "import", "-", "--domain", "x.test", "--json", "--data", f.data}, flags...)
	r := covey(f.t, strings.Join(lines, "\n"), args...)
	if err := json.Unmarshal([]byte(r.out), &report); err != nil || (r.code != 0) != (report.Rejected > 0) {
		f.t.Fatalf("%+v: %v", r, err)
	}
	return report
}

// importTable also checks that a dry run predicts the import, and that repeating it changes nothing.
func (f tableFixture) importTable(lines []string) []aliasimport.Result {
	f.t.Helper()
	dry := f.importOnce(lines, "--dry-run")
	first := f.importOnce(lines)
	if diff := cmp.Diff(dry.Entries, first.Entries); diff != "" {
		f.t.Fatalf("%q (-dry run +import):\n%s", lines, diff)
	}
	if again := f.importOnce(lines); again.Added+again.Forwarded > 0 || again.Rejected != first.Rejected {
		f.t.Fatalf("%q: got %+v, and then %+v", lines, first, again)
	}
	return first.Entries
}

// expect imports lines, each of which is paired with its outcome or a part of the reason for rejecting it.
func (f tableFixture) expect(cases [][2]string) {
	f.t.Helper()
	var lines []string
	for _, c := range cases {
		lines = append(lines, c[0])
	}
	results := f.importTable(lines)
	for i, c := range cases {
		if got := results[i]; string(got.Outcome) != c[1] && !strings.Contains(got.Reason, c[1]) {
			f.t.Errorf("%s: got %+v, want %q", c[0], got, c[1])
		}
	}
}

func TestAliasImportOfTables(t *testing.T) {
	f := newTableFixture(t)
	f.run("alias add old@x.test ann@x.test", "alias add board@x.test bob@x.test --members-only")
	staff := filepath.Join(t.TempDir(), "staff")
	if err := os.WriteFile(staff, []byte("ann\nbob\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.expect([][2]string{
		{"mailer-daemon: postmaster", "added"}, {"postmaster: root", "added"}, {"root: ann+root", "added"},
		{"staff: :include:" + staff, "added"}, {"STAFF: bob, ann", "unchanged"},
		{"dir: :include:" + filepath.Dir(staff), "not a regular file"},
		{`ann: \ann, Ann@remote.example`, "forwarded"}, {"bob: cy", "forwarded"}, {"cy: board", "only from its members"},
		{"old: bob", "left as it is"}, {"older: old", "added"}, {"board: bob", "unchanged"},
		{"twice: ann", "differently"}, {"twice: bob", "differently"},
		{"ping: pong", "depends on pong"}, {"pong: ping", "loop"},
		{"tickets: ann, |/bin/rt", "pipe"}, {"help: tickets", "depends on tickets"},
		{"gone: nobody", "does not exist"}, {"empty:", "no targets"}, {"old+*: ann", "patterns"},
	})
	f.expect([][2]string{
		{"y.test anything", "unchanged"}, {"z.test anything", "covey domain add"}, {"a@z.test ann", "unknown domain"},
		{"@x.test cy@y.test", "added"}, {"@y.test %1@x.test", "added"},
		{"cy@x.test cy@x.test", "unchanged"}, {"bob@x.test bob cy", "different forwarding"},
	})
	wantText(t, f.run("alias list staff"), "ann@x.test bob@x.test (list)")
	wantText(t, f.run("alias members list old@x.test"), "ann@x.test")
	wantText(t, f.run("user show ann@x.test --json"), `"keep_copy": true`)
	wantText(t, f.run("user show bob@x.test --json"), `"keep_copy": false`)
}

func TestAliasImportHasTheDirectorysDepthLimit(t *testing.T) {
	f := newTableFixture(t)
	chain := [][2]string{{"n1: ann", "added"}, {"n11: n10", "nested"}}
	for i := 2; i <= 10; i++ {
		chain = append(chain, [2]string{fmt.Sprintf("n%d: n%d", i, i-1), "added"})
	}
	f.expect(chain)
	wantText(t, covey(t, "", "alias", "add", "n11@x.test", "n10@x.test", "--data", f.data).err, "nested")
}

func TestAliasImportRestoresEveryColumn(t *testing.T) {
	f := newTableFixture(t)
	f.run("alias add all@x.test --everyone --no-members-only --except cy@x.test --senders ann@x.test,bob@x.test",
		"alias add pair@x.test ann@x.test bob@x.test", "alias add board@x.test ann@x.test --members-only", "alias add @y.test @x.test")
	want := f.run("alias list --json")
	f.run("alias remove all@x.test", "alias remove pair@x.test", "alias remove board@x.test", "alias remove @y.test")
	f.importTable([]string{
		"address,targets,list,members_only,named_senders,senders,except",
		"all@x.test,'@x.test,true,false,true,ann@x.test bob@x.test,cy@x.test",
		"board@x.test,ann@x.test,false,true,false,,",
		"pair@x.test,ann@x.test bob@x.test,false,false,false,,",
		"'@y.test,'@x.test,false,false,false,,",
	})
	if diff := cmp.Diff(want, f.run("alias list --json")); diff != "" {
		t.Error(diff)
	}
}

func TestAliasImportOfRandomTablesInBothOrders(t *testing.T) {
	f := newTableFixture(t)
	random := rand.New(rand.NewPCG(1, 2))
	names := strings.Fields("ann@x.test bob@x.test cy@x.test ann+a@x.test ann@y.test a@x.test a+b@x.test b@x.test a@y.test @x.test @y.test z@remote.example")
	tables := 60
	if servertest.Quick() {
		tables = 10
	}
	for range tables {
		var lines []string
		for range 6 {
			var words []string
			for range 2 + random.IntN(3)/2 {
				words = append(words, names[random.IntN(len(names))])
			}
			lines = append(lines, strings.Join(words, " "))
		}
		before := f.importOnce(lines, "--dry-run").Entries
		slices.Reverse(lines)
		slices.Reverse(before)
		for i, r := range f.importTable(lines) {
			if (r.Outcome == aliasimport.Rejected) != (before[i].Outcome == aliasimport.Rejected) {
				t.Fatalf("%q: got %+v, but in the other order %+v", lines, r, before[i])
			}
			switch r.Outcome {
			case aliasimport.Added:
				f.run("alias remove " + r.Address)
			case aliasimport.Forwarded:
				f.run("user set --no-forward " + r.Address)
			}
		}
	}
}

func TestAliasImportLeadsToAnApplication(t *testing.T) {
	f := newTableFixture(t)
	f.run("route add application y.test --via 192.0.2.8 --lmtp")
	f.expect([][2]string{
		{"dev@x.test dev@y.test", "added"},
		{"typo@x.test nobody@x.test", "does not exist"},
		{"@y.test ann@x.test", "application route"},
	})
}
