package directory

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/feature"
)

// A speller finds the spelling in which an address is stored.
//
// Unicode has several spellings for some local parts: the é in josé is one code point, or an e and a
// combining accent. New addresses are stored in NFC (RFC 6532 section 3.1), but earlier versions and
// external sources store any spelling, and may have an account for each. A lookup therefore tries the
// spelling that it was given, then NFC, and then any other.
//
// Only readers and proposers do that. A command carries the stored spelling and is applied by exact
// comparison, so replicas of all versions agree on its effect. A speller must not be used while
// State.mu is held.
type speller struct{ state *State }

// localIsNotASCII is an SQL condition for the rows that may have another spelling.
const localIsNotASCII = "length(local) <> length(CAST(local AS BLOB))"

// A spellingIndex finds the accounts and aliases that are not stored in NFC. Its lists are sorted and
// copy-on-write.
type spellingIndex map[spellingKey][]string

type spellingKey struct {
	domain int64
	local  string // in NFC
}

func (x spellingIndex) put(domain int64, local string, e entry) {
	if charset.IsASCII(local) || norm.NFC.IsNormalString(local) {
		return
	}
	key := spellingKey{domain, norm.NFC.String(local)}
	list := slices.DeleteFunc(slices.Clone(x[key]), func(other string) bool { return other == local })
	if e.kind != kindNone {
		list = append(list, local)
		slices.Sort(list)
	}
	x[key] = list
	if len(list) == 0 {
		delete(x, key)
	}
}

// inForm returns an address with its local part in a normalization form.
func inForm(form norm.Form, a covey.Address) covey.Address {
	a.Local = form.String(a.Local)
	return a
}

// withNormalForms returns the given spellings of one address, followed by its NFC and NFD, without
// duplicates.
func withNormalForms(spellings ...covey.Address) []covey.Address {
	return uniqueTargets(spellings, []covey.Address{inForm(norm.NFC, spellings[0]), inForm(norm.NFD, spellings[0])})
}

// exists reports whether an account or alias has exactly this address. If the lookup fails, it returns
// true, so that the caller keeps the spelling and its own lookup reports the error.
func (s speller) exists(a covey.Address) bool {
	e, _, err := s.state.lookup(a)
	return err != nil || e.kind != kindNone
}

// spelling returns the stored spelling of a canonical address. If there is none, it returns the address
// itself.
func (s speller) spelling(a covey.Address) covey.Address {
	if charset.IsASCII(a.Local) || s.exists(a) {
		return a
	}
	composed := inForm(norm.NFC, a)
	if s.exists(composed) {
		return composed
	}
	if others := s.notComposed(composed); len(others) > 0 {
		a.Local = others[0]
	}
	return a
}

// notComposed returns the other local parts under which an address in NFC is stored.
func (s speller) notComposed(composed covey.Address) []string {
	s.state.viewMu.Lock()
	defer s.state.viewMu.Unlock()
	return s.state.spellings[spellingKey{s.state.domains[composed.Domain].id, composed.Local}]
}

// prefixes returns the prefixes that select the local parts which start with a text in any spelling: the
// text itself, its NFC, and each matching local part that is not stored in NFC. They are sorted and none
// starts with another, so their lists follow each other in order.
func (s speller) prefixes(domain, text string) []string {
	list := []string{text}
	if charset.IsASCII(text) {
		return list
	}
	composed := norm.NFC.String(text)
	list = append(list, composed)
	s.state.viewMu.Lock()
	defer s.state.viewMu.Unlock()
	id := s.state.domains[domain].id
	for key, stored := range s.state.spellings {
		if key.domain == id && strings.HasPrefix(key.local, composed) {
			list = append(list, stored...)
		}
	}
	slices.Sort(list)
	distinct := list[:1]
	for _, prefix := range list[1:] {
		if !strings.HasPrefix(prefix, distinct[len(distinct)-1]) {
			distinct = append(distinct, prefix)
		}
	}
	return distinct
}

// lookupAnySpelling is like State.lookup, but also finds an entry that is stored in another spelling.
func (s speller) lookupAnySpelling(a covey.Address) (entry, []covey.Address, error) {
	return s.state.lookup(s.spelling(a))
}

// stored is like State.canonical, but also uses the spelling of the account or alias that has the address.
func (s speller) stored(a covey.Address) covey.Address { return s.spelling(s.state.canonical(a)) }

// storedOrNew is like stored, for a command that may create the address.
func (s speller) storedOrNew(a covey.Address) covey.Address {
	a = s.stored(a)
	composed := inForm(norm.NFC, a)
	if composed == a || s.exists(a) {
		return a
	}
	m, _ := s.state.view()
	if !feature.ComposedAddresses.On(m.level) || len(composed.Local) > covey.MaxLocalPart {
		return a
	}
	return composed
}

// storedTarget is like stored, for a reference, which may have a +detail or be in a domain alias.
func (s speller) storedTarget(a covey.Address) covey.Address {
	a = s.state.canonical(a)
	if charset.IsASCII(a.Local) {
		return a
	}
	// If a lookup fails, the spelling is kept, and the command reports what it cannot find.
	_ = s.state.readerView().eachForm(a, func(form covey.Address) (bool, error) {
		stored := s.spelling(form)
		if !s.exists(stored) {
			return false, nil
		}
		detail := a.Local[len(form.Local):]
		a.Local = stored.Local + detail
		return true, nil
	})
	return a
}

// refreshSpelling is like spelling, but first refreshes the address from the external source. The source
// may have another spelling, and decides how its own entries are stored. It returns the first error from
// refresh.
func (s speller) refreshSpelling(a covey.Address, refresh func(covey.Address) error) (_ covey.Address, err error) {
	if charset.IsASCII(a.Local) {
		return a, refresh(a)
	}
	stored := s.spelling(a)
	if e, _, _ := s.state.lookup(stored); e.kind != kindNone && e.account.Origin == FromCovey {
		return stored, nil
	}
	for _, form := range withNormalForms(a, stored) {
		err = cmp.Or(err, refresh(form))
		if s.exists(form) {
			return form, err
		}
	}
	return a, err
}

// spellRemovals gives the addresses that an edit removes the spelling that the alias lists. The account
// that had this spelling may no longer exist.
func (s speller) spellRemovals(c *EditAlias, typed EditAlias) error {
	_, old, err := s.state.lookupAlias(c.Address)
	if err != nil {
		return err
	}
	senders, _ := split(old.senders)
	except, _ := split(old.except)
	if c.Edit == RemoveTargets {
		spellAsListed(c.Targets, typed.Targets, old.targets)
	}
	if c.SenderEdit == RemoveTargets {
		spellAsListed(c.Senders, typed.Senders, senders)
	}
	if c.ExceptEdit == RemoveTargets {
		spellAsListed(c.Except, typed.Except, except)
	}
	return nil
}

// spellAsListed modifies addresses, which correspond to typed.
func spellAsListed(addresses, typed, listed []covey.Address) {
	bySpelling := make(map[covey.Address][]string)
	for _, a := range listed {
		if !charset.IsASCII(a.Local) {
			key := inForm(norm.NFC, a)
			bySpelling[key] = append(bySpelling[key], a.Local)
		}
	}
	for i, a := range addresses {
		spellings := bySpelling[inForm(norm.NFC, a)]
		switch exact := typed[i].Key().Local; {
		case slices.Contains(spellings, exact):
			addresses[i].Local = exact
		case len(spellings) > 0 && !slices.Contains(spellings, a.Local):
			addresses[i].Local = spellings[0]
		}
	}
}
