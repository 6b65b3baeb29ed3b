package covey_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// runSteps runs a script as .ci/run does, with a go command that prints output and exits with status 3.
func runSteps(t *testing.T, script, output string) (string, int) {
	t.Helper()
	if exec.Command("bash", "-c", `: "${PATH@Q}"`).Run() != nil {
		t.Skip("needs bash 4.4")
	}
	// The shell writes the program, because a file that Go has open during a parallel fork cannot be run.
	const prelude = `set -euo pipefail
		printf '#!/bin/sh\nprintenv OUTPUT\nexit 3\n' >"$TMPDIR/go"
		chmod +x "$TMPDIR/go"
		. .ci/steps
	`
	dir := t.TempDir()
	cmd := exec.Command("bash", "-c", prelude+script)
	cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "TMPDIR=" + dir, "CGO_ENABLED=0", "OUTPUT=" + output}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(dir + "/tmp.*"); len(left) > 0 {
		t.Errorf("temporary files remain: %v", left)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func TestFailedCIEndsWithCommandsToRepeat(t *testing.T) {
	t.Parallel()
	const (
		all    = "$RECORD go test ./..."
		testA  = "--- FAIL: TestA (0.00s)\n"
		end    = "FAIL\tm/a\t0.1s\n"
		repeat = "\n    CGO_ENABLED=0 go test m/a -count=1"
		onlyA  = " -run '^(TestA)$'"
	)
	for _, c := range []struct{ name, step, output, want string }{
		{"subtests", all, testA + "    --- FAIL: TestA/x (0s)\n--- FAIL: TestB (0s)\nFAIL\n" + end,
			"FAIL m/a: TestA, TestA/x, TestB" + repeat + " -run '^(TestA|TestB)$'"},
		{"two packages", all, "--- FAIL: TestB (0s)\nFAIL\tm/b\t1s\n" + testA + end,
			"m/b -count=1 -run '^(TestB)$'\nFAIL m/a: TestA" + repeat + onlyA},
		{"log of a passing package", all, "panic: x\nok  \tm/b\t1s\n" + testA + end, ": TestA" + repeat + onlyA},
		{"panic in a test", all, testA + "panic: x [recovered, repanicked]\n" + end, ": TestA" + repeat + onlyA},
		{"panic elsewhere", all, testA + "panic: x\n" + end, ": TestA, crashed" + repeat},
		{"timeout", all, "panic: test timed out after 1s\n\trunning tests:\n\t\tTestA/x (1s)\n\t\tTestB (1s)\n\n\t\tother\n" + end,
			": TestA/x (timed out), TestB (timed out)" + repeat + " -run '^(TestA|TestB)$'"},
		{"build", all, "FAIL\tm/a [build failed]\n", ": build failed" + repeat},
		{"killed", all + " -run X", "signal: killed\n" + end, ": failed outside a test" + repeat + " -run X"},
		{"benchmark", all + " -run '^$' -bench=.", "--- FAIL: BenchmarkA\n" + end, ": BenchmarkA" + repeat + " -run '^$' -bench=."},
		{"variables and flags", "$RECORD CGO_ENABLED=1 LONG_TESTS=1 go -C d test -race -count=1 -run X ./a github.com/b -long", testA + end,
			"\n    CGO_ENABLED=1 LONG_TESTS=1 go -C d test m/a -count=1" + onlyA + " -race -long"},
		{"no package", all, "go: bad go.mod", "status 3\n    CGO_ENABLED=0 go test ./..."},
		{"other command", "$RECORD go run ./chaos 'a b'", "lost mail", "status 3\n    CGO_ENABLED=0 go run ./chaos 'a b'"},
		{"unrecorded step", "go version", "", "s: go version"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			out, status := runSteps(t, "step "+c.step+"; step true", c.output)
			if status != 3 || !strings.Contains(out, c.output) || !strings.HasSuffix(out, c.want+"\n") {
				t.Errorf("got status %d and\n%s\nwant status 3, the step's output, and at the end\n%s", status, out, c.want)
			}
		})
	}
}

func TestPassingCIReportsNoFailure(t *testing.T) {
	t.Parallel()
	out, status := runSteps(t, "step $RECORD echo go test done", "")
	if status != 0 || !strings.HasSuffix(out, "\ngo test done\n") {
		t.Errorf("got status %d and\n%s", status, out)
	}
}

func TestMakefileRecordsEveryTestRun(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("Makefile")
	if err != nil {
		t.Fatal(err)
	}
	goTest := regexp.MustCompile(`^[^#]*\bgo (-C \S+ )?test `)
	recorded := regexp.MustCompile(`^(\t|\w+ = )\$\(RECORD\) `)
	for line := range strings.Lines(string(text)) {
		if goTest.MatchString(line) && !recorded.MatchString(line) {
			t.Errorf("start this command with $(RECORD), so that CI reports its failed tests: %s", line)
		}
	}
}
