package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
)

// The test stops before init would start a node, which must never query a real list.
func TestInitOffersBlocklists(t *testing.T) {
	t.Parallel()
	for answers, want := range map[string][]string{
		"\n":                    nil,
		"yes\nSpamhaus, psbl\n": {"zen.spamhaus.org=127.0.0.[2..11]", "psbl.surriel.com"},
	} {
		person, program := pseudoTerminal(t)
		if _, err := io.WriteString(person, answers+"\n\n"); err != nil { // the last questions are about host mail and colleagues
			t.Fatal(err)
		}
		c, cfg := initCmd{Hostname: "mail.example.org", Account: "ann@example.org", ACME: new(false)}, node.DefaultConfig(t.TempDir(), 0)
		out := newLines()
		if err := c.complete(t.Context(), stdio{program, out, out, environOf(t)}, cfg); err != nil {
			t.Fatal(err)
		}
		written := slices.ContainsFunc(c.settings(&cfg), func(s setting) bool { return s.key == "blocklists" })
		if _, err := cfg.Validated(); err != nil || !slices.Equal(cfg.Inbound.Blocklists, want) || written != (want != nil) {
			t.Errorf("%q: got %q, written: %v, %v", answers, cfg.Inbound.Blocklists, written, err)
		}
		if !strings.Contains(out.String(), "non-commercial") {
			t.Errorf("the terms are not named:\n%s", out)
		}
	}
}
