package directory

import (
	"cmp"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
)

// Anyone can sign up with someone else's domain, so a pending domain gets only the mail that its MX
// leads here. An expansion that starts at one of its addresses stays inside it, but none enters it
// from another domain.

// PendingSince reports whether a local domain is pending, and since when.
func (h Hosting) PendingSince(name string) (since time.Time, pending bool) {
	d, _ := h.lookup(name)
	return d.options[option.Pending].Changed, d.pending()
}

// Activated returns when a domain last stopped being pending, or the zero time.
func (h Hosting) Activated(name string) time.Time {
	d, _ := h.lookup(name)
	return d.options[option.Activated].Changed
}

// withOptions returns the options of d after a change, and records an activation in them.
func (d domain) withOptions(changes option.Set) option.Set {
	updated := d.options.With(changes)
	if !d.pending() || updated[option.Pending].Text == option.On {
		return updated
	}
	now := changes[option.Pending].Changed
	return updated.With(option.NewSet(map[string]string{option.Activated: strconv.FormatInt(now.Unix(), 10)}, now))
}

// A pendingRule decides about mail that an alias or an account passes on. It accepts domain names in
// lower case, in either IDN form.
type pendingRule struct{ state *State }

func (p pendingRule) isPending(name string) bool {
	d, _ := p.state.domain(p.state.canonicalDomain(name))
	return d.pending()
}

// followsMX reports whether a target is in a pending domain, and external for an alias or account in
// the holder domain. A pending domain alias and its pending primary count as one domain.
func (p pendingRule) followsMX(holder string, to covey.Address) bool {
	target := to.Key().Domain
	return p.isPending(target) && (!p.isPending(holder) || p.primary(holder) != p.primary(target))
}

// primary returns the domain that a domain alias stands for, and otherwise the domain itself.
func (p pendingRule) primary(name string) string {
	name = p.state.canonicalDomain(name)
	_, catchAll, _ := p.state.lookupAlias(covey.Address{Domain: name}) // as in AliasOf, a failed directory has none
	return cmp.Or(aliasedDomain(catchAll.targets), name)
}
