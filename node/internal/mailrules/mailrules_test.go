package mailrules

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

type conditions = admin.RuleConditions

func newService(t testing.TB, level uint32, rules ...admin.Rule) *Service {
	dir, _ := directorytest.AtLevel(t, level)
	directorytest.Add(t, dir, "ann@a.test", "")
	links := &cluster.Links{Net: new(peer.Net)}
	s := New(Config{Directory: dir, Peers: peers.New(peers.Config{Self: directorytest.Node, Links: links, Directory: dir})})
	for _, r := range rules {
		if _, err := s.Add(t.Context(), admin.RuleRequest{Rule: r}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func rule(name, direction, action string, c conditions) admin.Rule {
	r := admin.Rule{Name: name, Direction: direction, Action: action, RuleConditions: c}
	if action == "reject" {
		r.Text = "No"
	}
	return r
}

func one(value string) []string { return []string{value} }

func TestAddNormalizesRule(t *testing.T) {
	s := newService(t, directory.Level)
	req := admin.RuleRequest{Rule: rule("a", "", "junk", conditions{Attachments: []string{"*.exe, *.js "}, Headers: one("Subject: a, b"), Spam: []string{"DNSBL", "*", "r*"}})}
	change, err := s.Add(t.Context(), req)
	want := rule("a", "incoming", "junk", conditions{Attachments: []string{"*.exe", "*.js"}, Headers: req.Headers, Spam: req.Spam})
	if diff := cmp.Diff(admin.RuleChange{Rule: want}, change); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	list, err := s.List(t.Context(), admin.Empty{})
	if err != nil || len(list.Rules) != 1 || !cmp.Equal(list.Rules[0].Rule, want) || list.Rules[0].Changed.IsZero() || list.Incomplete {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestAddRejectsRuleWithReason(t *testing.T) {
	s := newService(t, directory.Level)
	for want, c := range map[string]conditions{
		"at least one condition":           {},
		"empty value":                      {HELO: []string{"a", " "}},
		`"yes"; the reasons are dnsbl, `:   {Spam: []string{"dnsbl", "yes"}},
		`unknown spam reason "blocked"`:    {Spam: one("blocked")}, // a user's own list
		`unknown spam reason "*allow*"`:    {Spam: one("*allow*")},
		"has 1001 values, and the limit i": {Spam: slices.Repeat(one("*"), mailrule.MaxRuleValues+1)},
	} {
		_, err := s.Add(t.Context(), admin.RuleRequest{Rule: rule("a", "", "junk", c)})
		if !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAddNotesIneffectiveException(t *testing.T) {
	sender := conditions{Senders: one("boss@b.test")}
	s := newService(t, directory.Level,
		rule("programs", "", "reject", conditions{Attachments: one("*.exe")}),
		rule("network", "", "reject", conditions{Clients: one("192.0.2.0/24")}))
	for _, tc := range []struct {
		rule   admin.Rule
		before string
		want   []string
	}{
		{rule("x", "", "junk", sender), "", nil},
		{rule("x", "outgoing", "allow", sender), "", nil},
		{rule("x", "both", "allow", sender), "", one("programs, which comes first")},
		{rule("x", "", "allow", sender), "network", one("programs, which comes first")},
		{rule("x", "", "allow", sender), "programs", nil},
		{rule("x", "", "allow", conditions{Headers: one("Subject: a")}), "programs", one("network, which decides before")},
		{rule("x", "", "allow", conditions{Recipients: one("ann@a.test")}), "programs", one("programs, which decides for all")},
	} {
		change, err := s.Add(t.Context(), admin.RuleRequest{Rule: tc.rule, Before: tc.before, Replace: true})
		if err != nil || !slices.EqualFunc(change.Notes, tc.want, strings.Contains) {
			t.Errorf("%+v before %q: notes %q, %v", tc.rule, tc.before, change.Notes, err)
		}
	}
}

func TestAddNotesSuspectValue(t *testing.T) {
	s := newService(t, directory.Level)
	for _, tc := range []struct {
		direction string
		conditions
		want []string
	}{
		{"", conditions{Attachments: one("invoice.exe,*.js,my file.*")}, nil},
		{"", conditions{Attachments: one(".exe")}, one("exactly that name")},
		{"", conditions{Attachments: one("*.js,exe")}, one(`"exe" matches only`)},
		{"", conditions{Attachments: one("*.exe *.js")}, one("single pattern")},
		{"", conditions{Headers: one("Subject: =?UTF-8?B?eA==?=")}, one("encoded word")},
		{"", conditions{Recipients: one("*@A.test,ceo@*,ceo*")}, nil},
		{"", conditions{Recipients: one("*@rival.example")}, one("must be outgoing")},
		{"both", conditions{Recipients: one("*@rival.example")}, nil},
	} {
		change, err := s.Add(t.Context(), admin.RuleRequest{Rule: rule("x", tc.direction, "reject", tc.conditions), Replace: true})
		if err != nil || !slices.EqualFunc(change.Notes, tc.want, strings.Contains) {
			t.Errorf("%+v: notes %q, %v", tc.conditions, change.Notes, err)
		}
	}
}

func TestCountLastsUntilRuleChanges(t *testing.T) {
	r := rule("a", "", "reject", conditions{HELO: one("bad")})
	s := newService(t, directory.Level, r)
	s.rules.Table().Begin(mailrule.Origin{HELO: "bad"}, s.rules.Counts()).Recipient(mailrule.Recipient{Local: true})
	if result, err := s.Test(t.Context(), admin.RuleQuery{HELO: "bad"}); err != nil || result.Outcome != "reject" {
		t.Errorf("%+v, %v", result, err)
	}
	for _, want := range []int64{1, 0} {
		_, addErr := s.Add(t.Context(), admin.RuleRequest{Rule: r, Replace: true})
		list, err := s.List(t.Context(), admin.Empty{})
		if err := errors.Join(addErr, err); err != nil || list.Rules[0].Matches != want {
			t.Errorf("got %+v, %v, want %d matches", list, err, want)
		}
		r.Text = "Never"
	}
}

func TestNoRulesDuringUpgrade(t *testing.T) {
	s := newService(t, feature.MailRules.Level()-1)
	if _, err := s.Add(t.Context(), admin.RuleRequest{Rule: rule("a", "", "junk", conditions{TLS: "no"})}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("add: %v", err)
	}
	if list, err := s.List(t.Context(), admin.Empty{}); err != nil || !cmp.Equal(list, admin.Rules{Rules: []admin.CountedRule{}}) {
		t.Errorf("list: %+v, %v", list, err)
	}
	if result, err := s.Test(t.Context(), admin.RuleQuery{}); err != nil || result.Outcome != accepted {
		t.Errorf("test: %+v, %v", result, err)
	}
}
