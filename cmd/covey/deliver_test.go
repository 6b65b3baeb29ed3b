package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// TestDeliver: the agent finds the node as other commands do, and its exit codes are those
// of the node's replies.
func TestDeliver(t *testing.T) {
	t.Parallel()
	dir := serveWith(t, func(cfg *node.Config) {
		cfg.Listen.LMTP = []string{"unix:" + filepath.Join(cfg.Node.Data, "lmtp.sock")}
		cfg.Limits.MessageSize = 100_000
	})
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	ok(t, "secret-1\n", "user", "add", "joe@example.org", "--data", dir)
	config := filepath.Join(t.TempDir(), "covey.toml")
	if err := os.WriteFile(config, []byte("[node]\ndata = \""+dir+"\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const mail = "From ann@x.example Wed\nSubject: x\n\nA dot:\n.\nNUL: \x00, no end"
	for _, tt := range []struct {
		in, args string
		code     int
		err      string
	}{
		{mail, "--data " + dir + " joe@example.org", 0, ""},
		{mail, "--config " + config + " -d joe@example.org", 0, ""},
		{mail, "--data " + dir + " bob@example.org", 67, "5.1.1 <bob@example.org>: No such user here\n"},
		{mail, "--data " + dir + " joe@x.example", 77, "5.7.1 <joe@x.example>: Relaying denied\n"},
		{strings.Repeat("line\n", 30_000), "--data " + dir + " joe@example.org", 65, "5.3.4 <joe@example.org>: Message too big (limit 100000 bytes)\n"},
	} {
		r := covey(t, tt.in, append([]string{"deliver"}, strings.Fields(tt.args)...)...)
		if r.code != tt.code || r.err != tt.err || r.out != "" {
			t.Errorf("%s: got %+v, want %d, %q", tt.args, r, tt.code, tt.err)
		}
	}
	if got := decoded[admin.User](t, "", "user", "show", "joe@example.org", "--data", dir); got.Messages != 2 {
		t.Errorf("joe has %d messages, want 2", got.Messages)
	}
	const session = "LHLO mta.example\r\nMAIL FROM:<>\r\nRCPT TO:<joe@example.org>\r\nDATA\r\nSubject: x\r\n\r\n.\r\nQUIT\r\n"
	if r := covey(t, session, "deliver", "-l", "--data", dir); r.code != 0 || !strings.Contains(r.out, "\r\n250 2.1.5 <joe@example.org>") {
		t.Errorf("LMTP: got %+v", r)
	}
}

// TestDeliverIsDescribed: help, manual and completion have the agent's flags, which are not
// read by the parser of the other commands.
func TestDeliverIsDescribed(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"help", "deliver"}, {"deliver", "--help"}, {"manual"}, {"complete", "--", "deliver", "--"}} {
		if text := strings.ReplaceAll(ok(t, "", args...), `\-`, "-"); !strings.Contains(text, "--bounce-full") {
			t.Errorf("%q lacks a flag:\n%.3000s", args, text)
		}
	}
}
