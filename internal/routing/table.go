package routing

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/idna"
)

// A Table is an immutable set of routes. A nil Table is empty.
type Table struct {
	all    []Route
	byKind map[Kind][]Route // sorted by Match
}

// NewTable returns a table of the given routes, which must differ in their names.
func NewTable(routes ...Route) *Table {
	all := slices.Clone(routes)
	slices.SortFunc(all, compareNames)
	return index(all)
}

// With returns a copy of the table in which the given routes are added or replaced.
func (t *Table) With(routes ...Route) *Table {
	all := append(make([]Route, 0, len(t.All())+len(routes)), t.All()...)
	for _, r := range routes {
		if i, found := slices.BinarySearchFunc(all, r, compareNames); found {
			all[i] = r
		} else {
			all = slices.Insert(all, i, r)
		}
	}
	return index(all)
}

func compareNames(a, b Route) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Match, b.Match))
}

func index(sorted []Route) *Table {
	t := &Table{all: slices.Clip(sorted), byKind: make(map[Kind][]Route)}
	start := 0
	for end := 1; end <= len(sorted); end++ {
		if kind := sorted[start].Kind; end == len(sorted) || sorted[end].Kind != kind {
			t.byKind[kind] = sorted[start:end:end]
			start = end
		}
	}
	return t
}

// All returns the routes, sorted by name. The caller must not modify them.
func (t *Table) All() []Route {
	if t == nil {
		return nil
	}
	return t.all
}

// Of returns the routes of one kind, sorted by name. The caller must not modify them.
func (t *Table) Of(kind Kind) []Route {
	if t == nil {
		return nil
	}
	return t.byKind[kind]
}

// Has reports whether there is a route of the given kind.
func (t *Table) Has(kind Kind) bool { return len(t.Of(kind)) > 0 }

// Get returns the route whose Match is exactly the given text.
func (t *Table) Get(kind Kind, match string) (Route, bool) {
	routes := t.Of(kind)
	i, ok := slices.BinarySearchFunc(routes, match, func(r Route, match string) int { return cmp.Compare(r.Match, match) })
	if !ok {
		return Route{}, false
	}
	return routes[i], true
}

// ForDomain returns the route for a domain or host name in any spelling.
func (t *Table) ForDomain(kind Kind, domain string) (Route, bool) {
	if !t.Has(kind) {
		return Route{}, false
	}
	ascii, err := idna.Lookup.ToASCII(domain)
	if err != nil {
		ascii = strings.ToLower(domain)
	}
	return t.Get(kind, ascii)
}

// ForClient returns the route with the narrowest network that contains addr.
func (t *Table) ForClient(kind Kind, addr netip.Addr) (Route, bool) {
	if !t.Has(kind) {
		return Route{}, false
	}
	addr = addr.Unmap()
	for bits := addr.BitLen(); bits > 0; bits-- {
		if r, ok := t.Get(kind, netip.PrefixFrom(addr, bits).Masked().String()); ok {
			return r, true
		}
	}
	return Route{}, false
}

// Outbound returns the route for mail to a remote domain. As in Postfix, the recipient's route wins.
// The sender domain is that of the account or alias that causes the mail, and may be empty.
func (t *Table) Outbound(senderDomain, recipientDomain string) (Route, bool) {
	if r, ok := t.ForDomain(Recipient, recipientDomain); ok {
		return r, true
	}
	return t.ForDomain(Sender, senderDomain)
}

// ForEnvelope returns the sender route that matches the domain of an authorized envelope sender, or else the
// domain of which that is an alias. It takes precedence over the route of the account's domain.
func (t *Table) ForEnvelope(domain string, aliasOf func(string) string) (Route, bool) {
	if domain == "" || !t.Has(Sender) {
		return Route{}, false
	}
	for _, name := range [...]string{domain, aliasOf(domain)} {
		if r, _ := t.ForDomain(Sender, name); r.MatchEnvelope {
			return r, true
		}
	}
	return Route{}, false
}

// ForRelay returns a gateway or split route whose server connects from addr. If split routes share a server,
// one with SpamHeader wins, because a message has one verdict for the recipients in all domains.
func (t *Table) ForRelay(addr netip.Addr) (Route, bool) {
	for _, r := range t.Of(Split) {
		if r.SpamHeader && r.HasClient(addr) {
			return r, true
		}
	}
	for _, r := range t.Of(Split) {
		if r.HasClient(addr) {
			return r, true
		}
	}
	return t.ForClient(Gateway, addr)
}
