package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A smtpRig is a node that accepts mail for alice and bob at example.org, and from alice.
type smtpRig struct {
	*mailRig
	listen map[string]string // addresses by service
}

func newSMTPRig(t *testing.T) smtpRig {
	data := serveWith(t, func(cfg *node.Config) {
		cfg.Listen.Submission = []string{"127.0.0.1:0"}
		cfg.Outbound.Disabled = false
	})
	r := smtpRig{newMailRig(t, data, "bob"), make(map[string]string)}
	ok(t, "secret\n", "user", "add", "alice@example.org", "--data", data)
	for _, l := range decoded[admin.Status](t, "", "status", "--data", data).Listen {
		r.listen[l.Service] = l.Address
	}
	return r
}

// converse sends SMTP commands until one fails, and returns the last reply.
func (r smtpRig) converse(service string, commands ...string) string {
	r.t.Helper()
	c, err := mailclient.Server{Addr: r.listen[service]}.Connect()
	r.check(err)
	defer c.Close()
	reply, err := c.Ask(append([]string{"EHLO client.example.net"}, commands...)...)
	if err != nil {
		return err.Error()
	}
	return reply
}

func (r smtpRig) receive(message string) string {
	r.t.Helper()
	return r.converse("smtp", "MAIL FROM:<carol@example.net>", "RCPT TO:<bob@example.org>", "DATA", message+".")
}

const programMessage = "From: carol@example.net\r\nSubject: invoice\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n" +
	"--b\r\nContent-Type: application/octet-stream; name=\"Invoice.JS\"\r\n\r\nx\r\n--b--\r\n"

// singleSpaced replaces each run of white space, such as the padding of a table, with one space.
func singleSpaced(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestRulesActOnLiveMail(t *testing.T) {
	t.Parallel()
	r := newSMTPRig(t)
	r.run("rule", "add", "no-programs", "--attachment", "*.exe,*.js", "--reject", "We do not accept programs")
	r.run("rule", "add", "lottery", "--header", "Subject: *you have won*", "--junk")
	r.run("rule", "add", "no-rival", "--direction", "outgoing", "--recipient", "*@rival.example", "--reject", "Not allowed")
	r.run("rule", "add", "trial", "--header", "Subject: hello", "--reject", "No", "--log-only", "--before", "lottery")

	wantText(t, r.receive(programMessage), "550", "We do not accept programs")
	wantText(t, r.receive("From: carol@example.net\r\nSubject: =?utf-8?q?YOU_have_won!?=\r\n\r\nx\r\n"), "250")
	wantText(t, r.receive("From: carol@example.net\r\nSubject: hello\r\n\r\nx\r\n"), "250")
	const login = "AUTH PLAIN AGFsaWNlQGV4YW1wbGUub3JnAHNlY3JldA=="
	wantText(t, r.converse("submission", login, "MAIL FROM:<alice@example.org>", "RCPT TO:<ceo@rival.example>"), "550", "Not allowed")
	wantText(t, r.converse("submission", login, "MAIL FROM:<alice@example.org>", "RCPT TO:<ceo@partner.example>"), "250")

	wantText(t, r.run("mail", "search", "--all", "subject:won"), "Junk", "found 1 message")
	wantText(t, r.run("mail", "search", "--all", "subject:hello"), "INBOX", "found 1 message")
	wantText(t, singleSpaced(r.run("rule", "list")), `no-programs incoming 1 attachment *.exe, *.js reject "We do not accept programs" `+
		`trial incoming 1 header Subject: hello reject "No" (log only) `+
		`lottery incoming 1 header Subject: *you have won* junk `+
		`no-rival outgoing 1 recipient *@rival.example reject "Not allowed"`)
	for _, name := range []string{"no-programs", "trial", "lottery", "no-rival"} {
		servertest.WaitFor(t, "the trace names "+name, func() bool { return strings.Contains(r.run("trace"), name) })
	}

	wantText(t, r.run("rule", "remove", "no-programs"), "removed")
	wantText(t, r.receive(programMessage), "250")
	wantText(t, fails(t, "", "rule", "remove", "no-programs", "--data", r.data), "no-programs")
}

func TestRuleFlags(t *testing.T) {
	t.Parallel()
	r := newMailRig(t, serve(t), "bob")
	r.run("rule", "add", "all", "--direction", "both", "--client", "192.0.2.0/24, 2001:db8::1", "--helo", "a,b,c,d", "--helo", "e",
		"--tls", "no", "--account", "bob@example.org", "--sender", "<>,*@example.net", "--header", "Subject: a, b", "--header", "To: c",
		"--attachment", "*.exe", "--larger", "2KiB", "--spam", "dnsbl", "--allow")
	want := admin.Rule{Name: "all", Direction: "both", Action: "allow", RuleConditions: admin.RuleConditions{
		Clients: []string{"192.0.2.0/24", "2001:db8::1"}, HELO: []string{"a", "b", "c", "d", "e"}, TLS: "no",
		Accounts: []string{"bob@example.org"}, Senders: []string{"<>", "*@example.net"}, Headers: []string{"Subject: a, b", "To: c"},
		Attachments: []string{"*.exe"}, Larger: 2048, Spam: []string{"dnsbl"},
	}}
	list := func() []admin.CountedRule { return decoded[admin.Rules](t, "", "rule", "list", "--data", r.data).Rules }
	if diff := cmp.Diff(want, list()[0].Rule); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	wantText(t, r.run("rule", "list"), "helo a, b, c and 2 more")

	for _, tt := range []struct {
		code  int
		want  string
		flags []string
	}{
		{1, "at least one condition", []string{"--junk"}},
		{2, "needs an action", []string{}},
		{2, "--junk", []string{"--allow", "--junk"}},
		{1, "text", []string{"--helo", "a", "--reject", ""}},
		{1, "empty value", []string{"--helo", "a", "--sender", "", "--junk"}},
		{1, "empty value", []string{"--helo", "a", "--header", "", "--junk"}},
		{1, "empty value", []string{"--helo", "a,", "--junk"}},
		{2, "--tls", []string{"--helo", "a", "--tls", "", "--junk"}},
		{2, "--larger", []string{"--helo", "a", "--larger", "0", "--junk"}},
		{1, "missing", []string{"--helo", "a", "--junk", "--before", "missing"}},
	} {
		got := covey(t, "", slices.Concat([]string{"rule", "add", "bad", "--data", r.data}, tt.flags)...)
		if got.code != tt.code || !strings.Contains(got.err, tt.want) {
			t.Errorf("%q: got %+v, want status %d and %q", tt.flags, got, tt.code, tt.want)
		}
	}

	wantText(t, fails(t, "", "rule", "add", "all", "--tls", "yes", "--junk", "--data", r.data), "exists")
	change := decoded[admin.RuleChange](t, "", "rule", "add", "all", "--tls", "yes", "--junk", "--replace", "--data", r.data)
	if got := list(); len(got) != 1 || !cmp.Equal(got[0].Rule, change.Rule) || got[0].HELO != nil {
		t.Errorf("after --replace: %+v", got)
	}
}

func TestRuleTestCommand(t *testing.T) {
	t.Parallel()
	r := newMailRig(t, serve(t), "bob")
	r.run("rule", "add", "no-programs", "--attachment", "*.js", "--reject", "No programs")
	r.run("rule", "add", "no-rival", "--direction", "outgoing", "--recipient", "*@rival.example", "--reject", "No")
	r.run("rule", "add", "envelope", "--client", "192.0.2.0/24", "--helo", "pc", "--tls", "yes", "--sender", "a@example.net", "--reject", "No")
	r.run("rule", "add", "listed", "--spam", "dnsbl", "--reject", "No", "--log-only")
	file := filepath.Join(t.TempDir(), "message.eml")
	r.check(os.WriteFile(file, []byte(programMessage), 0o600))
	const plain = "Subject: hello\n\nhello\n"
	for args, want := range map[string]string{
		file + " --to bob@example.org": `rule no-programs matches the message: reject "No programs" outcome: reject`,

		"-":        "no rule matches rules that name recipients were not tested; specify --to outcome: accept",
		"- --json": `"outcome": "accept"`,

		"- --spam dnsbl --to bob@example.org":                             "(log only) outcome: accept",
		"--account bob@example.org --to x@rival.example":                  "rule no-rival matches recipient x@rival.example",
		"--client 192.0.2.1 --helo pc --tls yes --from a@example.net":     "rule envelope matches",
		"--client 192.0.2.1 --helo pc --tls yes --sender a@example.net":   "rule envelope matches",
		"--client 192.0.2.1 --helo pc --from a@example.net":               "no rule matches",
		"--account bob@example.org --recipient x@rival.example --tls yes": "outcome: reject",
	} {
		out := ok(t, plain, append(strings.Fields("rule test "+args), "--data", r.data)...)
		wantText(t, singleSpaced(out), want)
	}

	largest := programMessage + strings.Repeat("\n", maxTestMessage-len(programMessage))
	wantText(t, ok(t, largest, "rule", "test", "-", "--data", r.data), "outcome: reject")
	wantText(t, fails(t, largest+"\n", "rule", "test", "-", "--data", r.data), "larger than")
	wantText(t, fails(t, "", "rule", "test", "-", "--data", r.data), "empty")
	for _, rule := range decoded[admin.Rules](t, "", "rule", "list", "--data", r.data).Rules {
		if rule.Matches != 0 {
			t.Errorf("a test was counted as a match of %s", rule.Name)
		}
	}
}
