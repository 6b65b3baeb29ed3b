package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// A repo is a Git repository with a Go module.
type repo struct {
	t    *testing.T
	root string
}

func newRepo(t *testing.T) repo {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	r := repo{t, t.TempDir()}
	r.git("init", "-q")
	r.write("go.mod", "module example.org/m\n\ngo 1.24\n")
	return r
}

func (r repo) git(args ...string) {
	r.t.Helper()
	if _, err := git(r.root, args...); err != nil {
		r.t.Fatal(err)
	}
}

func (r repo) commit(tag string) {
	r.t.Helper()
	r.git("add", "-A")
	r.git("-c", "user.name=Ann", "-c", "user.email=ann@example.org", "-c", "commit.gpgsign=false", "commit", "-qm", tag)
	r.git("branch", tag)
}

func (r repo) write(file, text string) {
	r.t.Helper()
	file = filepath.Join(r.root, file)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r repo) writeTests(file string, decls ...string) {
	r.t.Helper()
	r.write(file, "package p\n\nimport \"testing\"\n\n"+strings.Join(decls, "\n\n")+"\n")
}

func (r repo) repeat(args ...string) (string, error) {
	r.t.Helper()
	opts, err := parseArgs(args)
	if err != nil {
		r.t.Fatal(err)
	}
	opts.root = r.root
	var out strings.Builder
	err = run(opts, &out)
	return out.String(), err
}

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("the output lacks %q:\n%s", part, got)
		}
	}
}

func TestFindsAddedAndChangedTests(t *testing.T) {
	r := newRepo(t)
	const same, moved = `func TestSame(t *testing.T) { t.Log(1) }`, `func TestMoved(t *testing.T) { t.Log(2) }`
	r.writeTests("a/a_test.go", same,
		`func TestLayout(t *testing.T) { t.Log(1, 2); t.Log(3) }`,
		`func TestEdited(t *testing.T) { t.Log("a b") }`,
		`func TestRemoved(t *testing.T) {}`)
	r.writeTests("a/old_test.go", moved)
	r.writeTests("b/b_test.go", `func TestUncommitted(t *testing.T) { t.Log(1 + 2) }`)
	r.commit("base")

	r.writeTests("a/a_test.go", same,
		"// A comment.\nfunc TestLayout(t *testing.T) {\n\tt.Log(\n1, // one\n2,\n)\n\tt.Log(3)\n}",
		`func TestEdited(t *testing.T) { t.Log("a  b") }`,
		`func FuzzAdded(f *testing.F) {}`,
		`func TestMain(m *testing.M) {}`,
		`func Testify(t *testing.T) {}`,
		`func BenchmarkAdded(b *testing.B) {}`,
		`func (suite) TestMethod(t *testing.T) {}`)
	r.git("mv", "a/old_test.go", "a/new_test.go")
	r.writeTests("a/testdata/sample_test.go", `func TestSample(t *testing.T) {}`)
	r.commit("next")
	r.writeTests("b/b_test.go", `func TestUncommitted(t *testing.T) { t.Log(1 - 2) }`)
	r.writeTests("root_test.go", same)

	got, err := changedTests(r.root, "base")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string][]string{".": {"TestSame"}, "a": {"FuzzAdded", "TestEdited"}, "b": {"TestUncommitted"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("changed tests (-want +got):\n%s", diff)
	}
	if out, err := r.repeat("-since", "base", "-list", "-run", "Edited|Same"); err != nil || out != ".: TestSame\na: TestEdited\n" {
		t.Errorf("-list printed %q, %v", out, err)
	}
	if _, err := changedTests(r.root, "unknown"); err == nil {
		t.Error("an unknown commit is accepted")
	}
}

func TestDirectoriesIncludeThoseBelow(t *testing.T) {
	opts, err := parseArgs([]string{"-since", "base", "./..."})
	if err != nil || !opts.selects("node", "TestA") {
		t.Fatalf("./... does not select everything: %v", err)
	}
	opts.dirs = []string{"node"}
	for dir, want := range map[string]bool{"node": true, "node/admin": true, "nodes": false, ".": false} {
		if got := opts.selects(dir, "TestA"); got != want {
			t.Errorf("node selects %s: %v, want %v", dir, got, want)
		}
	}
}

func TestClusterTestsGetTheirFlag(t *testing.T) {
	for args, want := range map[string]string{
		"-since base -- -nightly": "LONG_TESTS=1 COVEY_SCENARIOS=1 go -C node/nodetest test -count 20 -timeout 2h0m0s -run '^(TestA|TestB)$' -long -nightly",
		"-since base -quick":      "LONG_TESTS= COVEY_SCENARIOS= go -C node/nodetest test -count 20 -timeout 2h0m0s -run '^(TestA|TestB)$'",
	} {
		opts, err := parseArgs(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		if got := (batch{opts: opts, dir: "node/nodetest"}).command("TestA", "TestB"); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", args, got, want)
		}
	}
}

func TestReportsEachOutcome(t *testing.T) {
	r := newRepo(t)
	const old = `func TestOld(t *testing.T) { t.Error("an unchanged test has run") }`
	r.writeTests("a/old_test.go", old)
	r.commit("base")
	r.writeTests("a/a_test.go", `var runs int`,
		`func TestFlaky(t *testing.T) { runs++; if runs == 2 { t.Error("bad luck") } }`,
		`func TestDocker(t *testing.T) { t.Skip("needs Docker") }`,
		`func TestBrowsers(t *testing.T) { t.Run("webkit", func(t *testing.T) { t.Skip() }) }`)
	r.write("a/long_test.go", `package p
		import ("os"; "testing")
		func TestLong(t *testing.T) { if os.Getenv("LONG_TESTS") == "" || os.Getenv("COVEY_SCENARIOS") == "" { t.Skip() } }`)
	r.writeTests("a/a_plan9_test.go", `func TestPlan9(t *testing.T) {}`)

	out, err := r.repeat("-since", "base", "-count", "3", "-load", "1")
	if !errors.Is(err, errFailed) {
		t.Errorf("got %v, want %v", err, errFailed)
	}
	wantText(t, out, "bad luck",
		"FAILED a TestFlaky: failed 1 of 3 runs\n\tLONG_TESTS=1 COVEY_SCENARIOS=1 go -C a test -count 3 -timeout 2h0m0s -run '^(TestFlaky)$'\n",
		"SKIPPED a TestDocker: 3 of 3 runs: a_test.go:9: needs Docker\n",
		"SKIPPED a TestPlan9: excluded",
		"PARTLY SKIPPED a TestBrowsers: 3 runs of subtests",
		"1 passed, 2 skipped, 1 partly skipped, 1 failed\n")
}

func TestReportsFailuresOutsideTests(t *testing.T) {
	servertest.TakesLong(t)
	r := newRepo(t)
	r.commit("base")
	const good = `func TestGood(t *testing.T) {}`
	r.writeTests("broken/a_test.go", `func TestBroken(t *testing.T) { missing() }`)
	r.writeTests("crash/a_test.go", `func TestCrash(t *testing.T) { go panic("out of range"); select {} }`, good)
	r.writeTests("good/a_test.go", good)
	r.write("leak/a_test.go", `package p
		import ("os"; "testing")
		func TestMain(m *testing.M) { m.Run(); println("found a goroutine"); os.Exit(1) }
		`+good)

	out, err := r.repeat("-since", "base", "-count", "2", "-load", "0")
	if !errors.Is(err, errFailed) {
		t.Errorf("got %v, want %v", err, errFailed)
	}
	wantText(t, out, "undefined: missing", "FAILED broken TestBroken: finished only 0 of 2 runs",
		"panic: out of range", "FAILED crash TestCrash", "FAILED crash TestGood: finished only 0 of 2 runs",
		"found a goroutine", "FAILED leak: the package has failed")

	r.git("clean", "-fdq", "broken", "crash", "leak")
	out, err = r.repeat("-since", "base", "-count", "2", "-load", "0")
	if err != nil {
		t.Error(err)
	}
	wantText(t, out, "1 passed, 0 skipped, 0 partly skipped, 0 failed\n")
}
