package imapd

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// Clients search for UNSEEN or UNDELETED at every sync. Such conditions are answered from an index,
// and the rest of the search then examines only the messages that satisfy them.

// maxQuickSearch is the largest mailbox in which a search for flags needs no search slot. It costs
// less than fetching the flags, and should not wait for other users' text searches.
const maxQuickSearch = 20_000

// conjuncts returns the keys that must all match for k to match.
func (k *searchKey) conjuncts() (keys []searchKey) {
	if k.op != opAnd {
		return []searchKey{*k}
	}
	for i := range k.children {
		keys = append(keys, k.children[i].conjuncts()...)
	}
	return keys
}

// A flagTable is the truth table of a condition on system flags: bit f is set if the combination f
// satisfies it.
type flagTable uint32

const anyFlags = ^flagTable(0)

func (t flagTable) matches(f covey.SystemFlags) bool { return t>>f&1 != 0 }

// flagTable returns the truth table of k, or false if k depends on more than system flags.
func (k *searchKey) flagTable() (t flagTable, ok bool) {
	switch k.op {
	case opFlags:
		for f := covey.SystemFlags(0); anyFlags.matches(f); f++ {
			if f&k.system != 0 {
				t |= 1 << f
			}
		}
		return t, true
	case opNot:
		t, ok = k.children[0].flagTable()
		return ^t, ok
	case opAnd:
		t = anyFlags
	case opOr:
	default:
		return 0, false
	}
	for i := range k.children {
		child, ok := k.children[i].flagTable()
		switch {
		case !ok:
			return 0, false
		case k.op == opAnd:
			t &= child
		default:
			t |= child
		}
	}
	return t, true
}

// splitFlags divides k into a condition on system flags and the remaining conditions. A message
// matches k if it satisfies both.
func (k *searchKey) splitFlags() (flagTable, *searchKey) {
	flags := anyFlags
	rest := &searchKey{op: opAnd}
	for _, key := range k.conjuncts() {
		if t, ok := key.flagTable(); ok && t != anyFlags {
			flags &= t
		} else {
			rest.children = append(rest.children, key)
		}
	}
	return flags, rest
}

// findKey returns the messages in the view that match k.
func (s *session) findKey(k *searchKey) ([]storage.UIDRange, error) {
	flags, rest := k.splitFlags()
	query, err := s.compile(rest)
	if err != nil {
		return nil, err
	}
	uids := s.view.Span(1, s.view.Len())
	if flags == anyFlags {
		return s.evaluate(query, uids)
	}
	uids, exact := search.NewMatcher(query, s.view).Narrow(uids)
	if len(uids) == 0 {
		return nil, nil
	}
	if exact && s.view.Len() <= maxQuickSearch {
		return s.view.FindFlags(s.ctx, uids, flags.matches)
	}
	// If messages have to be read, their flags are tested again, in case they change meanwhile.
	query = search.And(query, search.Metadata(func(m *storage.Message) bool { return flags.matches(m.Flags.System) }))
	err = s.withSearchSlot(func(c *runningSearch) error {
		uids, err = s.view.FindFlags(c.Context(), uids, flags.matches)
		if err == nil && !exact {
			uids, err = s.matchAll(c, query, search.NewMatcher(query, s.view), uids)
		}
		return err
	})
	return uids, err
}
