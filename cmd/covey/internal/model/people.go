package model

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// A person has one account, whatever its address is.
type person struct {
	name    string // also the password
	id      covey.AccountID
	shard   covey.ShardID
	address string // the last one, unless the account is active
	state   accountState
	role    admin.Role
	settings

	mail       mailbox
	hasDeleted bool
	snoozed    []item // and not moved or deleted since
	waiting    []item // copies that are queued for the person's shard
	sessions   []session
	invitation invitation

	farewell  bool            // the administrator's reply is set
	copiedTo  covey.AccountID // the colleague of the last hand-over
	handOvers int             // how often that colleague has changed

	objects   objects
	followers map[string]follower // by collection

	wasFull  bool
	discards int // how often the held mail has been removed

	held     []scheduled // became due while the account was disabled
	withheld []*message  // arrived while the account was disabled, and so must not have a reply yet
}

// settings are the part of an account that a backup brings back.
type settings struct {
	disabled bool
	forward  []reference
	keepCopy bool
	script   script
}

// A script is what a person's Sieve script does.
type script struct {
	redirect string // an address, which means its current owner
	keepCopy bool
	vacation bool
}

type accountState uint8

const (
	active accountState = iota
	removed
	purged
)

// An alias is an alias, list or catch-all.
type alias struct {
	address string
	targets []reference
	removed bool
}

// A reference is a target of an alias or of an account's forwarding. It is bound when it is written.
type reference struct {
	written string
	person  *person // the account, or the only target of the alias
	alias   *alias  // both are nil for a remote address
	// optional means that the reference may or may not have ended, as when a dormant target's address
	// was added to the same list again for its new owner.
	optional bool
}

func (r reference) remote() bool { return r.person == nil && r.alias == nil }

// names reports whether r refers to a person directly.
func (r reference) names(p *person) bool { return r.alias == nil && r.person == p }

// onlyPerson returns the person whom an alias names, if it has no other target.
func (a *alias) onlyPerson() *person {
	if len(a.targets) == 1 && a.targets[0].alias == nil {
		return a.targets[0].person
	}
	return nil
}

func (p *person) idName() string { return idName(p.id) }

// readable reports whether the person can log in.
func (p *person) readable() bool { return p.state == active && !p.disabled }

func (w *world) person(name string) *person {
	if i := slices.IndexFunc(w.people, func(p *person) bool { return p.name == name }); i >= 0 {
		return w.people[i]
	}
	return nil
}

// activePerson is like person, but returns nil if the account has been removed.
func (w *world) activePerson(name string) *person {
	if p := w.person(name); p != nil && p.state == active {
		return p
	}
	return nil
}

// user is like person, but returns nil unless the person can log in now.
func (w *world) user(name string) *person {
	if p := w.person(name); p != nil && p.readable() && !slices.Contains(w.downShards, p.shard) {
		return p
	}
	return nil
}

// owner returns the person whose account has exactly this address.
func (w *world) owner(addr string) *person {
	if i := slices.IndexFunc(w.people, func(p *person) bool { return p.state == active && p.address == addr }); i >= 0 {
		return w.people[i]
	}
	return nil
}

func (w *world) free(addr string) bool { return w.owner(addr) == nil && w.aliases[addr] == nil }

// freeForAccount is like free, but excludes catch-alls.
func (w *world) freeForAccount(addr string) bool {
	return w.free(addr) && !strings.HasPrefix(addr, "@")
}

func (w *world) noteAddress(addr string) {
	if !slices.Contains(w.usedAddresses, addr) {
		w.usedAddresses = append(w.usedAddresses, addr)
	}
}

// activate gives a person an address.
func (w *world) activate(p *person, addr string) {
	p.state, p.address = active, addr
	w.noteAddress(addr)
}

// bind returns what an address refers to now. It reports false for an unknown local address.
func (w *world) bind(addr string) (reference, bool) {
	local, domain := splitAddress(addr)
	if domain == remoteDomain {
		return reference{written: addr}, true
	}
	if domain == aliasDomain {
		domain = w.aliasOf
	}
	base, _, _ := strings.Cut(local, "+")
	r := reference{written: addr, person: w.owner(base + "@" + domain), alias: w.aliases[base+"@"+domain]}
	if r.alias != nil {
		r.person = r.alias.onlyPerson()
	}
	return r, local != "" && !r.remote()
}

func splitAddress(addr string) (local, domain string) {
	local, domain, _ = strings.Cut(addr, "@")
	return local, domain
}

func domainOf(addr string) string {
	_, domain := splitAddress(addr)
	return domain
}
