package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/bench"
)

func filled(rates map[string][]float64) *scoreboard {
	b := &scoreboard{lab: &lab{}, servers: map[string]*server{"smtp-sink": {}, "covey": {}}}
	for name, list := range rates {
		for i, r := range list {
			res := &bench.Result{Rate: r, Server: &bench.ServerUse{CPUMicros: 10 * r}}
			b.entries = append(b.entries, entry{"SMTP, kept open", name, i, res})
		}
	}
	return b
}

func TestMedians(t *testing.T) {
	b := filled(map[string][]float64{"covey": {30, 10, 20}, "smtp-sink": {40, 10}})
	rate := func(r *bench.Result) float64 { return r.Rate }
	for server, want := range map[string]float64{"covey": 20, "smtp-sink": 25, "dovecot": 0} {
		if got := b.median("SMTP, kept open", server, rate); got != want {
			t.Errorf("median of %s is %v, want %v", server, got, want)
		}
	}
}

func TestTableHasLowestRatio(t *testing.T) {
	b := filled(map[string][]float64{"covey": {100, 120, 90}, "smtp-sink": {200, 400, 100}})
	var out strings.Builder
	if err := b.print(&out); err != nil {
		t.Fatal(err)
	}
	if want := "200      100   0.30"; !strings.Contains(out.String(), want) {
		t.Errorf("the table lacks %q:\n%s", want, out.String())
	}
}

func TestTable(t *testing.T) {
	b := filled(map[string][]float64{"covey": {100}, "smtp-sink": {200}})
	b.entries[0].Result.Limited = "of this and that"
	b.entries[0].Result.Failures = []bench.FailureClass{{What: "login: in use", Count: 2}}
	b.json = filepath.Join(t.TempDir(), "all.json")
	var out strings.Builder
	if err := b.print(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"SMTP, persistent connections  smtp-sink     200      100   0.50", "the generator was the bottleneck: of this and that", "2 failed: login: in use"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "POP3") {
		t.Errorf("a row without its peer:\n%s", out.String())
	}
	if text, err := os.ReadFile(b.json); err != nil || !strings.Contains(string(text), `"contest": "SMTP, kept open"`) {
		t.Errorf("entries written: %s, %v", text, err)
	}
}

func TestFilesystemInMemoryIsNamed(t *testing.T) {
	if got := filesystem("/dev/shm"); !strings.Contains(got, "IN MEMORY") {
		if _, err := os.Stat("/dev/shm"); err != nil {
			t.Skip("no /dev/shm")
		}
		t.Errorf("/dev/shm is %q", got)
	}
}

func TestOptionsAreChecked(t *testing.T) {
	for _, args := range [][]string{{"-rounds", "-1"}, {"-duration", "-1s"}, {"-conns", "many"}, {"written"}, {"-nothing"}} {
		if _, err := parse("all", args); err == nil {
			t.Errorf("%q was taken", args)
		}
	}
	o, err := parse("peers", []string{"-rounds", "1", "-conns", "64", "-readers", "64"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.forPeers(); err == nil {
		t.Error("64 connections to 64 mailboxes were taken")
	}
	o = options{rounds: 2}
	if o, err = o.forPeers(); err != nil || o.rounds != 2 || o.conns != 64 || o.duration == 0 {
		t.Errorf("%+v, %v; want 2 rounds and the defaults", o, err)
	}
}
