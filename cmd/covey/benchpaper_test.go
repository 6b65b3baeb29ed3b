package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/bench/paper"
)

// Three systems of one node and of two, with real programs, and nothing of them is left.
func TestBenchPaperQuick(t *testing.T) {
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("it fetches packages and takes a minute: make scenarios-long runs it")
	}
	dir, kept := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", dir)
	page, resume := filepath.Join(kept, "page"), filepath.Join(kept, "run")
	args := []string{"bench", "paper", "--quick", "--json", "--html=" + page, "--resume=" + resume}
	var out, errs bytes.Buffer
	code := run(t.Context(), args, stdio{strings.NewReader(""), &out, &errs, environOf(t)})
	if strings.Contains(errs.String(), paper.ErrMissing.Error()) {
		t.Skip(errs.String())
	}
	if code != 0 {
		t.Fatalf("exit %d\n%s\n%s", code, &errs, &out)
	}
	var res paper.Result
	if err := json.Unmarshal(out.Bytes(), &res); err != nil {
		t.Fatal(err)
	}
	if len(res.Runs) != 6 || res.Measures {
		t.Errorf("%d loads, and it says %v of being a measurement", len(res.Runs), res.Measures)
	}
	if len(res.Peaks) != 6 || res.Peaks[0].PerSecond != res.Runs[0].PerSecond {
		t.Errorf("figures %+v", res.Peaks)
	}
	for _, r := range res.Runs {
		if r.Sent != 50 || r.PerSecond <= 0 || r.CPU <= 0 {
			t.Errorf("%+v", r)
		}
	}
	if text, err := os.ReadFile(page); err != nil || !bytes.Contains(text, []byte("Postfix into Dovecot")) {
		t.Errorf("report: %v\n%s", err, text)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/cpu"} { // of version 2, and 1
		if left, _ := filepath.Glob(fmt.Sprintf("%s/covey-paper-%d-*", dir, os.Getpid())); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
	}
	// What is done is not done again: another load would have other times.
	var again bytes.Buffer
	errs.Reset()
	if code := run(t.Context(), args, stdio{strings.NewReader(""), &again, &errs, environOf(t)}); code != 0 || again.String() != out.String() {
		t.Errorf("a run that is done was not taken from %s: exit %d\n%s\n%s\nwant\n%s", resume, code, &errs, &again, &out)
	}
}

// Each of two runs would write over what the other has done.
func TestBenchPaperResumesOneRunAtATime(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "run")
	c := benchPaperCmd{Resume: dir}
	unlock, err := c.resume(new(paper.Config))
	if err != nil {
		t.Fatal(err)
	}
	if got := fails(t, "", "bench", "paper", "--quick", "--resume", dir); !strings.Contains(got, "another run") {
		t.Errorf("%q, want that another run is there", got)
	}
	unlock()
	if unlock, err = c.resume(new(paper.Config)); err != nil {
		t.Fatalf("after that run: %v", err)
	}
	unlock()
}

func TestBenchPaperRefusesWhatMakesNoSense(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // what is not refused must not begin: it takes an hour
	for args, want := range map[string]string{
		"--systems=sendmail": "unknown system",
		"--nodes=17":         "between 1 and 16",
		"--cpus=1000":        "for the load",
		"--users=1":          "users",
		"--size=10":          "size",
		"--time=1m":          "must last longer",
		"--cpus=0.01":        "below 0.05",

		"--systems=covey-3 --nodes=2": "needs at least 3 nodes",
	} {
		var errs bytes.Buffer
		code := run(ctx, append([]string{"bench", "paper"}, strings.Fields(args)...), stdio{strings.NewReader(""), io.Discard, &errs, environOf(t)})
		if code != 1 || !strings.Contains(errs.String(), want) {
			t.Errorf("%s: exit %d, %q, want %q", args, code, &errs, want)
		}
	}
}
