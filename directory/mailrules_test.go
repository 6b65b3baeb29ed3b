package directory

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/storage/seglog"
)

func ruleWithAllFields() mailrule.Rule {
	return mailrule.Rule{
		Name: "n", Direction: mailrule.Both, Action: mailrule.Reject, Text: "t", LogOnly: true,
		Changed: time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC),
		Conditions: mailrule.Conditions{
			Clients: []string{"c"}, HELO: []string{"h"}, TLS: "no", Accounts: []string{"a"}, Senders: []string{"s"},
			Recipients: []string{"r"}, Headers: []string{"f"}, Attachments: []string{"x", "y"}, Larger: 300, Spam: []string{"j"},
		},
	}
}

func mailRuleSamples() []Command {
	return []Command{SetMailRule{ruleWithAllFields(), "b", true}, SetMailRule{}, RemoveMailRule{"n"}}
}

// ruleOf returns a valid rule with n values of the greatest length.
func ruleOf(name string, n int) mailrule.Rule {
	values := slices.Repeat([]string{strings.Repeat("<", mailrule.MaxValue)}, n)
	return mailrule.Rule{Name: name, Direction: mailrule.Incoming, Action: mailrule.Junk, Conditions: mailrule.Conditions{HELO: values}, Changed: testTime}
}

func withRules(t *testing.T, names ...string) (local, MailRules) {
	l := newLocal(t, 1, Level)
	for _, name := range names {
		l.must(SetMailRule{Rule: ruleOf(name, 1)})
	}
	return l, MailRules{l.Service}
}

func ruleNames(table *mailrule.Table) (names string) {
	for _, r := range table.Rules() {
		names += r.Name
	}
	return names
}

func TestMailRulesKeepTheirOrder(t *testing.T) {
	l, rules := withRules(t, "a", "b")
	for _, step := range []struct {
		c    Command
		want string
	}{
		{SetMailRule{Rule: ruleOf("c", 1), Before: "a"}, "cab"},
		{SetMailRule{Rule: ruleOf("a", 2), Replace: true}, "cab"},
		{SetMailRule{Rule: ruleOf("d", 1), Replace: true}, "cabd"},
		{SetMailRule{ruleOf("c", 1), "d", true}, "abcd"},
		{SetMailRule{ruleOf("d", 1), "b", true}, "adbc"},
		{RemoveMailRule{"d"}, "abc"},
		{RemoveMailRule{"c"}, "ab"},
		{RemoveMailRule{"a"}, "b"},
		{RemoveMailRule{"b"}, ""},
	} {
		l.must(step.c)
		if got := ruleNames(rules.Table()); got != step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
		for _, err := range l.state.Check(t.Context()) {
			t.Errorf("%s: %v", step.want, err)
		}
	}
	if rules.Table() != nil {
		t.Error("deliveries would not skip the empty table")
	}
}

func TestRejectedMailRuleChangesNothing(t *testing.T) {
	l, rules := withRules(t, "a")
	before, long := rules.Table(), strings.Repeat("x", mailrule.MaxName+1)
	for name, tc := range map[string]struct {
		c    SetMailRule
		want covey.Kind
	}{
		"exists":          {SetMailRule{Rule: ruleOf("a", 2)}, covey.Exists},
		"unknown place":   {SetMailRule{ruleOf("a", 2), "z", true}, covey.NotFound},
		"long place":      {SetMailRule{ruleOf("b", 1), long, false}, covey.NotFound},
		"before itself":   {SetMailRule{ruleOf("a", 2), "a", true}, covey.Invalid},
		"no condition":    {SetMailRule{Rule: ruleOf("b", 0)}, covey.Invalid},
		"too many values": {SetMailRule{Rule: ruleOf("b", mailrule.MaxRuleValues+1)}, covey.Invalid},
	} {
		if err := rules.Set(t.Context(), tc.c); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
		if err := rules.Set(dryrun.With(t.Context()), tc.c); !errors.Is(err, tc.want) {
			t.Errorf("%s, dry run: got %v, want %v", name, err, tc.want)
		}
	}
	for _, name := range []string{"b", "", long} {
		if err := rules.Remove(t.Context(), name); !errors.Is(err, covey.NotFound) {
			t.Errorf("removing %q: %v", name, err)
		}
	}
	if err := l.SetText(t.Context(), ruleRowName(0), "x"); !errors.Is(err, covey.Invalid) {
		t.Errorf("overwriting a row: %v", err)
	}
	for values, unchanged := range map[int]bool{1: true, 2: false} {
		err := rules.Set(dryrun.With(t.Context()), SetMailRule{Rule: ruleOf("a", values), Replace: true})
		if !errors.Is(err, dryrun.ErrValid) || errors.Is(err, dryrun.ErrUnchanged) != unchanged {
			t.Errorf("dry run with %d values: %v", values, err)
		}
	}
	if rules.Table() != before {
		t.Error("the table has changed")
	}
}

func TestMailRuleLimitsAreCheckedInTheCommand(t *testing.T) {
	for count, values := range map[int]int{mailrule.MaxRules: 1, mailrule.MaxTableValues / mailrule.MaxRuleValues: mailrule.MaxRuleValues} {
		l, rules := withRules(t)
		for i := range count {
			l.must(SetMailRule{Rule: ruleOf(fmt.Sprint(i), values)})
		}
		if err := l.submit(t.Context(), SetMailRule{Rule: ruleOf("more", 1)}); !errors.Is(err, covey.Limit) {
			t.Errorf("after %d rules: %v", count, err)
		}
		l.must(SetMailRule{ruleOf("7", values), "0", true})
		if stored, err := l.state.db.loadRules(); err != nil || ruleNames(stored) != ruleNames(rules.Table()) {
			t.Errorf("%d rules are stored as %s, %v", count, ruleNames(stored), err)
		}
	}
	r := ruleOf("a", mailrule.MaxRuleValues)
	r.Spam = []string{"*"}
	if _, err := Decode(Encode(SetMailRule{Rule: r})); !errors.Is(err, covey.Corrupt) {
		t.Errorf("too many values in two lists: %v", err)
	}
}

func TestOnlyAChangeAdvancesTheTimeOfAMailRule(t *testing.T) {
	l, rules := withRules(t, "a")
	for _, step := range []struct {
		values      int
		clock, want time.Duration
	}{{1, time.Hour, 0}, {2, time.Hour, time.Hour}, {3, time.Minute, time.Hour + time.Microsecond}} {
		r := ruleOf("a", step.values)
		r.Changed = testTime.Add(step.clock)
		l.must(SetMailRule{Rule: r, Replace: true})
		if got := rules.Table().Rules()[0].Changed.Sub(testTime); got != step.want {
			t.Errorf("%+v: got %v", step, got)
		}
	}
}

func TestMailRulesFollowARenamedAccount(t *testing.T) {
	l, rules := withRules(t, "a")
	r := ruleOf("b", 1)
	r.Accounts = []string{"Ann@Bücher.example", "ann@xn--bcher-kva.example", "ann*@bücher.example", "ann@a.example", "joann@bücher.example"}
	r.Senders = []string{"ann@bücher.example"}
	ann := at("ann@bücher.example")
	l.must(AddDomain{"a.example", testTime}, AddDomain{ann.Domain, testTime}, AddAccounts{Accounts: []NewAccount{{Address: ann}}}, SetMailRule{Rule: r})
	before := rules.Table()
	l.must(RenameAccount{ann, at("a*b@a.example")})
	if diff := cmp.Diff(r, before.Rules()[1]); diff != "" {
		t.Errorf("a published table was modified:\n%s", diff)
	}
	r.Accounts[0], r.Accounts[1] = `a\*b@a.example`, `a\*b@a.example`
	if diff := cmp.Diff(r, rules.Table().Rules()[1]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for _, err := range l.state.Check(t.Context()) {
		t.Error(err)
	}
}

func TestMailRulesSurviveSnapshotAndDump(t *testing.T) {
	l, rules := withRules(t, strings.Split("zyxwvutsrqpo", "")...)
	l.must(SetMailRule{ruleOf("large", mailrule.MaxRuleValues), "x", false})
	want := rules.Table().Rules()

	replica := openState(t, filepath.Join(t.TempDir(), "db"))
	staged, _, err := stage(t, replica, chunks(t, l.state))
	if err := errors.Join(err, replica.Install(staged, nil)); err != nil {
		t.Fatal(err)
	}
	pages := l.pages(func(page int) { l.must(SetMailRule{ruleOf(fmt.Sprint(page), 1), "z", false}) })
	if pages[0].Head.Version == l.pages(nil)[0].Head.Version {
		t.Error("the next backup would reuse outdated pages")
	}
	loaded := newLocal(t, 2, Level)
	loaded.load(pages)
	for name, s := range map[string]*State{"snapshot": replica, "dump": loaded.state} {
		if diff := cmp.Diff(want, s.rules.Load().Rules()); diff != "" || s.texts[ruleRowName(0)] != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	older := newLocal(t, 1, feature.MailRules.Level()-1)
	if err := older.Load(t.Context(), &Dump{Rules: want}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("during an upgrade: %v", err)
	}
	if err := loaded.Load(t.Context(), &Dump{Rules: []mailrule.Rule{ruleOf("all", 0)}}); !errors.Is(err, covey.Corrupt) {
		t.Errorf("a rule without a condition: %v", err)
	}
}

func TestRecoverPublishesReplayedMailRules(t *testing.T) {
	l, rules := withRules(t, "a", "b")
	if _, err := l.state.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	err := l.state.Recover(func(after uint64, apply func([]seglog.Command) []any) error {
		apply([]seglog.Command{{Index: after + 1, Data: Encode(RemoveMailRule{"a"})}})
		return nil
	})
	if got := ruleNames(rules.Table()); err != nil || got != "b" {
		t.Errorf("rules %q, %v", got, err)
	}
}

func TestCheckFindsLostMailRule(t *testing.T) {
	checkFinds(t, []seglog.Command{{Index: 1, Data: Encode(SetMailRule{Rule: ruleOf("a", 1)})}}, "DELETE FROM text", "mail rules differ")
}

func TestDumpedMailRuleKeepsItsEncoding(t *testing.T) {
	const stored = `{"rules":[{"name":"n","direction":"both","clients":["c"],"helo":["h"],"tls":"no","accounts":["a"],"senders":["s"],
		"recipients":["r"],"headers":["f"],"attachments":["x","y"],"larger":300,"spam":["j"],"action":"reject","text":"t",
		"log_only":true,"changed":"2026-01-02T03:04:05.000006Z"}]}`
	var got Dump
	err := json.Unmarshal([]byte(stored), &got)
	if diff := cmp.Diff(Dump{Rules: []mailrule.Rule{ruleWithAllFields()}}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
