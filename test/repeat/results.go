package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// An event is a line of go test -json.
type event struct {
	Action string
	Test   string // empty for the package; Parent/child for a subtest
	Output string
}

// maxOutput is the number of bytes that are kept of the output of one run.
const maxOutput = 32 << 10

// An excerpt is the beginning of some output, which is where a failure or a panic is explained.
type excerpt string

func (e *excerpt) add(text string) {
	if room := maxOutput - len(*e); room > 0 && !strings.HasPrefix(text, "=== ") {
		*e += excerpt(text[:min(len(text), room)])
	}
}

// The results of a batch.
type results struct {
	tests  map[string]*tally
	output excerpt // what belongs to no test, such as the compiler's errors
	failed bool    // go test has failed
	ended  bool    // the test binary has reached the end of its tests
}

// A tally counts the runs of a test.
type tally struct {
	started, passed, failed, skipped int
	skippedSubtests                  int

	output       excerpt // of the latest run
	firstFailure excerpt
}

func newResults(tests []string) *results {
	r := &results{tests: make(map[string]*tally)}
	for _, name := range tests {
		r.tests[name] = new(tally)
	}
	return r
}

func (r *results) record(e event) {
	name, _, isSubtest := strings.Cut(e.Test, "/")
	t := r.tests[name]
	if t == nil {
		r.output.add(e.Output)
		r.ended = r.ended || e.Output == "PASS\n" || e.Output == "FAIL\n"
		return
	}
	t.output.add(e.Output)
	if isSubtest {
		if e.Action == "skip" {
			t.skippedSubtests++
		}
		return
	}
	switch e.Action {
	case "run":
		t.started++
		t.output = ""
	case "pass":
		t.passed++
	case "skip":
		t.skipped++
	case "fail":
		t.failed++
		if t.failed == 1 {
			t.firstFailure = t.output
		}
	}
}

// A summary collects the outcomes of all batches.
type summary struct {
	passed        int
	skipped       []string
	partlySkipped []string
	failures      []string
}

// add counts the tests of a batch, and prints the output of those that have failed.
func (s *summary) add(out io.Writer, b batch, r *results) {
	testFailed := false
	for _, name := range b.tests {
		t := r.tests[name]
		finished := t.passed + t.failed + t.skipped
		label := b.dir + " " + name
		switch {
		case t.failed > 0:
			testFailed = true
			fmt.Fprint(out, t.firstFailure)
			s.fail(fmt.Sprintf("%s: failed %d of %d runs", label, t.failed, finished), b.command(name))
		case t.started == 0 && (r.ended || !r.failed):
			s.skipped = append(s.skipped, label+": excluded by a build constraint or by TestMain")
		case finished < b.opts.count: // the build has failed, or a test has hung or crashed
			if t.started > finished {
				fmt.Fprint(out, t.output)
			}
			s.fail(fmt.Sprintf("%s: finished only %d of %d runs", label, finished, b.opts.count), b.command(name))
		case t.skipped > 0:
			reason, _, _ := strings.Cut(strings.TrimSpace(string(t.output)), "\n")
			s.skipped = append(s.skipped, fmt.Sprintf("%s: %d of %d runs: %s", label, t.skipped, finished, reason))
		case t.skippedSubtests > 0:
			s.partlySkipped = append(s.partlySkipped, fmt.Sprintf("%s: %d runs of subtests", label, t.skippedSubtests))
		default:
			s.passed++
		}
	}
	if r.failed && !testFailed { // for example, TestMain has found a leaked goroutine
		fmt.Fprint(out, r.output)
		s.fail(b.dir+": the package has failed", b.command(b.tests...))
	}
}

func (s *summary) fail(problem, command string) {
	s.failures = append(s.failures, problem+"\n\t"+command)
}

var errFailed = errors.New("some tests have failed")

// print lists all tests that did not pass every run. It returns errFailed if there were failures.
func (s *summary) print(out io.Writer) error {
	fmt.Fprintln(out)
	for _, line := range s.skipped {
		fmt.Fprintln(out, "SKIPPED", line)
	}
	for _, line := range s.partlySkipped {
		fmt.Fprintln(out, "PARTLY SKIPPED", line)
	}
	for _, line := range s.failures {
		fmt.Fprintln(out, "FAILED", line)
	}
	fmt.Fprintf(out, "%d passed, %d skipped, %d partly skipped, %d failed\n", s.passed, len(s.skipped), len(s.partlySkipped), len(s.failures))
	if len(s.failures) > 0 {
		return errFailed
	}
	return nil
}
