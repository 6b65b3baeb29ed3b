package setupfile

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
)

func TestParseRule(t *testing.T) {
	doc, err := Source{Name: "file"}.Parse([]byte(`[[rule]]
name = "n"
direction = "both"
clients = ["c"]
helo = ["h"]
tls = false
accounts = ["a"]
senders = ["s"]
recipients = ["r"]
headers = ["Subject: a, b", "To: c"]
attachments = ["x"]
larger = "2K"
spam = ["j"]
action = "reject"
text = "t"
log_only = true
`))
	want := admin.Rule{Name: "n", Direction: "both", Action: "reject", Text: "t", LogOnly: true, RuleConditions: admin.RuleConditions{
		Clients: []string{"c"}, HELO: []string{"h"}, TLS: "no", Accounts: []string{"a"}, Senders: []string{"s"}, Recipients: []string{"r"},
		Headers: []string{"Subject: a, b", "To: c"}, Attachments: []string{"x"}, Larger: 2048, Spam: []string{"j"},
	}}
	if diff := cmp.Diff([]Field[admin.Rule]{{want, 2}}, doc.Rules); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

// A rule that lost a condition would match too much.
func TestRuleConditionIsNeverDropped(t *testing.T) {
	for _, line := range []string{`senders = []`, `senders = "a@b"`, `sender = ["a@b"]`, `tls = ""`, `larger = 0`, `larger = -1`} {
		_, err := Source{Name: "file"}.Parse([]byte("[[rule]]\nname = 'a'\naction = 'junk'\n" + line))
		if err == nil || !strings.Contains(err.Error(), "line 4") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
