package model

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	sequenceLength = 30 // drawn steps, without those that set up and probe
	themeFactor    = 5  // how much more often the operations of a seed's theme are drawn
)

// A generator draws each step from the model's current state, so that most steps apply.
type generator struct {
	*rand.Rand
	w     *world
	args  []string // of the step that is being drawn
	focus *person  // the subject of recent steps
	names int      // the number in the last new name
}

func newGenerator(seed uint64) *generator { return &generator{Rand: rand.New(rand.NewPCG(seed, 0))} }

func (g *generator) run(w *world) {
	g.w = w
	// A cluster of three costs several times as much as one node, so few seeds have one.
	favored := pick(g, []theme{references, references, references, queues, queues, recovery, recovery, recovery, recovery | devices, recovery | devices, meetings, meetings | recovery, access, outages})
	if favored == outages {
		w.perform(step{"cluster", []string{"3", pick(g, []string{"1", "1", "3"})}})
	}
	for range 3 {
		g.draw("add")
	}
	if favored == outages || g.chance(50) { // a list spans shards, and outlives its members
		var members []string
		for _, p := range w.people {
			members = append(members, p.address)
		}
		w.perform(step{"alias", []string{"all@a.test", strings.Join(members, ",")}})
	}
	if favored&meetings != 0 {
		g.draw("meet")
	}
	var deck []string
	for _, op := range operations() {
		n := op.weight
		if op.themes&favored != 0 {
			n *= themeFactor
		}
		deck = append(deck, slices.Repeat([]string{op.name}, n)...)
	}
	for done := 0; done < sequenceLength; {
		degraded := w.degraded()
		if g.chance(12) && g.repeat() || g.draw(pick(g, deck)) {
			done++
		}
		if w.restricted() {
			g.exerciseRestriction(deck)
		}
		if w.degraded() && !degraded {
			g.queueCopy()
		}
	}
	g.probe()
	g.copyAgain()
}

// exerciseRestriction sends mail to and from the restricted person, among other steps, and then ends the
// restriction.
func (g *generator) exerciseRestriction(deck []string) {
	w := g.w
	p := cmp.Or(w.full, w.onHold)
	deck = slices.DeleteFunc(slices.Clone(deck), func(name string) bool { return endsRestriction(w, name) })
	for range 2 {
		w.perform(step{"send", []string{pick(g, w.people).name, aNewMessage(g), p.address}})
		w.perform(step{"send", []string{p.name, aNewMessage(g), aRemoteAddress(g)}})
		g.draw(pick(g, deck))
		g.draw(pick(g, deck))
	}
	g.draw("unfill")
	g.draw(pick(g, []string{"release", "discard"}))
}

// copyAgain repeats the last copy from one account into another, after the source has moved, received
// more mail and been removed.
func (g *generator) copyAgain() {
	for _, s := range slices.Backward(g.w.outcome.steps) {
		if s.name == "undelete-into" {
			from := s.args[0]
			g.w.perform(step{"revive", []string{from, aFreeAddress(g)}})
			g.w.perform(step{"move", []string{from}})
			g.w.perform(step{"receive-many", []string{aNewMessage(g), from, "plain"}})
			g.w.perform(step{"remove", []string{from, "keep-aliases"}})
			g.w.perform(s)
			return
		}
	}
}

// repeat performs an earlier step again, now that the state has changed.
func (g *generator) repeat() bool {
	s := pick(g, g.w.outcome.steps)
	return s.name != "backup" && g.w.perform(s)
}

// draw performs an operation with random arguments, and reports whether it applied.
func (g *generator) draw(name string) bool {
	op, _ := findOperation(name)
	g.args = nil
	for _, p := range op.params {
		g.args = append(g.args, p(g))
	}
	return !slices.Contains(g.args, "") && g.w.perform(step{name, g.args})
}

// queueCopy writes to a list that has members both in the shard that is down and in others. Only such
// mail is queued for that shard; the rest is deferred.
func (g *generator) queueCopy() {
	down := func(p *person) bool { return slices.Contains(g.w.downShards, p.shard) }
	for _, addr := range slices.Sorted(maps.Keys(g.w.aliases)) {
		members := g.w.route(addr).keepers
		if slices.ContainsFunc(members, down) && slices.ContainsFunc(members, func(p *person) bool { return !down(p) }) {
			g.receive(addr)
			return
		}
	}
}

// receive writes to an account, an alias or a catch-all.
func (g *generator) receive(to string) {
	if strings.HasPrefix(to, "@") {
		to = "nobody" + to
	}
	g.w.perform(step{"receive", []string{aNewMessage(g), to, "plain"}})
}

// probe writes to every alias and forwarding account, to find out whom they reach in the end.
func (g *generator) probe() {
	g.draw("start")
	for _, p := range g.w.people {
		if p.state == removed && g.chance(50) {
			g.w.perform(step{"revive", []string{p.name, aFreeAddress(g)}})
		}
	}
	addresses := slices.Sorted(maps.Keys(g.w.aliases))
	for _, p := range g.w.people {
		if p.state == active && len(p.forward) > 0 {
			addresses = append(addresses, p.address)
		}
	}
	for _, to := range addresses {
		g.receive(to)
	}
}

// pick returns a random element, or the zero value if there is none.
func pick[T any](g *generator, list []T) (v T) {
	if len(list) > 0 {
		v = list[g.IntN(len(list))]
	}
	return v
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// A param draws an argument. It returns "" if there is no suitable one.
type param func(*generator) string

func oneOf(words ...string) param { return func(g *generator) string { return pick(g, words) } }

func (g *generator) newName(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

func aNewPerson(g *generator) string  { return g.newName("p") }
func aNewMessage(g *generator) string { return g.newName("m") }
func aNewBackup(g *generator) string  { return g.newName("b") }

func aBackup(g *generator) string { return pick(g, slices.Sorted(maps.Keys(g.w.backups))) }
func anAlias(g *generator) string { return pick(g, slices.Sorted(maps.Keys(g.w.aliases))) }

// person draws a person who has not been named in this step, and prefers the subject of recent steps.
func (g *generator) person(suitable func(*person) bool) string {
	list := slices.DeleteFunc(slices.Clone(g.w.people), func(p *person) bool { return !suitable(p) || slices.Contains(g.args, p.name) })
	p := pick(g, list)
	if i := slices.IndexFunc(list, func(p *person) bool { return len(p.waiting) > 0 && slices.Contains(g.w.downShards, p.shard) }); i >= 0 {
		g.focus = list[i] // what happens to an account matters most while mail is queued for it
	}
	if slices.Contains(list, g.focus) && g.chance(60) {
		p = g.focus
	}
	if p == nil {
		return ""
	}
	if !slices.ContainsFunc(g.args, func(arg string) bool { return g.w.person(arg) != nil }) {
		g.focus = p
	}
	return p.name
}

func anybody(g *generator) string { return g.person(func(*person) bool { return true }) }

func aPerson(g *generator) string {
	everybody := g.chance(15)
	return g.person(func(p *person) bool { return everybody || p.state == active })
}

func aRemovedPerson(g *generator) string {
	return g.person(func(p *person) bool { return p.state == removed })
}

func aPersonWithDeleted(g *generator) string {
	everybody := g.chance(15)
	return g.person(func(p *person) bool { return everybody || p.state != active || p.hasDeleted })
}

// anOwner prefers a person who has shared their mailbox, and aDelegate one whom it is shared with.
func anOwner(g *generator) string {
	everybody := g.chance(15)
	return g.person(func(p *person) bool {
		return everybody || slices.ContainsFunc(g.w.people, func(delegate *person) bool { return g.w.shares[[2]*person{p, delegate}] })
	})
}

func aDelegate(g *generator) string {
	everybody := g.chance(25)
	return g.person(func(p *person) bool { return everybody || g.w.shares[[2]*person{g.subject(), p}] })
}

// subject returns the last person that the step names.
func (g *generator) subject() *person {
	for _, arg := range slices.Backward(g.args) {
		if p := g.w.person(arg); p != nil {
			return p
		}
	}
	return nil
}

func anOwnMessage(g *generator) string {
	p := g.subject()
	if p == nil {
		return ""
	}
	var names []string
	for _, it := range p.mail.items() {
		if it.kind == original && p.mail[it].min > 0 {
			names = append(names, it.message)
		}
	}
	return pick(g, names)
}

func anImport(g *generator) string {
	if len(g.w.imports) > 0 && g.chance(50) {
		return pick(g, slices.Sorted(maps.Keys(g.w.imports)))
	}
	return aNewMessage(g)
}

// aFreeAddress draws an address for an account, and prefers one that somebody had before.
func aFreeAddress(g *generator) string {
	var reused []string
	for _, addr := range g.w.usedAddresses {
		if g.w.free(addr) && !strings.HasPrefix(addr, "@") {
			reused = append(reused, addr)
		}
	}
	if len(reused) > 0 && g.chance(70) {
		return pick(g, reused)
	}
	local := pick(g, []string{"ann", "bob", "carl", "dora", "eve", "fay"})
	if g.chance(6) {
		local = pick(g, []string{"postmaster", `"x..y"`})
	}
	return local + "@" + pick(g, []string{"a.test", "a.test", "a.test", "a.test", "b.test", "b.test", "b.test", "c.test"})
}

// aNewAddress is like aFreeAddress, but may draw an alias, to which an account can be renamed back.
func aNewAddress(g *generator) string {
	if g.chance(20) {
		return anAlias(g)
	}
	return aFreeAddress(g)
}

func anAliasAddress(g *generator) string {
	if g.chance(15) {
		return aNewAddress(g)
	}
	return pick(g, []string{"staff", "staff", "hr", "hr", "postmaster", ""}) + "@" + pick(g, []string{"a.test", "b.test", "c.test"})
}

// anAccountAddress draws one of the spellings of an account's address.
func anAccountAddress(g *generator) string {
	p := pick(g, slices.DeleteFunc(slices.Clone(g.w.people), func(p *person) bool { return p.state != active }))
	if g.focus != nil && g.focus.state == active && g.focus != g.subject() && g.chance(40) {
		p = g.focus
	}
	if p == nil {
		return ""
	}
	local, domain := splitAddress(p.address)
	if g.chance(20) && !strings.HasPrefix(local, `"`) {
		local += "+list"
	}
	if domain == g.w.aliasOf && g.chance(30) {
		domain = aliasDomain
	}
	return local + "@" + domain
}

func aRemoteAddress(g *generator) string {
	return pick(g, []string{remoteAccepts, remoteRejects, remoteDefers, remoteDefers})
}

func aTarget(g *generator) string {
	switch {
	case g.chance(25):
		return aRemoteAddress(g)
	case g.chance(15):
		return anAlias(g)
	}
	return anAccountAddress(g)
}

// several joins up to n different arguments with commas.
func (g *generator) several(n int, p param) string {
	var list []string
	for range 1 + g.IntN(n) {
		if arg := p(g); arg != "" && !slices.Contains(list, arg) {
			list = append(list, arg)
		}
	}
	return strings.Join(list, ",")
}

func someTargets(g *generator) string { return g.several(3, aTarget) }

func aLocalRecipient(g *generator) string {
	addr := anAccountAddress(g)
	switch {
	case g.chance(50) && len(g.w.aliases) > 0:
		addr = anAlias(g)
	case g.chance(20):
		addr = pick(g, g.w.usedAddresses)
	}
	if strings.HasPrefix(addr, "@") {
		return "nobody" + addr
	}
	return addr
}

func someLocalRecipients(g *generator) string {
	if g.chance(5) {
		return "postmaster@" + pick(g, []string{"a.test", "b.test", "c.test", aliasDomain})
	}
	if g.chance(20) {
		return g.several(3, aLocalRecipient)
	}
	return aLocalRecipient(g)
}

func aRecipient(g *generator) string {
	if g.chance(50) {
		return aRemoteAddress(g)
	}
	return aLocalRecipient(g)
}
