package settings

import (
	"fmt"
	"slices"

	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
)

// A DomainSummary describes a domain's state and plan, in the same words for the covey command and the console.
// The methods that return a text need Usage.
type DomainSummary struct{ admin.Domain }

// Hosted reports whether an operator has given the domain a plan or a state. Other domains do not show these options.
func (d DomainSummary) Hosted() bool {
	return slices.ContainsFunc(DomainOptions().Rows, func(o Setting) bool { return o.OperatorOnly && d.has(o.Name) })
}

// Pending reports whether the domain has not been activated.
func (d DomainSummary) Pending() bool { return d.has(option.Pending) }

// Suspended reports whether the domain is suspended.
func (d DomainSummary) Suspended() bool { return d.has(option.Suspended) }

// AccountsText returns a text such as "7 of 10 accounts", or "7 accounts" if there is no limit.
func (d DomainSummary) AccountsText() string {
	return d.count(d.Usage.Accounts, option.MaxAccounts, "account", "accounts")
}

// AliasesText is like AccountsText, for aliases.
func (d DomainSummary) AliasesText() string {
	return d.count(d.Usage.Aliases, option.MaxAliases, "alias", "aliases")
}

// UsedText returns a text such as "3.0 GiB used".
func (d DomainSummary) UsedText() string {
	used := bytesize.Format(d.Usage.UsedBytes) + " used"
	if d.Usage.Incomplete {
		return "at least " + used + " (incomplete)"
	}
	return used
}

// AssignedText returns a text such as "35 GiB of 50 GiB assigned".
func (d DomainSummary) AssignedText() string {
	text := bytesize.Format(d.Usage.AssignedBytes)
	if total, ok := d.Limit(option.TotalQuota); ok {
		text += " of " + bytesize.Format(total)
	}
	if n := d.Usage.UnlimitedAccounts; n > 0 {
		return fmt.Sprintf("%s assigned, and %d %s without a quota", text, n, noun(n, "account", "accounts"))
	}
	return text + " assigned"
}

// Limit returns the value of a numeric option, and whether it is set.
func (d DomainSummary) Limit(name string) (int64, bool) {
	o, ok := d.Options.All()[name]
	return decode[int64](o.Value), ok
}

func (d DomainSummary) has(name string) bool {
	_, ok := d.Options.All()[name]
	return ok
}

func (d DomainSummary) count(n int64, limit, one, many string) string {
	if allowed, ok := d.Limit(limit); ok {
		return fmt.Sprintf("%d of %d %s", n, allowed, noun(allowed, one, many))
	}
	return fmt.Sprintf("%d %s", n, noun(n, one, many))
}

func noun(n int64, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
