package maillog

import (
	"slices"

	"github.com/covey-mail/covey/internal/fixedtext"
)

// visibleDomains returns the domains of a query whose admins may see an entry. A pending domain may
// belong to someone else, so its admin sees only what its accounts did and what was accepted for them.
func (q *Query) visibleDomains(e *Entry) []string {
	if len(q.PendingUntil) == 0 || e.Via != "" || InDomains(e.User, q.Domains) {
		return q.Domains
	}
	return slices.DeleteFunc(slices.Clone(q.Domains), func(name string) bool {
		return e.Time.Before(q.PendingUntil[name]) && !e.staysHere(name)
	})
}

// staysHere reports whether an entry is about mail for a domain that was not sent to its MX.
func (e *Entry) staysHere(domain string) bool {
	own := slices.DeleteFunc(slices.Clone(e.To), func(r Recipient) bool { return !InDomains(r.Address, []string{domain}) })
	switch {
	case len(own) == 0, e.Event == fixedtext.Outbound, e.Event == fixedtext.Report, e.Event == fixedtext.Operator:
		return false
	case e.Listener == "": // a step of a local delivery
		return true
	case e.Event != "transaction": // the rejected client may have been one for which the domain is external
		return false
	case e.User == "" && (e.Listener == "smtp" || e.Listener == "lmtp"):
		return true
	}
	return !slices.ContainsFunc(own, func(r Recipient) bool { return r.Outcome != "250" })
}
