package process

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"
)

// A Demo is a running `covey demo`.
type Demo struct {
	Cmd     *exec.Cmd
	Input   io.WriteCloser
	TempDir string // its TMPDIR

	t      testing.TB
	output tail
	seen   int // bytes of output that Await has consumed
}

// StartDemo starts a demo and waits for its instructions. It is killed when the test ends.
func StartDemo(t testing.TB, bin string, flags ...string) *Demo {
	t.Helper()
	d := &Demo{t: t, TempDir: t.TempDir(), output: tail{maxChunks: maxLog / chunkSize}}
	d.Cmd = exec.CommandContext(t.Context(), bin, append([]string{"demo"}, flags...)...)
	d.Cmd.Env = append(os.Environ(), "TMPDIR="+d.TempDir)
	d.Cmd.Stdout = &d.output
	d.Cmd.Stderr = &d.output
	var err error
	if d.Input, err = d.Cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := d.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Cmd.Wait() })
	d.Await("Press Ctrl-C")
	return d
}

// Type enters a line.
func (d *Demo) Type(line string) {
	d.t.Helper()
	if _, err := io.WriteString(d.Input, line+"\n"); err != nil {
		d.t.Fatal(err)
	}
}

// Await waits for output that matches pattern after the previous match, and returns the submatches.
func (d *Demo) Await(pattern string) []string {
	d.t.Helper()
	re := regexp.MustCompile(pattern)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(20 * time.Millisecond) {
		rest := d.output.String()[d.seen:]
		if at := re.FindStringIndex(rest); at != nil {
			d.seen += at[1]
			return re.FindStringSubmatch(rest)
		}
	}
	d.t.Fatalf("the demo did not print %q:\n%s", pattern, d.output.String())
	return nil
}

// Find returns the first group of each match in the output so far. There must be at least one.
func (d *Demo) Find(pattern string) (found []string) {
	d.t.Helper()
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(d.output.String(), -1) {
		found = append(found, m[1])
	}
	if len(found) == 0 {
		d.t.Fatalf("the demo did not print %q:\n%s", pattern, d.output.String())
	}
	return found
}

// Wait waits for the demo to exit, which it must do successfully.
func (d *Demo) Wait() {
	d.t.Helper()
	if err := d.Cmd.Wait(); err != nil {
		d.t.Fatalf("covey demo: %v\n%s", err, d.output.String())
	}
}
