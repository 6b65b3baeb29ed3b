package model

import (
	"slices"
	"strings"
)

// A route holds the destinations of an address, before Sieve scripts run.
type route struct {
	w        *world
	keepers  []*person // get a copy
	passed   []*person // were reached, with or without a copy
	outbound []outbound
	// fallbacks lists the domains of recipients without a mailbox. Their postmaster keeps the mail that is
	// not forwarded, such as spam.
	fallbacks []string
	// vague means that the documentation allows several outcomes, so any of the destinations may get
	// the message, and none has to.
	vague bool

	seen   []*alias
	doubts int // references that may or may not lead to the destinations that were added for them
	depth  int // of forwarding accounts
}

// An outbound is a copy for a remote address. If the sender addressed it directly, the other fields
// are zero.
type outbound struct {
	to      string
	account *person // forwards it; nil for an alias
	domain  string  // of the account or alias

	redirect bool // by the account's script
	discards int  // the account's, when the script ran
}

func (w *world) route(addresses ...string) *route {
	r := &route{w: w}
	for _, addr := range addresses {
		r.seen = nil
		r.address(addr, outbound{})
	}
	return r
}

// routeTo returns the route of mail that is meant for a person. Such mail is kept for a removed
// account.
func (w *world) routeTo(p *person) *route {
	r := &route{w: w}
	r.account(p)
	if p.state != active {
		r.keep(p)
	}
	return r
}

// address adds the current destinations of an address.
func (r *route) address(addr string, via outbound) {
	local, domain := splitAddress(addr)
	if domain == aliasDomain && r.w.aliasOf != "" {
		domain = r.w.aliasOf
	}
	passed, sent, doubts := len(r.passed), len(r.outbound), r.doubts
	ref, exists := r.w.bind(addr)
	if exists {
		r.follow(ref, via)
	}
	if isPostmaster(local) && (len(r.passed) == passed && len(r.outbound) == sent || r.doubts > doubts) {
		r.postmaster(domain)
	} else if catchAll := r.w.aliases["@"+domain]; !exists && catchAll != nil {
		r.alias(catchAll)
	}
	if domain != remoteDomain && (len(r.passed) == passed || r.doubts > doubts) && (isPostmaster(local) || len(r.outbound) > sent) {
		r.fallbacks = append(r.fallbacks, domain)
	}
}

func isPostmaster(addr string) bool { return strings.HasPrefix(addr, "postmaster") }

// postmaster adds those who may get the mail that a domain has no other place for.
func (r *route) postmaster(domain string) {
	r.vague = true
	if domain == aliasDomain && r.w.aliasOf != "" {
		domain = r.w.aliasOf
	}
	before, doubts := len(r.passed), r.doubts
	if ref, exists := r.w.bind("postmaster@" + domain); exists {
		r.follow(ref, outbound{})
	}
	if len(r.passed) > before && r.doubts == doubts {
		return
	}
	for _, p := range r.w.people {
		if p.state == active && domainOf(p.address) == domain {
			r.account(p)
		}
	}
	if catchAll := r.w.aliases["@"+domain]; len(r.passed) == before && catchAll != nil {
		r.alias(catchAll)
	}
}

func (r *route) follow(ref reference, via outbound) {
	if ref.optional && (ref.alias != nil || ref.person.state == active) {
		r.doubt()
	}
	switch {
	case ref.remote():
		via.to = ref.written
		r.outbound = append(r.outbound, via)
	case ref.alias == nil:
		r.account(ref.person)
	case !ref.alias.removed && (ref.person == nil || ref.person == ref.alias.onlyPerson()):
		r.alias(ref.alias)
	default:
		// The alias has changed or is gone. The reference may mean the account that the alias stood for,
		// or whichever alias has that address now, but never a new account there.
		r.doubt()
		if ref.person != nil {
			r.account(ref.person)
		}
		if p := ref.alias.onlyPerson(); p != nil {
			r.account(p)
		}
		if current := r.w.aliases[ref.alias.address]; current != nil {
			r.alias(current)
		}
	}
}

func (r *route) doubt() { r.vague, r.doubts = true, r.doubts+1 }

func (r *route) alias(a *alias) {
	if slices.Contains(r.seen, a) {
		r.vague = r.vague || r.depth > 0 // the account that forwards here may count it as no target
		return
	}
	r.seen = append(r.seen, a)
	for _, target := range a.targets {
		r.follow(target, outbound{domain: domainOf(a.address)})
	}
}

// account adds an account and those that it forwards to. A removed account is skipped.
func (r *route) account(p *person) {
	if p.state != active {
		return
	}
	again := slices.Contains(r.passed, p)
	r.passed = append(r.passed, p)
	switch {
	case len(p.forward) == 0:
		r.keep(p)
		return
	case again: // perhaps a loop
		r.vague = true
		return
	}
	before := len(r.passed) + len(r.outbound)
	r.depth++
	for _, target := range p.forward {
		r.follow(target, outbound{account: p, domain: domainOf(p.address)})
	}
	r.depth--
	if p.keepCopy || len(r.passed)+len(r.outbound) == before {
		r.keep(p)
	}
}

func (r *route) keep(p *person) {
	if !slices.Contains(r.keepers, p) {
		r.keepers = append(r.keepers, p)
	}
	if !slices.Contains(r.passed, p) {
		r.passed = append(r.passed, p)
	}
}
