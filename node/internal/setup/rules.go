package setup

import (
	"cmp"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/ruletext"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/mailrules"
)

// planRules replaces each rule of the file as a whole, and puts them in the file's order. Other rules stay.
// It works from the top, so that an exception is in place before the rule that it precedes is created.
func (p *plan) planRules(list []setupfile.Field[admin.Rule]) {
	table := directory.MailRules{Directory: p.Directory}.Table()
	pending := make(map[string]int) // the lines of the rules that have not been planned
	for _, f := range list {
		if first, ok := pending[f.Value.Name]; ok {
			p.problems.Add(f.Line, "rule %s is also declared on line %d", f.Value.Name, first)
		}
		pending[f.Value.Name] = f.Line
	}
	for _, f := range list {
		delete(pending, f.Value.Name)
		rule, err := mailrules.Parse(f.Value)
		if err := cmp.Or(err, feature.MailRules.Require(p.Directory.Level())); err != nil {
			p.problems.Add(f.Line, "%v", err)
			continue
		}
		before := placeOfRule(rule.Name, table, pending)
		next, err := directory.SetMailRule{Rule: rule, Before: before, Replace: true}.Preview(table)
		switch {
		case err != nil:
			p.problems.Add(f.Line, "%v", err)
		case next == table:
		case p.past.changedByHand(ruleKey(rule.Name)):
			p.skip(f.Line, "rule %s was changed by hand, and is left as it is", rule.Name)
		default:
			req := admin.RuleRequest{Rule: f.Value, Before: before, Replace: true}
			addStep(p, ruleChange(f.Line, req, table), ops.RuleAdd, req)
			table = next
		}
	}
}

// ruleKey is the name of a rule in a history, where it must differ from that of a domain.
func ruleKey(name string) string { return "rule " + name }

// placeOfRule returns the first rule in the table that comes later in the file, or "" if the named rule
// already precedes all of those.
func placeOfRule(name string, table *mailrule.Table, later map[string]int) string {
	for _, r := range table.Rules() {
		if r.Name == name {
			break
		}
		if _, ok := later[r.Name]; ok {
			return r.Name
		}
	}
	return ""
}

func ruleChange(line int, req admin.RuleRequest, table *mailrule.Table) setupfile.Change {
	const maxValues = 3
	c := setupfile.Change{Line: line, Action: setupfile.Create, Kind: setupfile.KindRule, Name: req.Name}
	if slices.ContainsFunc(table.Rules(), func(r mailrule.Rule) bool { return r.Name == req.Name }) {
		c.Action = setupfile.Set
	}
	direction := cmp.Or(req.Direction, string(mailrule.Incoming))
	c.Detail = direction + "; " + ruletext.Conditions(req.RuleConditions, maxValues) + "; " + req.Action
	if req.LogOnly {
		c.Detail += " (log only)"
	}
	if req.Before != "" {
		c.Detail += "; before " + req.Before
	}
	return c
}
