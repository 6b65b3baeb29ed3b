package directory

import (
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/option"
)

// Hosting reads what an operator has imposed on a customer's domain. It is stored in the domain's
// Options. The methods accept a name in any case and in either IDN form, and do not block.
type Hosting struct{ Directory *Service }

func (h Hosting) lookup(name string) (domain, bool) {
	s := h.Directory.state
	return s.domain(s.canonicalDomain(strings.ToLower(name)))
}

// Pending reports whether a local domain has not been activated, so that mail which starts in this
// cluster follows its MX.
func (h Hosting) Pending(name string) bool {
	d, _ := h.lookup(name)
	return d.pending()
}

// Delivers reports whether mail that starts in this cluster is delivered here, which is so for a local
// domain that is not pending. Service.Local instead reports whether the domain exists.
func (h Hosting) Delivers(name string) bool {
	d, ok := h.lookup(name)
	return ok && !d.pending()
}

// Suspended reports whether a local domain is suspended.
func (h Hosting) Suspended(name string) bool {
	d, _ := h.lookup(name)
	return d.suspended()
}

// Plan returns a domain's plan. An unknown domain has no limits.
func (h Hosting) Plan(name string) Plan {
	d, _ := h.lookup(name)
	return d.plan()
}

// A Plan limits what a domain can have and send.
type Plan struct {
	MaxAccounts      int64 // -1 for no limit
	MaxAliases       int64 // -1 for no limit
	TotalQuota       int64 // limits the sum of the accounts' quotas, in bytes; 0 for no limit
	DefaultQuota     int64 // of new accounts, in bytes; 0 for Settings.Quota
	HourlyRecipients int64 // on each node; 0 for no limit
}

// IsSet reports whether the domain has a plan, which it does if any field differs from its default.
func (p Plan) IsSet() bool { return p != Plan{MaxAccounts: -1, MaxAliases: -1} }

func (d domain) pending() bool { return d.options[option.Pending].Text == option.On }

func (d domain) suspended() bool { return d.options[option.Suspended].Text == option.On }

// isRestricted reports whether a domain has a plan, or has ever been suspended.
func (d domain) isRestricted() bool {
	return len(d.options) > 0 && (d.suspended() || d.options[option.SuspensionLifted].Text != "" || d.plan().IsSet())
}

// hasRestricted reports whether isRestricted is true for any domain. Otherwise, checks on the mail path
// need not look up accounts.
func (h Hosting) hasRestricted() bool {
	s := h.Directory.state
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return s.summary.restricted > 0
}

func (d domain) plan() Plan {
	return Plan{
		MaxAccounts:      d.number(option.MaxAccounts, -1),
		MaxAliases:       d.number(option.MaxAliases, -1),
		TotalQuota:       d.number(option.TotalQuota, 0),
		DefaultQuota:     d.number(option.DefaultQuota, 0),
		HourlyRecipients: d.number(option.HourlyRecipients, 0),
	}
}

// number returns the value of a numeric option, or unset if the domain does not have it.
func (d domain) number(name string, unset int64) int64 {
	text := d.options[name].Text
	if text == "" {
		return unset
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return unset
	}
	return n
}
