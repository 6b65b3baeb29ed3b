package mailrule

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func TestValidateNamesTheProblem(t *testing.T) {
	for _, tc := range []struct {
		change func(*Rule)
		want   string
	}{
		{func(*Rule) {}, ""},
		{func(r *Rule) { r.Senders = []string{"<>", "a@b", "*", "ceo*"} }, ""},
		{func(r *Rule) { r.Conditions = Conditions{TLS: "no"} }, ""},
		{func(r *Rule) { r.Conditions = Conditions{Larger: 1} }, ""},
		{func(r *Rule) { r.Clients = []string{"192.0.2.1", "2001:db8::/32", "192.0.2.7/24"} }, ""},
		{func(r *Rule) { r.Senders = slices.Repeat(r.Senders, MaxRuleValues) }, ""},
		{func(r *Rule) { r.Senders = slices.Repeat(r.Senders, MaxRuleValues+1) }, "1001 values"},
		{func(r *Rule) { r.Name = "" }, "name"},
		{func(r *Rule) { r.Name = "a b" }, "name"},
		{func(r *Rule) { r.Name = strings.Repeat("a", MaxName+1) }, "name"},
		{func(r *Rule) { r.Direction = "in" }, "direction"},
		{func(r *Rule) { r.Action = "discard" }, "one action"},
		{func(r *Rule) { r.Text = " " }, "needs the text"},
		{func(r *Rule) { r.Action = Allow }, "no text"},
		{func(r *Rule) { r.Text = "No\r\n250 OK" }, "one line"},
		{func(r *Rule) { r.Text = "Nicht möglich" }, "ASCII"},
		{func(r *Rule) { r.Text = strings.Repeat("a", MaxText+1) }, "200"},
		{func(r *Rule) { r.Action, r.Text, r.Direction = Junk, "", Both }, "only incoming"},
		{func(r *Rule) { r.Senders = nil }, "at least one condition"},
		{func(r *Rule) { r.Senders = []string{" \u200b"} }, "empty value"},
		{func(r *Rule) { r.Senders = []string{"a@b\n"} }, "one line"},
		{func(r *Rule) { r.Senders = []string{"\xff@b"} }, "UTF-8"},
		{func(r *Rule) { r.Senders = []string{strings.Repeat("*", MaxValue+1)} }, "321 bytes"},
		{func(r *Rule) { r.Senders = []string{"example.org"} }, "*@example.org"},
		{func(r *Rule) { r.Senders = []string{"@example.org"} }, "can match no address"},
		{func(r *Rule) { r.Recipients = []string{"<a@example.org>"} }, "can match no address"},
		{func(r *Rule) { r.Recipients = []string{"<>"} }, "can match no address"},
		{func(r *Rule) { r.Clients = []string{"192.0.2.*"} }, "not an IP address"},
		{func(r *Rule) { r.Clients = []string{"::ffff:192.0.2.0/120"} }, "not an IP address"},
		{func(r *Rule) { r.TLS = "maybe" }, "yes or no"},
		{func(r *Rule) { r.Larger = -1 }, "negative"},
		{func(r *Rule) { r.Headers = []string{"you have won"} }, "field name"},
		{func(r *Rule) { r.Headers = []string{"Subject: "} }, "field name and a pattern"},
		{func(r *Rule) { r.Headers = []string{"X-*: yes"} }, "field name"},
		{func(r *Rule) { r.Accounts = []string{"a@b"} }, "outgoing or both"},
		{func(r *Rule) { r.Recipients, r.Attachments = []string{"a@b"}, []string{"*.exe"} }, "cannot be combined"},
		{func(r *Rule) { r.Recipients, r.Action, r.Text = []string{"a@b"}, Junk, "" }, "cannot be combined"},
	} {
		r := Rule{Name: "a-1", Direction: Incoming, Action: Reject, Text: "No", Conditions: Conditions{Senders: []string{"*@b"}}}
		tc.change(&r)
		err := r.Validate()
		if tc.want == "" && err != nil || tc.want != "" && (!errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%.200v: got %v, want %q", r, err, tc.want)
		}
	}
}

func TestTableLimits(t *testing.T) {
	table := func(rules, values int) *Table {
		list := make([]Rule, rules)
		for i := range list {
			list[i] = Rule{Name: fmt.Sprint(i), Conditions: Conditions{HELO: make([]string, values)}}
		}
		return NewTable(list)
	}
	for _, tc := range []struct {
		rules, values int
		fits          bool
	}{{0, 0, true}, {MaxRules, 100, true}, {MaxRules + 1, 1, false}, {51, MaxRuleValues, false}} {
		if err := table(tc.rules, tc.values).CheckLimits(); errors.Is(err, covey.Limit) == tc.fits {
			t.Errorf("%d rules of %d values: %v", tc.rules, tc.values, err)
		}
	}
}
