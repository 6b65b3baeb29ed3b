package directory

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/wire"
)

// rulePrefix starts the name of a rule's row in the text table; see routePrefix. The rule's position follows.
const rulePrefix = "rule:"

// maxRuleKeyword limits the length of a direction, an action or a TLS condition, in bytes.
const maxRuleKeyword = 16

func ruleRowName(position int) string { return fmt.Sprintf("%s%06d", rulePrefix, position) }

// A ruleStore keeps the published rule table and its rows the same. The caller must hold State.mu.
type ruleStore struct{ s *State }

// publish writes the rows that differ, and makes next the current table.
func (st ruleStore) publish(next *mailrule.Table) error {
	old, rules := st.s.rules.Load().Rules(), next.Rules()
	for i, r := range rules {
		if i < len(old) && equalRules(old[i], r) {
			continue
		}
		if err := st.s.db.exec("REPLACE INTO text VALUES (?, ?)", ruleRowName(i), appendRule(nil, r)); err != nil {
			return err
		}
	}
	for i := len(rules); i < len(old); i++ {
		if err := st.s.db.exec("DELETE FROM text WHERE name = ?||''", ruleRowName(i)); err != nil {
			return err
		}
	}
	st.s.rules.Store(next)
	return nil
}

// follow gives an account's new address to the account conditions that have exactly its old one, so that
// a rename does not lift a restriction. The rules keep their counts.
func (st ruleStore) follow(c RenameAccount) error {
	address := mailrule.Literal(c.To.Local + "@" + c.To.Domain)
	if len(address) > mailrule.MaxValue { // the row could not be read
		return nil
	}
	isOld := func(value string) bool {
		domain, ok := strings.CutPrefix(strings.ToLower(value), mailrule.Literal(c.From.Local)+"@")
		return ok && st.s.canonicalDomain(domain) == c.From.Domain
	}
	rules, changed := st.s.rules.Load().Rules(), false
	for i, r := range rules {
		rules[i].Accounts = slices.Clone(r.Accounts)
		for j, value := range r.Accounts {
			if isOld(value) {
				rules[i].Accounts[j] = address
				changed = true
			}
		}
	}
	if !changed {
		return nil
	}
	return st.publish(mailrule.NewTable(rules))
}

func (st ruleStore) check(report func(format string, args ...any)) error {
	disk, err := st.s.db.loadRules()
	if err != nil {
		return err
	}
	if !slices.EqualFunc(disk.Rules(), st.s.rules.Load().Rules(), equalRules) {
		report("mail rules differ between memory and disk")
	}
	return nil
}

func (db *database) loadRules() (*mailrule.Table, error) {
	var rules []mailrule.Rule
	err := db.query("SELECT name, value FROM text WHERE name GLOB '"+rulePrefix+"*' ORDER BY name", nil, func(q *sqlite.Stmt) error {
		if name := ruleRowName(len(rules)); q.ColumnText(0) != name {
			return covey.Errorf(covey.Corrupt, "row %s of the mail rules is missing", name)
		}
		r := wire.NewReader(columnBytes(q, 1))
		rules = append(rules, readRule(r))
		return r.End()
	})
	return mailrule.NewTable(rules), err
}

// readRules dumps one rule per page, because a rule can have 320 KB.
func (d *dumper) readRules(page *Dump) (more bool, _ error) {
	n := min(1, len(d.rules))
	page.Rules, d.rules = d.rules[:n:n], d.rules[n:]
	return len(d.rules) > 0, nil
}

func equalRules(a, b mailrule.Rule) bool {
	sameHead := a.Name == b.Name && a.Direction == b.Direction && a.Changed.Equal(b.Changed)
	sameAction := a.Action == b.Action && a.Text == b.Text && a.LogOnly == b.LogOnly
	sameLists := slices.EqualFunc(a.Lists(), b.Lists(), func(x, y *[]string) bool { return slices.Equal(*x, *y) })
	return sameHead && sameAction && sameLists && a.TLS == b.TLS && a.Larger == b.Larger
}

// appendRule encodes a rule for a command or a row. Changed is in microseconds, so that a rule that is
// removed and added again does not inherit the count.
func appendRule(b []byte, r mailrule.Rule) []byte {
	b = wire.AppendBytes(wire.AppendBytes(b, r.Name), string(r.Direction))
	b = wire.AppendBytes(wire.AppendBytes(b, string(r.Action)), r.Text)
	b = wire.AppendInt(wire.AppendBool(b, r.LogOnly), r.Changed.UnixMicro())
	b = wire.AppendInt(wire.AppendBytes(b, r.TLS), r.Larger)
	for _, list := range r.Lists() {
		b = wire.AppendList(b, *list, wire.AppendBytes[string])
	}
	return b
}

func readRule(r *wire.Reader) mailrule.Rule {
	rule := mailrule.Rule{
		Name: readText(r, mailrule.MaxName), Direction: mailrule.Direction(readText(r, maxRuleKeyword)),
		Action: mailrule.Action(readText(r, maxRuleKeyword)), Text: readText(r, mailrule.MaxText),
		LogOnly: r.Bool(), Changed: time.UnixMicro(r.Int()).UTC(),
		Conditions: mailrule.Conditions{TLS: readText(r, maxRuleKeyword), Larger: r.Int()},
	}
	left := mailrule.MaxRuleValues
	for _, list := range rule.Lists() {
		values := readList(r, 1, left, func(r *wire.Reader) string { return readText(r, mailrule.MaxValue) })
		if len(values) > 0 {
			*list = values
		}
		left -= len(values)
	}
	return rule
}
