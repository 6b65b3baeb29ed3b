package setup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// junkRules declares a rule for each name.
func junkRules(names ...string) string {
	var list []string
	for _, name := range names {
		list = append(list, fmt.Sprintf("name = %q, action = 'junk', helo = [' x ']", name))
	}
	return tables("rule", list...)
}

func (r *rig) ruleOrder() (names string) {
	for _, rule := range (directory.MailRules{Directory: r.Directory}).Table().Rules() {
		names += rule.Name
	}
	return names
}

func TestRuleIsReplacedAsAWhole(t *testing.T) {
	r := newRig(t)
	const rule = "name = 'a', action = 'reject', text = 'No', attachments = ['*.exe']"
	r.applies(tables("rule", rule+", larger = '1M', log_only = true"), "create rule a: incoming; attachment *.exe; larger than 1.0 MiB; reject (log only)")
	r.applies(tables("rule", rule+", direction = 'both'"), "set rule a: both; attachment *.exe; reject")
}

func TestRulesTakeTheOrderOfTheFile(t *testing.T) {
	r := newRig(t)
	r.applies(junkRules("a", "m", "b"), "create rule a:*", "create rule m:*", "create rule b:*")
	for _, step := range []struct {
		file, want string
		changes    []string
	}{
		{"ab", "amb", nil},
		{"acbd", "amcbd", []string{"create rule c:*before b", "create rule d:*"}},
		{"dacb", "damcb", []string{"set rule d:*before a"}},
		{"bcad", "bcadm", []string{"set rule b:*before d", "set rule c:*before d", "set rule a:*before d"}},
	} {
		r.applies(junkRules(strings.Split(step.file, "")...), step.changes...)
		if got := r.ruleOrder(); got != step.want {
			t.Errorf("after %s: got %s, want %s", step.file, got, step.want)
		}
	}
}

func TestInvalidRuleChangesNothing(t *testing.T) {
	r := newRig(t)
	var tooMany []string
	for i := range mailrule.MaxRules + 1 {
		tooMany = append(tooMany, fmt.Sprint(i))
	}
	for want, file := range map[string]string{
		"invalid*also declared":          junkRules("a", "b", "a"),
		"invalid*lowercase":              junkRules("a", "B"),
		"invalid*at most 500 rules":      junkRules(tooMany...),
		"invalid*at least one condition": tables("rule", "name = 'a', action = 'junk'"),
		"invalid*unknown spam reason":    tables("rule", "name = 'a', action = 'junk', spam = ['yes']"),
	} {
		r.match(r.run(t.Context(), file, false), want)
	}
	if got := r.ruleOrder(); got != "" {
		t.Errorf("created %s", got)
	}
	newRigAt(t, feature.MailRules.Level()-1).plans(junkRules("a"), "invalid*upgrade")
}

func TestFirstSetupYieldsToRulesChangedByHand(t *testing.T) {
	r := newRig(t)
	r.applies(junkRules("a"), "create rule a:*")
	ctx := asOperator(t.Context(), "root")
	r.must(control.Run(ctx, r.Control, ops.RuleRemove, admin.Name{Name: "a"}))
	byHand := admin.Rule{Name: "b", Action: "allow", RuleConditions: admin.RuleConditions{TLS: "yes"}}
	r.must(control.Run(ctx, r.Control, ops.RuleAdd, admin.RuleRequest{Rule: byHand}))
	past, err := readHistory(r.Directory)
	r.must(nil, err)
	r.past = past
	skips := slices.Repeat([]string{"skip*changed by hand"}, 2)
	r.applies(junkRules("a", "b", "c"), append([]string{"create rule c:*"}, skips...)...)
}
