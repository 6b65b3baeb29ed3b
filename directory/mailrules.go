package directory

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/wire"
)

// MailRules reads and changes the rules for incoming and outgoing mail. It is safe for concurrent use.
type MailRules struct{ Directory *Service }

// Table returns the rules in the local replica. It takes no lock, so it can be called for each message.
func (m MailRules) Table() *mailrule.Table { return m.Directory.state.rules.Load() }

// Counts returns how often the rules have matched on this node since it started.
func (m MailRules) Counts() *mailrule.Counts { return &m.Directory.ruleCounts }

// Set validates a rule and stores it with the current time; see SetMailRule.
func (m MailRules) Set(ctx context.Context, c SetMailRule) error {
	if err := c.Rule.Validate(); err != nil {
		return err
	}
	if len(c.Before) > mailrule.MaxName {
		return errNoSuchRule(c.Before)
	}
	c.Rule.Changed = m.Directory.now()
	err := m.Directory.submit(ctx, c)
	if !errors.Is(err, dryrun.ErrValid) {
		return err
	}
	table := m.Table()
	next, rejection := c.Preview(table)
	switch {
	case rejection != nil:
		return rejection
	case next == table:
		return dryrun.ErrUnchanged
	}
	return err
}

// Remove removes a rule. It returns NotFound if there is none.
func (m MailRules) Remove(ctx context.Context, name string) error {
	if len(name) > mailrule.MaxName {
		return errNoSuchRule(name)
	}
	return m.Directory.submit(ctx, RemoveMailRule{name})
}

func errNoSuchRule(name string) error {
	return covey.Errorf(covey.NotFound, "unknown rule %.80q; see `covey rule list`", name)
}

func indexOfRule(rules []mailrule.Rule, name string) int {
	return slices.IndexFunc(rules, func(r mailrule.Rule) bool { return r.Name == name })
}

// SetMailRule adds a rule. If there is one with the same name, it fails with Exists unless Replace is set.
// A rule that is replaced by an equal one keeps its time of change, and so its count.
//
// The command checks only the limits. The proposer calls Rule.Validate, whose result depends on the
// version of Unicode, and so could differ between replicas.
type SetMailRule struct {
	Rule    mailrule.Rule
	Before  string // the rule that it precedes; if empty, a new rule is last and a replaced one keeps its place
	Replace bool
}

func (SetMailRule) format() commandFormat { return commandFormat{version24, typeSetMailRule} }

func (SetMailRule) changes() dumpChange { return dumpChange{} }

func (c SetMailRule) encode(b []byte) []byte {
	return wire.AppendBool(wire.AppendBytes(appendRule(b, c.Rule), c.Before), c.Replace)
}

func readSetMailRule(r *wire.Reader) SetMailRule {
	return SetMailRule{Rule: readRule(r), Before: readText(r, mailrule.MaxName), Replace: r.Bool()}
}

func (c SetMailRule) apply(s *State) (any, error) {
	next, rejection := c.Preview(s.rules.Load())
	if rejection != nil {
		return rejection, nil
	}
	return nil, ruleStore{s}.publish(next)
}

// Preview returns the table that results from applying c to t, or t itself if c changes nothing.
func (c SetMailRule) Preview(t *mailrule.Table) (*mailrule.Table, error) {
	rule, rules := c.Rule, t.Rules()
	if c.Before == rule.Name {
		return nil, covey.Errorf(covey.Invalid, "rule %s cannot be placed before itself", rule.Name)
	}
	place := len(rules)
	if i := indexOfRule(rules, rule.Name); i >= 0 {
		if !c.Replace {
			return nil, covey.Errorf(covey.Exists, "rule %s already exists; change it with `covey rule add --replace`", rule.Name)
		}
		rule.Changed = replacementTime(rules[i], rule)
		rules = slices.Delete(rules, i, i+1)
		place = i
	}
	if c.Before != "" {
		if place = indexOfRule(rules, c.Before); place < 0 {
			return nil, errNoSuchRule(c.Before)
		}
	}
	rules = slices.Insert(rules, place, rule)
	if slices.EqualFunc(rules, t.Rules(), equalRules) {
		return t, nil
	}
	next := mailrule.NewTable(rules)
	if err := next.CheckLimits(); err != nil {
		return nil, err
	}
	return next, nil
}

// replacementTime returns the Changed of a rule that replaces old. The counts rely on its increase,
// which the clocks of different nodes do not guarantee.
func replacementTime(old, rule mailrule.Rule) time.Time {
	now := rule.Changed
	rule.Changed = old.Changed
	switch {
	case equalRules(old, rule):
		return old.Changed
	case now.After(old.Changed):
		return now
	}
	return old.Changed.Add(time.Microsecond)
}

// RemoveMailRule removes a rule. It fails with NotFound if there is none.
type RemoveMailRule struct{ Name string }

func (RemoveMailRule) format() commandFormat { return commandFormat{version24, typeRemoveMailRule} }

func (RemoveMailRule) changes() dumpChange { return dumpChange{} }

func (c RemoveMailRule) encode(b []byte) []byte { return wire.AppendBytes(b, c.Name) }

func readRemoveMailRule(r *wire.Reader) RemoveMailRule {
	return RemoveMailRule{readText(r, mailrule.MaxName)}
}

func (c RemoveMailRule) apply(s *State) (any, error) {
	rules := s.rules.Load().Rules()
	i := indexOfRule(rules, c.Name)
	if i < 0 {
		return errNoSuchRule(c.Name), nil
	}
	return nil, ruleStore{s}.publish(mailrule.NewTable(slices.Delete(rules, i, i+1)))
}
