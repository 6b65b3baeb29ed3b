package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/cmd/covey/internal/demo"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

func TestDemoTrickleCounts(t *testing.T) {
	dir := t.TempDir()
	at := make(map[string]string)
	for _, l := range startNode(t, demoConfig(dir)).Listening() {
		at[l.Service] = l.Address
	}
	servers := []demo.Server{{SMTP: at["smtp"], IMAP: at["imap"]}}
	var trickle demo.Trickle
	step := func(servers []demo.Server, want string) {
		t.Helper()
		if got := trickle.Step(t.Context(), servers).String(); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	step(nil, "0 acknowledged, 0 read back")
	step(servers, "0 acknowledged, 0 read back, 1 not acknowledged") // bob does not exist yet
	if err := populateDemo(t.Context(), dir, at); err != nil {
		t.Fatal(err)
	}
	step([]demo.Server{{SMTP: at["smtp"]}}, "1 acknowledged, 0 read back, 1 not acknowledged")
	step(servers, "2 acknowledged, 2 read back, 1 not acknowledged")

	c, err := mailclient.Server{Addr: at["imap"]}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, command := range []string{"LOGIN bob@example.org covey", "SELECT INBOX", "MOVE * Trash"} {
		if _, err := c.IMAP(command); err != nil {
			t.Fatal(err)
		}
	}
	trickle.Recheck()
	step(servers, "3 acknowledged, 2 read back, 1 missing from the Inbox, 1 not acknowledged")
}

func TestDemoRejectsOtherSizes(t *testing.T) {
	t.Parallel()
	cluster := t.TempDir()
	single := demoNodeDir(cluster, 1)
	if err := os.Mkdir(single, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(single, "node.toml"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"must be 1 or 3":    {"demo", "--nodes", "2"},
		"add --nodes 3":     {"demo", "--keep", cluster},
		"leave out --nodes": {"demo", "--keep", single, "--nodes", "3"},
	} {
		_, errs, end := inBackground(t, args...)
		errs.await(t, want)
		if end() == 0 {
			t.Errorf("%v succeeded", args)
		}
	}
}

func TestDemoInputCutsLongLines(t *testing.T) {
	t.Parallel()
	lines := make(chan string, 10)
	readDemoInput(t.Context(), strings.NewReader(strings.Repeat("x", 8192)+"quit\nkill 2\r\nstart 2"), lines)
	if len(lines) != 3 {
		t.Fatalf("got %d lines, want 3", len(lines))
	}
	for _, want := range []string{"", "kill", "start"} {
		if got, _ := parseDemoCommand(<-lines); got != want {
			t.Errorf("got the verb %q, want %q", got, want)
		}
	}
}

func FuzzParseDemoCommand(f *testing.F) {
	for _, line := range []string{"", "quit", "kill", "kill 0", " Start  3 ", "kill 4", "kill -1"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		verb, number := parseDemoCommand(line)
		if verb != "" && verb != "quit" && (number < 1 || number > demoNodes) {
			t.Errorf("%q selects node %d", line, number)
		}
	})
}
