package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// bindAll binds a list of targets. It reports false if one of them is unknown, or if two mean the same.
func (w *world) bindAll(list string) (refs []reference, ok bool) {
	for addr := range strings.SplitSeq(list, ",") {
		ref, exists := w.bind(addr)
		if !exists || slices.ContainsFunc(refs, ref.same) || ref.alias != nil && domainOf(addr) == aliasDomain {
			return nil, false
		}
		refs = append(refs, ref)
	}
	return refs, true
}

func (r reference) same(other reference) bool {
	if r.remote() {
		return r.written == other.written
	}
	return r.alias == other.alias && (r.alias != nil || r.person == other.person)
}

// editAlias runs an operation that adds targets. Covey may reject a target that is itself an alias,
// because it can make a loop or reach nobody.
func (w *world) editAlias(op ops.Op[admin.Alias, admin.Done], addr string, refs []reference) bool {
	req := admin.Alias{Address: addr}
	var acceptable []covey.Kind
	for _, ref := range refs {
		if req.Targets = append(req.Targets, ref.written); ref.alias != nil {
			acceptable = []covey.Kind{covey.Invalid, covey.NotFound, covey.Limit}
		}
	}
	_, ok := try(w, op, req, acceptable...)
	return ok
}

// setAlias is "alias ADDRESS TARGET,TARGET…". It creates the alias or replaces its targets.
func (w *world) setAlias(args []string) bool {
	addr, a := args[0], w.aliases[args[0]]
	refs, ok := w.bindAll(args[1])
	op := ops.AliasSet
	if a == nil {
		op, a = ops.AliasAdd, &alias{address: addr}
	}
	if !ok || w.owner(addr) != nil || slices.ContainsFunc(refs, func(r reference) bool { return r.alias == a }) || !w.editAlias(op, addr, refs) {
		return false
	}
	a.targets, w.aliases[addr] = refs, a
	w.noteAddress(addr)
	return true
}

// shadowedBy reports whether r is dormant, and the other reference is to the address that it had.
func (r reference) shadowedBy(other reference) bool {
	if r.alias != nil {
		return r.alias.removed && (other.alias != nil && other.alias.address == r.alias.address || other.person != nil && other.person.address == r.alias.address)
	}
	if r.remote() || r.person.state != removed || other.remote() {
		return false
	}
	if other.alias != nil {
		return other.alias.address == r.person.address
	}
	return other.person.address == r.person.address || other.written == r.written
}

// addMember is "join ALIAS TARGET".
func (w *world) addMember(args []string) bool {
	a := w.aliases[args[0]]
	refs, ok := w.bindAll(args[1])
	if a == nil || !ok || refs[0].alias == a || slices.ContainsFunc(a.targets, refs[0].same) || !w.editAlias(ops.AliasMembersAdd, a.address, refs) {
		return false
	}
	for i, old := range a.targets {
		a.targets[i].optional = old.optional || old.shadowedBy(refs[0])
	}
	a.targets = append(a.targets, refs[0])
	return true
}

// removeMember is "leave ALIAS PERSON". The person may be dormant.
func (w *world) removeMember(args []string) bool {
	a, p := w.aliases[args[0]], w.person(args[1])
	if a == nil || p == nil || len(a.targets) < 2 || w.ambiguous(a) {
		return false
	}
	// Covey may show other spellings differently once the account has been renamed.
	if !slices.ContainsFunc(a.targets, func(r reference) bool { return r.names(p) && r.written == p.address }) {
		return false
	}
	call(w, ops.AliasMembersRemove, admin.Alias{Address: a.address, Targets: []string{p.address}})
	w.dropReferences(a, p)
	return true
}

// ambiguous reports whether the address of one of an alias's targets now means something else too.
func (w *world) ambiguous(a *alias) bool {
	return slices.ContainsFunc(a.targets, func(r reference) bool {
		switch {
		case r.remote():
			return false
		case r.alias != nil:
			return r.alias.removed || r.optional
		case r.person.state == active:
			return r.optional
		}
		return r.optional || !w.free(r.person.address) || slices.ContainsFunc(a.targets, func(other reference) bool {
			return other.person != nil && other.person != r.person && other.person.address == r.person.address
		})
	})
}

// resaveAlias is "resave ALIAS". It writes back the targets that Covey shows, as a form does.
func (w *world) resaveAlias(args []string) bool {
	a := w.aliases[args[0]]
	if a == nil || len(a.targets) == 0 || w.ambiguous(a) {
		return false
	}
	shown := call(w, ops.AliasShow, admin.Name{Name: a.address})
	call(w, ops.AliasSet, admin.Alias{Address: a.address, Targets: shown.Targets})
	return true
}

// removeAlias is "unalias ALIAS".
func (w *world) removeAlias(args []string) bool {
	a := w.aliases[args[0]]
	if a == nil {
		return false
	}
	call(w, ops.AliasRemove, admin.Name{Name: a.address})
	w.dropAlias(a)
	w.syncAliases()
	return true
}

func (w *world) dropAlias(a *alias) {
	a.removed = true
	delete(w.aliases, a.address)
}

// dropReferences removes a person from an alias, and reports whether they were in it.
func (w *world) dropReferences(a *alias, p *person) bool {
	before := len(a.targets)
	a.targets = slices.DeleteFunc(a.targets, func(r reference) bool { return r.names(p) })
	return len(a.targets) < before
}

// syncAliases finds out whether Covey has kept the aliases whose targets may all have ended.
func (w *world) syncAliases() {
	for _, addr := range slices.Sorted(maps.Keys(w.aliases)) {
		a := w.aliases[addr]
		if slices.ContainsFunc(a.targets, func(r reference) bool { return r.alias == nil && !r.optional }) {
			continue
		}
		if _, ok := try(w, ops.AliasShow, admin.Name{Name: addr}, covey.NotFound); !ok {
			w.dropAlias(a)
		}
	}
}

// setDomainAlias is "domain-alias DOMAIN|none".
func (w *world) setDomainAlias(args []string) bool {
	req := admin.Alias{Address: "@" + aliasDomain, Targets: []string{"@" + args[0]}}
	switch {
	case args[0] == w.aliasOf, args[0] == "none" && w.aliasOf == "":
		return false
	case args[0] == "none":
		call(w, ops.AliasRemove, admin.Name{Name: req.Address})
		w.aliasOf = ""
		return true
	case w.aliasOf == "":
		call(w, ops.AliasAdd, req)
	default:
		call(w, ops.AliasSet, req)
	}
	w.aliasOf = args[0]
	return true
}

// setForwarding is "forward PERSON TARGET,TARGET… copy|no-copy".
func (w *world) setForwarding(args []string) bool {
	p := w.activePerson(args[0])
	refs, ok := w.bindAll(args[1])
	if p == nil || !ok || slices.ContainsFunc(refs, func(r reference) bool { return r.person == p }) {
		return false
	}
	var acceptable []covey.Kind
	if slices.ContainsFunc(refs, func(r reference) bool { return r.alias != nil }) {
		acceptable = []covey.Kind{covey.Invalid, covey.NotFound} // it may reach nobody else
	}
	keepCopy := args[2] == "copy"
	req := admin.UserRequest{Address: p.address, Forward: &admin.Forwarding{To: new(strings.Split(args[1], ",")), KeepCopy: &keepCopy}}
	if _, ok := try(w, ops.UserSet, req, acceptable...); !ok {
		return false
	}
	p.forward, p.keepCopy, p.waiting = refs, keepCopy, nil
	return true
}

// clearForwarding is "unforward PERSON".
func (w *world) clearForwarding(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil || len(p.forward) == 0 {
		return false
	}
	call(w, ops.UserSet, admin.UserRequest{Address: p.address, Forward: &admin.Forwarding{To: &[]string{}}})
	p.forward, p.waiting = nil, nil
	return true
}

// setRedirect is "redirect PERSON ADDRESS copy|no-copy". It replaces the person's Sieve script.
func (w *world) setRedirect(args []string) bool {
	s := script{redirect: args[1], keepCopy: args[2] == "copy"}
	text := fmt.Sprintf("redirect %q;", s.redirect)
	if s.keepCopy {
		text += " keep;"
	}
	return w.setScript(args[0], s, text)
}

// setVacation is "vacation PERSON". It replaces the person's Sieve script. Only remote senders get a
// reply, because there is no queue in which to watch a reply to a local one.
func (w *world) setVacation(args []string) bool {
	text := fmt.Sprintf(`require "vacation"; if address :domain "from" %q { vacation "%s is away"; }`, remoteDomain, args[0])
	return w.setScript(args[0], script{vacation: true}, text)
}

func (w *world) setScript(name string, s script, text string) bool {
	p := w.user(name)
	if p == nil {
		return false
	}
	w.must(mailclient.ActivateScript(w.front().Config.Listen.ManageSieve[0], p.address, p.name, text))
	p.script, p.waiting = s, nil
	return true
}
