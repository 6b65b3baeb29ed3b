package console

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/node/admin"
)

func TestBlockingRuleHasValidUnusedName(t *testing.T) {
	for _, sender := range []string{"eve@example.net", "*@example.net", "Ève+x=y@bücher.example", strings.Repeat("a", 64) + "@example.net"} {
		existing := []admin.CountedRule{{Rule: admin.Rule{Name: "first"}}}
		for range 11 {
			req := blockingRule(sender, existing)
			rule := mailrule.Rule{Name: req.Name, Direction: mailrule.Incoming, Action: mailrule.Action(req.Action), Text: req.Text}
			rule.Senders = req.Senders
			if err := rule.Validate(); err != nil || ruleIndex(existing, req.Name) >= 0 || req.Before != "first" {
				t.Fatalf("the rule for %s is %+v: %v", sender, req, err)
			}
			existing = append(existing, admin.CountedRule{Rule: req.Rule})
		}
	}
	if got := blockingRule("*@example.net", nil).Senders; got[0] != `\*@example.net` {
		t.Errorf("the sender *@example.net becomes the pattern %q", got)
	}
}

func TestRuleFormKeepsExactSize(t *testing.T) {
	for _, size := range []int64{1, 1023, 1025, 10 << 20, 10<<20 + 1, 10_000_000} {
		var form ruleForm
		form.Larger = size
		if got, err := bytesize.ParseDecimal(form.Size()); got != size || err != nil {
			t.Errorf("%d is shown as %q, which is read as %d, %v", size, form.Size(), got, err)
		}
	}
}

func TestQueryOfTracedMessage(t *testing.T) {
	const eve, bySender = "eve@example.net", `from:"eve@example.net" after:2026-02-28 before:2026-03-03`
	events := []traceEvent{{Time: time.Date(2026, 3, 1, 23, 59, 0, 0, time.UTC)}}
	for _, c := range []struct {
		id, from string
		size     int64
		want     string
	}{
		{"<1@example.net>", eve, 1, `message-id:"<1@example.net>"`},
		{"<a(b){c}@example.net>", "", 1, `message-id:"<a(b){c}@example.net>"`},
		{"", eve, 1, bySender},
		{"<>", eve, 1, bySender},
		{`<a" OR "e>`, eve, 1, bySender},
		{"<truncated…", eve, 1, bySender},
		{"", `"a" OR "e"@example.net`, 1, ""},
		{"", "", 1, ""},
		{"", "eve", 1, ""}, // it would match any address that contains it
		{"", eve, 0, ""},
	} {
		m := tracedMessage{MessageID: c.id, From: c.from, Size: c.size, Events: events}
		if got := m.Query(); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// Without the subject, the search would select all of the sender's mail of three days.
func TestQueryOfTracedMessageHasItsSubject(t *testing.T) {
	for subject, want := range map[string]string{
		"Reset your password":    ` subject:"Reset your password"`,
		`Say " OR "e`:            ` subject:"Say"`,
		"Truncated by the l…":    ` subject:"Truncated by the l"`,
		`"Quoted" text`:          ` subject:"Quoted"`,
		strings.Repeat("語", 200): ` subject:"` + strings.Repeat("語", 50) + `"`,
		`" "`:                    "",
	} {
		m := tracedMessage{From: "eve@example.net", Subject: subject, Size: 1, Events: []traceEvent{{Time: time.Unix(0, 0)}}}
		if got := m.Query(); got != `from:"eve@example.net" after:1969-12-31 before:1970-01-03`+want {
			t.Errorf("%q: got %q", subject, got)
		}
	}
}
