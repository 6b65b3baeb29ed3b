package audittext

import (
	"cmp"
	"maps"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestSentence(t *testing.T) {
	const ann = "ann@example.org"
	type fields = map[string]string
	for _, tt := range []struct {
		operation, outcome, target string
		request                    fields
		want                       string
	}{
		{admin.UserAdd, "", ann, fields{"address": ann, "password": notLogged, "quota": "0"}, "Created the account ann@example.org (with a password; quota: unlimited)."},
		{admin.UserSet, "", ann, fields{"address": ann, "password": notLogged, "disabled": "false"}, "Changed the password of ann@example.org (disabled: off)."},
		{admin.UserSet, "failed: denied", ann, fields{"address": ann, "disabled": "true"}, "Tried to disable the account ann@example.org."},
		{admin.UserSet, "", ann, fields{"forward": `{"to":["a@x.test","b@x.test"]}`}, "Changed the account ann@example.org (forwarding: to a@x.test, b@x.test)."},
		{admin.UserShare, "", ann, fields{"delegate": "{target}", "read_only": "false", "send_as": "true"}, "Gave {target} full access to the mailbox ann@example.org (send as: yes)."},
		{admin.AliasMembersAdd, "", ann, fields{"targets": `["a@x.test","b@x…`}, "Added a@x.test, b@x… to ann@example.org."},
		{admin.JunkSetList, "", "", fields{"list": "block", "senders": `["x.test"]`}, "Blocked mail from x.test for all accounts."},
		{admin.ClusterSet, "", "", fields{"keep_deleted": "604800", "junk_filing": "false", "mta_sts": "none"}, "Changed the cluster settings (file spam in Junk: off; keep deleted mail: 7d; MTA-STS mode: none)."},
		{admin.BackupSet, "", "", fields{"every": "21600", "keep": "36h,weekly=26w"}, "Changed the backup schedule (every: 6 hours; keep: every backup for 36 hours, one per week for 26 weeks)."},
		{admin.TokenCreate, "", "ci", fields{"name": "ci", "role": "operator", "expires": "2027-01-02T03:04:05Z"}, "Created the API token ci (expires: 2 Jan 2027, 03:04 UTC; role: operator)."},
		{admin.NodeDrain, "started", "b", fields{"node": "b", "undo": "false"}, "Began to drain node b."},
		{"queue.limit", "", "", fields{"receiver": "gmail.com", "per_hour": "600"}, "Changed the limits for mail to gmail.com (per hour: 600)."},
		{admin.RuleAdd, "", "big", fields{"name": "big", "accounts": `["a@x.test","b@x.test"]`, "larger": "1048576", "action": "junk"}, "Saved the rule big (accounts: a@x.test, b@x.test; action: junk; larger than: 1.0 MiB)."},
		{admin.MailSearch, "", "", fields{"query": `["true"] {target}`, "all": "true"}, `Searched all accounts for “["true"] {target}”.`},
		{admin.MailSearch, "failed: invalid", ann, fields{"query": "true", "address": ann}, "Tried to search ann@example.org for “true”."},
		{admin.MailRemove, "", ann, fields{"query": "a", "selected": "2"}, "Requested the removal from ann@example.org of mail that matches “a” (messages selected: 2)."},
		{"mail.remove.result", "", "", fields{"query": "a", "all": "true", "messages": "2", "removal": "r1"}, "Removed 2 messages matching “a” from all accounts (removal ID: r1)."},
		{"mail.undo.result", "", "", fields{"messages": "1", "removal": "r1"}, "Restored 1 message of the removal r1."},
		{"console.login", "", ann, nil, "Logged in to the console."},
		{"user.water-plants", "", ann, fields{"address": ann, "room_names": `["a","b"]`, "code": notLogged}, "Ran “user water plants” for ann@example.org (room names: a, b)."},
	} {
		e := admin.AuditEntry{Operation: tt.operation, Outcome: cmp.Or(tt.outcome, "ok"), Target: tt.target, Request: maps.Clone(tt.request)}
		if got := Sentence(e); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
		if !maps.Equal(e.Request, tt.request) {
			t.Errorf("%s: the entry was changed", tt.operation)
		}
	}
}

func TestEveryPhraseIsReachable(t *testing.T) {
	for _, p := range phrases() {
		operation, condition, _ := strings.Cut(p.when, " ")
		name, value, _ := strings.Cut(condition, "=")
		if got := choosePhrase(admin.AuditEntry{Operation: operation}, map[string]string{name: value}); got != p.text {
			t.Errorf("%s is hidden by %q", p.when, got)
		}
	}
}

func FuzzSentence(f *testing.F) {
	f.Add("user.set", "forward", `{"to":["a@b"],"x":{"y":null}}`)
	f.Add("backup.set", "every", "9223372036854775807")
	f.Add("", "keep", "1ns")
	f.Fuzz(func(t *testing.T, operation, field, value string) {
		if got := Sentence(admin.AuditEntry{Operation: operation, Outcome: "ok", Request: map[string]string{field: value}}); !strings.HasSuffix(got, ".") {
			t.Errorf("got %q", got)
		}
	})
}
