package storage

import (
	"slices"
	"testing"

	"github.com/covey-mail/covey"
)

// TestRollsAreBounded keeps more of mailboxes than there is room for: what is
// there stays true, whatever went.
func TestRollsAreBounded(t *testing.T) {
	t.Parallel()
	l := newUIDIndexes()
	gaps := func(n int) (uids []UIDRange) {
		for i := range covey.UID(n) {
			uids = append(uids, UIDRange{2*i + 1, 2*i + 1})
		}
		return uids
	}
	check := func(what string, want ...covey.MailboxID) {
		t.Helper()
		size := 0
		var have []covey.MailboxID
		for id, r := range l.byMailbox {
			size += indexCost + len(r.uids)
			have = append(have, id)
		}
		slices.Sort(have)
		if size != l.size || size > maxIndexWords || !slices.Equal(have, want) {
			t.Errorf("%s: rolls of %v take %d words, counted as %d; want those of %v", what, have, size, l.size, want)
		}
	}
	l.put(1, &uidIndex{uids: gaps(maxIndexWords / 2)})
	l.put(2, &uidIndex{uids: gaps(maxIndexWords / 4)})
	check("two fit", 1, 2)
	l.put(3, &uidIndex{uids: gaps(maxIndexWords)})
	check("too large by itself", 1, 2)
	l.put(3, &uidIndex{uids: gaps(maxIndexWords / 2)})
	check("a third", 3)
	l.put(4, &uidIndex{uids: gaps(maxIndexWords/2 - 2*indexCost)})
	check("exactly full", 3, 4)
	l.add(4, 1<<30)
	check("one message more")
	l.put(5, &uidIndex{uids: []UIDRange{{1, maxIndexWords}}})
	l.remove(5, gaps(maxIndexWords/2))
	check("removal leaves gaps", 5)
	l.put(6, &uidIndex{uids: []UIDRange{{1, 2 * maxIndexWords}}})
	l.remove(6, gaps(maxIndexWords))
	check("too many", 5)
}
