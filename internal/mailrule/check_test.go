package mailrule

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

func addresses(t *testing.T, list ...string) (all []covey.Address) {
	t.Helper()
	for _, s := range list {
		a, err := covey.ParseSender(s)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, a)
	}
	return all
}

func incoming(t *testing.T, text string) Message {
	t.Helper()
	text = strings.ReplaceAll(text, "\n", "\r\n")
	summary, err := message.Parse(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return Message{Summary: summary, Header: []byte(text), Incoming: true}
}

func rule(name string, action Action, c Conditions) Rule {
	return Rule{Name: name, Direction: Incoming, Action: action, Conditions: c}
}

func nameOf(r *Rule) string {
	if r == nil {
		return ""
	}
	return r.Name
}

func list(values ...string) []string { return values }

func TestEnvelopeConditions(t *testing.T) {
	smtp := Origin{Client: netip.MustParseAddr("::ffff:192.0.2.7"), HELO: "MX.example", SMTP: true, Sender: addresses(t, "Ann+x@bücher.example")[0]}
	for _, tc := range []struct {
		Conditions
		origin Origin
		want   bool
	}{
		{Conditions{Clients: list("2001:db8::/64", "192.0.2.9/24")}, smtp, true},
		{Conditions{Clients: list("192.0.2.7")}, smtp, true},
		{Conditions{Clients: list("192.0.2.8", "::/0")}, smtp, false},
		{Conditions{Clients: list("fe80::/10")}, Origin{Client: netip.MustParseAddr("fe80::1%eth0")}, true},
		{Conditions{Clients: list("0.0.0.0/0")}, Origin{}, false},
		{Conditions{HELO: list("mx.*")}, smtp, true},
		{Conditions{HELO: list("*")}, Origin{}, false},
		{Conditions{TLS: "no"}, smtp, true},
		{Conditions{TLS: "yes"}, smtp, false},
		{Conditions{TLS: "no"}, Origin{}, false},
		{Conditions{Senders: list("ann@xn--bcher-kva.example")}, smtp, true},
		{Conditions{Senders: list("ann+x@BÜCHER.example")}, smtp, true},
		{Conditions{Senders: list("ann+y@*", "<>")}, smtp, false},
		{Conditions{Senders: list("<>")}, Origin{}, true},
		{Conditions{Senders: list("*@*")}, Origin{}, false},
		{Conditions{Senders: list(Literal(`"a b"@example.org`))}, Origin{Sender: addresses(t, `"a b"@example.org`)[0]}, true},
		{Conditions{Recipients: list("bob@example.org")}, smtp, true},
		{Conditions{Recipients: list("bob@example.org"), HELO: list("other")}, smtp, false},
	} {
		check := NewTable([]Rule{rule("r", Reject, tc.Conditions)}).Begin(tc.origin, nil)
		got := check.Recipient(Recipient{Addresses: addresses(t, "bob+a@alias.example", "bob+a@example.org"), Local: true})
		if (got != nil) != tc.want {
			t.Errorf("%+v from %+v: got %v", tc.Conditions, tc.origin, got)
		}
	}
}

func TestDirections(t *testing.T) {
	user := Origin{Accounts: addresses(t, "ann@example.org")}
	for name, tc := range map[string]struct {
		origin Origin
		local  bool
		want   string
	}{
		"from outside":     {Origin{}, true, "incoming both"},
		"to outside":       {user, false, "outgoing both"},
		"between accounts": {user, true, "incoming outgoing both"},
		"forward":          {Origin{Forward: true}, true, "outgoing both"},
	} {
		var matched []string
		for _, d := range []Direction{Incoming, Outgoing, Both} {
			r := Rule{Direction: d, Action: Reject, Conditions: Conditions{Recipients: list("*")}}
			if NewTable([]Rule{r}).Begin(tc.origin, nil).Recipient(Recipient{addresses(t, "b@example.org"), tc.local}) != nil {
				matched = append(matched, string(d))
			}
		}
		if got := strings.Join(matched, " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestForwardsObeyOnlyRulesOnRecipients(t *testing.T) {
	r := Rule{Direction: Outgoing, Action: Reject, Conditions: Conditions{Senders: list("*")}}
	if got := NewTable([]Rule{r}).Begin(Origin{Forward: true}, nil).Recipient(Recipient{}); got != nil {
		t.Errorf("got %v", got)
	}
}

func attached(header string) string {
	return "Content-Type: multipart/mixed; boundary=b\n\n--b\n\ntext\n--b\n" + header + "\n\ndata\n--b--\n"
}

func TestMessageConditions(t *testing.T) {
	won := Conditions{Headers: list("Subject: *you have won*")}
	exe := Conditions{Attachments: list("*.js", "*.exe")}
	twoFields := Conditions{Headers: list("Subject: a", "subject: b", "From: *@bad.example")}
	for _, tc := range []struct {
		Conditions
		text string
		want bool
	}{
		{won, "SUBJECT : You have\n won\n\n", true},
		{won, "Subject: =?utf-8?q?You_ha?=\n =?utf-8?b?dmUgd29u?=\n\n", true},
		{won, "Subject: hello\nSubject: you have won", true},
		{won, "Subject: hello\nX-Subject: you have won\n\nSubject: you have won\n", false},
		{Conditions{Headers: list("Subject: *приз*")}, "Subject: \xd0\xd2\xc9\xda\nContent-Type: text/plain; charset=koi8-r\n\nx", true},
		{Conditions{Headers: list("X-Bulk: *")}, "X-Bulk:\n\n", true},
		{Conditions{Headers: list("X-Bulk: *")}, "Subject: a\n\n", false},
		{twoFields, "Subject: b\nFrom: Ann <ann@BAD.example> (x)\n\n", true},
		{twoFields, "Subject: b\nFrom: ann@bad.example.org\n\n", false},
		{twoFields, "Subject: c\nFrom: ann@bad.example\n\n", false},
		{exe, attached("Content-Disposition: attachment; filename=a.EXE"), true},
		{exe, attached(`Content-Disposition: inline; filename="a.exe. "`), true},
		{exe, attached("Content-Disposition: attachment; filename*0*=utf-8''a.e; filename*1*=%78e"), true},
		{exe, attached(`Content-Type: text/plain; name="=?utf-8?b?YS5leGU=?="`), true},
		{exe, attached("Content-Type: a/b; name=a.exe\nContent-Disposition: attachment; filename=a.txt"), true},
		{exe, attached("Content-Type: message/rfc822\n\nContent-Type: a/b; name=a.js"), true},
		{exe, strings.Repeat("Content-Type: message/rfc822\n\n", 20) + "Content-Type: a/b; name=a.js\n\n", true},
		{exe, attached("Content-Disposition: attachment; filename=a.exe.txt"), false},
		{exe, attached("Content-Disposition: attachment; filename=a.txt; filename=a.exe"), true},
		{exe, attached("Content-Disposition: attachment; filename=a.txt; filename=a.txt"), false},
		{exe, "Content-Type: text/plain\n" + attached("Content-Type: a/b; name=a.exe"), true},
		{exe, "Content-Type: multipart/mixed; boundary=b\n" + attached("Content-Type: a/b"), false},
		{exe, "Content-Type: text/plain\nContent-Type: Message/RFC822\n\nContent-Type: a/b; name=a.js\n\n", true},
		{exe, "Content-Type: text/plain; boundary=b\n" + attached("Content-Type: a/b; name=a.exe"), true},
		{exe, "Content-Type: message/partial\nContent-Type: message/rfc822\n\nContent-Type: a/b; name=a.js\n\n", true},
		{exe, "Content-Type: text/plain\nContent-Type: text/html\n\n", false},
		{exe, strings.Repeat("Content-Type: a/b; c*0=d\n", 1000) + "\n", true},
		{Conditions{Attachments: list("*")}, attached("Content-Type: text/html"), false},
		{Conditions{Larger: 7}, "A: b\n\n", true},
		{Conditions{Larger: 8}, "A: b\n\n", false},
		{Conditions{Spam: list("*")}, "A: b\n\n", false},
	} {
		got := NewTable([]Rule{rule("r", Reject, tc.Conditions)}).Begin(Origin{}, nil).Message(incoming(t, tc.text))
		if (got != nil) != tc.want {
			t.Errorf("%+v on %q: got %v", tc.Conditions, tc.text, got)
		}
	}
}

func TestPaddingNeitherEvadesARuleNorEarnsAnException(t *testing.T) {
	for text, c := range map[string]Conditions{
		strings.Repeat("X: "+strings.Repeat("a", 900)+"\n", 300) + "Subject: won\n\n":                    {Headers: list("Subject: won")},
		strings.Repeat("Content-Type: message/rfc822\n\n", 200) + "Content-Type: a/b; name=a.exe\n\nx\n": {Attachments: list("*.exe")},
	} {
		table := NewTable([]Rule{rule("exception", Allow, c), rule("block", Reject, c)})
		if got := nameOf(table.Begin(Origin{}, nil).Message(incoming(t, text))); got != "block" {
			t.Errorf("%+v: rule %q decided", c, got)
		}
	}
}

func TestOrderAndStages(t *testing.T) {
	trial := rule("trial", Reject, Conditions{Senders: list("*")})
	trial.LogOnly = true
	table := NewTable([]Rule{
		trial,
		rule("postmaster", Allow, Conditions{Recipients: list("postmaster@*")}),
		rule("partner", Allow, Conditions{Senders: list("*@partner.example")}),
		rule("bad", Reject, Conditions{Senders: list("*@bad.example")}),
		rule("grey", Junk, Conditions{Senders: list("*@grey.example")}),
		rule("listed", Reject, Conditions{Spam: list("dnsbl")}),
	})
	for _, tc := range []struct{ from, to, spam, atRecipient, atMessage string }{
		{"a@other.example", "b@example.org", "", "", ""},
		{"a@other.example", "postmaster@example.org", "dnsbl", "postmaster", "listed"},
		{"a@partner.example", "b@example.org", "dnsbl", "partner", "partner"},
		{"a@bad.example", "b@example.org", "", "bad", ""},
		{"a@bad.example", "postmaster@example.org", "", "postmaster", ""},
		{"a@grey.example", "b@example.org", "dnsbl", "", "grey"},
	} {
		check := table.Begin(Origin{Sender: addresses(t, tc.from)[0]}, nil)
		m := incoming(t, "A: b\n\n")
		m.Spam = tc.spam
		first := nameOf(check.Recipient(Recipient{addresses(t, tc.to), true}))
		second := nameOf(check.Message(m))
		if first != tc.atRecipient || second != tc.atMessage || check.Matched()[0].Name != "trial" {
			t.Errorf("%+v: got %q and %q, after %v", tc, first, second, check.Matched())
		}
	}
}

func TestCountsAreByMessage(t *testing.T) {
	var counts Counts
	send := func(r Rule) {
		check := NewTable([]Rule{r}).Begin(Origin{}, &counts)
		check.Recipient(Recipient{Local: true})
		check.Recipient(Recipient{Local: true})
		check.Message(incoming(t, "A: b\n\n"))
	}
	first := rule("r", Allow, Conditions{Senders: list("<>")})
	send(first)
	send(first)
	counts.Prune(NewTable([]Rule{first}))
	if got := counts.Of(&first); got != 2 {
		t.Errorf("got %d, want 2", got)
	}
	replaced := first
	replaced.Changed = time.Unix(1, 0)
	send(replaced)
	send(first)
	if got := counts.Of(&replaced); got != 1 {
		t.Errorf("after a replacement, got %d, want 1", got)
	}
	counts.Prune(nil)
	if got := counts.Of(&replaced); got != 0 {
		t.Errorf("after a removal, got %d, want 0", got)
	}
}

func FuzzMessage(f *testing.F) {
	f.Add("Subject: *a*", "*.exe", attached("Content-Type: a/b; name=a.exe"))
	f.Add("From: *@b", "a*", " x\nFrom: a@b,\n <@c:d@e>\n:\n")
	f.Fuzz(func(t *testing.T, header, attachment, text string) {
		c := Conditions{Headers: list(header), Attachments: list(attachment)}
		if c.validate() != nil {
			return
		}
		m := incoming(t, text)
		allowed := NewTable([]Rule{rule("r", Allow, c)}).Begin(Origin{}, nil).Message(m)
		rejected := NewTable([]Rule{rule("r", Reject, c)}).Begin(Origin{}, nil).Message(m)
		if allowed != nil && rejected == nil {
			t.Error("the conditions match for allow, but not for reject")
		}
	})
}
