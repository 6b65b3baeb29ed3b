package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// The whole load against a node of its own, which leaves nothing behind. The profiles
// that are not tried do what these do.
func TestBenchMixQuick(t *testing.T) {
	servertest.TakesLong(t)
	for _, tt := range []struct{ profile, label string }{
		{"sm01", "SM01-profile load, not a SPECmail result"}, {"today", "2017 message sizes, read via IMAP, not a SPECmail result"},
	} {
		if os.Getenv("COVEY_SCENARIOS") == "" && tt.profile != "sm01" {
			continue
		}
		dir := t.TempDir()
		t.Setenv("TMPDIR", dir)
		t.Setenv("COVEY_OUTBOUND_RESOLVER", "none of the node's business")
		var out, errs bytes.Buffer // the latter has progress, on a slow machine
		kept := t.TempDir()
		args := []string{"bench", "mix", "--html=" + kept + "/page", "--resume=" + kept + "/run", "--quick", "--warmup=200ms", "--measure=2s", "--cooldown=300ms", "--json", "--profile=" + tt.profile}
		if exit := run(t.Context(), args, stdio{strings.NewReader(""), &out, &errs, environOf(t)}); exit != 0 {
			t.Fatalf("%s: exit %d: %s", tt.profile, exit, &errs)
		}
		var res bench.MixResult
		if err := json.Unmarshal(out.Bytes(), &res); err != nil {
			t.Fatal(err)
		}
		if page, err := os.ReadFile(kept + "/page"); err != nil || !bytes.Contains(page, []byte("not a SPECmail result")) {
			t.Errorf("%s: %v in the report\n%s", tt.profile, err, page)
		}
		if earlier, _, err := resume[bench.MixResult](kept + "/run"); err != nil || earlier == nil || earlier.MixSettings != res.MixSettings {
			t.Errorf("%s: %v, kept %+v", tt.profile, err, earlier)
		}
		if res.Label != tt.label || len(res.Loads) != 1 || res.Filled == 0 || !res.ColdStart || res.FirstLogins.P50 == 0 {
			t.Fatalf("%s: %+v", tt.profile, res)
		}
		load := res.Loads[0]
		// On a machine that does much else, 20 mailboxes may all be open.
		failed := slices.ContainsFunc(load.Failures, func(f bench.FailureClass) bool { return !strings.HasPrefix(f.What, "start: ") })
		if failed || load.Server == nil || load.Generator == 0 {
			t.Errorf("%s: failures %+v, server %v", tt.profile, load.Failures, load.Server)
		}
		for _, row := range load.Rows {
			if row.Count == 0 && row.Name != "delivery time" { // of few messages one is rarely looked for
				t.Errorf("%s: %s was not counted", tt.profile, row.Name)
			}
		}
		errs.Reset()
		if exit := run(t.Context(), args, stdio{strings.NewReader(""), &out, &errs, environOf(t)}); exit != 0 || !strings.Contains(errs.String(), "resuming the run of") {
			t.Errorf("%s: once more: exit %d, %s", tt.profile, exit, &errs)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	}
}

// An interrupted command ends the node too, and removes its folder.
func TestBenchMixInterrupted(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := &benchMixCmd{Profile: "sm01", Quick: true}
	cfg := c.config()
	var err error
	if cfg.Sink, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	cluster, err := startBenchCluster(ctx, benchSetup{nodes: 1, accounts: thirdparty.Accounts("user", cfg.Users), smarthost: cfg.Sink.Addr().String(), resolver: noResolver})
	if err != nil {
		t.Fatal(err)
	}
	cluster.configure(&cfg)
	n := cluster.nodes[0]
	cancel()
	if err := c.measure(ctx, stdio{strings.NewReader(""), io.Discard, io.Discard, environOf(t)}, cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("measured after the end: %v", err)
	}
	if err := cluster.stop(); err != nil || n.cmd.ProcessState == nil {
		t.Errorf("stopped %v: %v", n.cmd.ProcessState, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// When nobody reads the result, as behind head, the node ends and its folder is removed all the same.
func TestBenchMixUnread(t *testing.T) {
	servertest.TakesLong(t)
	dir := t.TempDir()
	program, err := os.Executable() // see TestMain
	if err != nil {
		t.Fatal(err)
	}
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = read.Close()
	defer write.Close()
	cmd := exec.CommandContext(t.Context(), program, "bench", "mix", "--quick", "--warmup=200ms", "--measure=1s", "--cooldown=300ms")
	var errs bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TMPDIR="+dir), write, &errs
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != 1 || !strings.Contains(errs.String(), "broken pipe") {
		t.Errorf("%v: %s", err, &errs)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// What a run is to write, and go on from, is looked at before anything starts.
func TestBenchMixFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	kept := dir + "/kept"
	if err := os.WriteFile(kept, []byte("no run"), 0o644); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"no such file":      {"--html=" + dir + "/none/page"},
		"is a directory":    {"--html=" + dir},
		"none/run":          {"--resume=" + dir + "/none/run"},
		"not a resume file": {"--html=" + dir + "/page", "--resume=" + kept},
	} {
		var out, errs bytes.Buffer
		args = append([]string{"bench", "mix", "--smtp=127.0.0.1:1", "--pop3=127.0.0.1:1", "--submission=127.0.0.1:1", "--sink=127.0.0.1:0"}, args...)
		if exit := run(t.Context(), args, stdio{strings.NewReader(""), &out, &errs, environOf(t)}); exit != 1 || !strings.Contains(errs.String(), want) {
			t.Errorf("%v: exit %d, %s, want %q", args, exit, &errs, want)
		}
	}
	if text, err := os.ReadFile(kept); string(text) != "no run" || err != nil {
		t.Errorf("now it holds %q: %v", text, err)
	}
	if left, err := os.ReadDir(dir); len(left) != 1 || err != nil {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestBenchMixCommandLine(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"cannot be combined with addresses": {"--self", "--smtp=127.0.0.1:1"},
		"one server at a time":              {"--self", "--postfix-dovecot"},
		"must be greater than 0":            {"--users=0"},
		"--nodes must be":                   {"--nodes=2"},
		"--nodes requires":                  {"--nodes=3", "--postfix-dovecot"},
		"--kill-node requires":              {"--kill-node"},
		"--metrics requires":                {"--metrics=127.0.0.1:1"},
		"--production cannot":               {"--production", "--smtp=127.0.0.1:1", "--pop3=127.0.0.1:1", "--submission=127.0.0.1:1", "--sink=127.0.0.1:0"},
		"--probes must":                     {"--probes=0"},
		"--measure must be":                 {"--measure=0s"},
		"requires all of":                   {"--smtp=127.0.0.1:1", "--pop3=127.0.0.1:1"},
		"--submission, --imap and":          {"--profile=imap", "--smtp=127.0.0.1:1", "--pop3=127.0.0.1:1", "--submission=127.0.0.1:1", "--sink=127.0.0.1:0"},
	} {
		var out, errs bytes.Buffer
		if exit := run(t.Context(), append([]string{"bench", "mix"}, args...), stdio{strings.NewReader(""), &out, &errs, environOf(t)}); exit != 2 || !strings.Contains(errs.String(), want) {
			t.Errorf("%v: exit %d, %s", args, exit, &errs)
		}
	}
	none := time.Duration(0)
	if cfg := (&benchMixCmd{Warmup: &none, Cooldown: &none}).config(); cfg.Warmup != time.Nanosecond || cfg.Cooldown != time.Nanosecond || cfg.Measure != 0 {
		t.Errorf("without warm-up: %+v", cfg)
	}
	users := 50
	cfg := (&benchMixCmd{Quick: true, Users: &users, Load: []float64{80, 120}}).config()
	if cfg.Users != 50 || !slices.Equal(cfg.Loads, []float64{0.8, 1.2}) || cfg.TLS != bench.Security("") {
		t.Errorf("%+v", cfg)
	}
}
