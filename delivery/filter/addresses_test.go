package filter

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// sentTo delivers a checked message to alice under several local parts, and returns the one that is stored.
func (h *scripted) sentTo(locals string) string {
	locals, truncated := strings.CutSuffix(locals, " ...")
	list := origto.List{Truncated: truncated}
	for local := range strings.FieldsSeq(locals) {
		list.Add(local + "@example.org")
	}
	cmd := h.command("carol@example.net", hello)
	cmd.Recipients[1].Prefix = append(cmd.Recipients[1].Prefix, list.Field(storage.MaxPrefix)+passedSPF...)
	cmd = h.sorted(cmd)
	h.must(cmd)
	h.sendPending()
	prefix := cmd.Recipients[1].Prefix
	if !inbound.ReadReport(prefix).Checked {
		h.t.Errorf("the verdict is missing from %q", prefix)
	}
	return strings.TrimSuffix(prefixField(prefix, "X-Original-To: "), "@example.org")
}

func TestScriptRunsForEachAddress(t *testing.T) {
	const script = `require "reject";
		if envelope :localpart "to" ["old", "older"] { discard; }
		if envelope :localpart "to" "closed" { reject "No."; }
		if envelope :localpart "to" "leaked" { fileinto "Junk"; redirect "y@example.com"; }
		if envelope :user "to" "sales" { fileinto :create "Sales"; }
		if envelope :user "to" "pass" { redirect "x@example.com"; }
		if envelope :detail "to" "away" { vacation "Away."; }
		if header :contains "X-Original-To" "news@" { fileinto "Archive"; }`
	const redirect = "<carol@example.net>x@example.com"
	for _, c := range []struct{ script, to, want, stored string }{
		{script, "old sales", "Sales", "sales"},
		{script, "sales old", "Sales", "sales"},
		{script, "alice sales", "INBOX Sales", ""},
		{script, "info news sales sales+a", "Archive INBOX Sales", "info"},
		{script, "old older", "", "old"},
		{script, "old older ...", "INBOX", "old"},
		{script, "old sales ...", "Sales", "sales"},
		{script, "closed sales", "Sales", "sales"},
		{script, "old closed", "Trash", "closed"},
		{script, "closed pass pass+a", redirect, "pass"},
		{script, "leaked pass", "Junk " + redirect, "leaked"},
		{script, "alice alice+away info+away", "INBOX <>carol@example.net", ""},
		{`if envelope :localpart "to" "alice" { discard; }`, "alice info", "INBOX", "info"},
		{"", "alice info", "INBOX", ""},
		{"", "info sales ...", "INBOX", "info"},
	} {
		h := newScripted(t)
		if c.script != "" {
			h.activate(c.script)
		}
		if stored := h.sentTo(c.to); h.state() != c.want || stored != c.stored {
			t.Errorf("to %s: got %q for %q, want %q for %q; log:\n%s", c.to, h.state(), stored, c.want, c.stored, &h.log)
		}
	}
}

func TestRulesRunForEachAddress(t *testing.T) {
	h := newScripted(t)
	when := []rules.Condition{{Part: rules.Header, Text: "X-Original-To: sales@"}}
	h.wants(rules.Set{{When: when, Folder: "Archive"}}, rules.Vacation{})
	h.sentTo("alice info sales")
	h.want("Archive INBOX")
}
