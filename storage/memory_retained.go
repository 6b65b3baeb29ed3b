package storage

import (
	"cmp"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
)

// memoryRetained holds the retained entries of a memory shard.
type memoryRetained struct {
	entries map[uint64]Retained
	totals  map[covey.AccountID]retainedCounts
}

func newMemoryRetained() memoryRetained {
	return memoryRetained{entries: map[uint64]Retained{}, totals: map[covey.AccountID]retainedCounts{}}
}

func (e Retained) clone() Retained {
	e.Message.Prefix = slices.Clone(e.Message.Prefix)
	e.Message.Flags.Keywords = slices.Clone(e.Message.Flags.Keywords)
	return e
}

func (t *memoryRetained) putRetained(e *Retained) { t.entries[e.ID] = e.clone() }

func (t *memoryRetained) dropRetained(id uint64) { delete(t.entries, id) }

func (t *memoryRetained) retained(id uint64) *Retained {
	e, ok := t.entries[id]
	if !ok {
		return nil
	}
	e = e.clone()
	return &e
}

// selectRetained returns the matching entries in order of ID.
func (t *memoryRetained) selectRetained(match func(*Retained) bool) []Retained {
	var list []Retained
	for _, e := range t.entries {
		if match(&e) {
			list = append(list, e.clone())
		}
	}
	slices.SortFunc(list, func(a, b Retained) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

func (t *memoryRetained) retainedMailbox(id covey.MailboxID) *Retained {
	return firstRetained(t.selectRetained(func(e *Retained) bool { return e.IsFolder() && e.Mailbox == id }))
}

func (t *memoryRetained) retainedOf(q RetainedQuery) []Retained {
	list := t.selectRetained(func(e *Retained) bool {
		return e.key() == q.key() && (q.After == 0 || q.Newest && e.ID < q.After || !q.Newest && e.ID > q.After)
	})
	if q.Newest {
		slices.Reverse(list)
	}
	return list[:min(q.Limit, len(list))]
}

func (t *memoryRetained) oldestRetained(limit int) []Retained {
	list := t.selectRetained(func(*Retained) bool { return true })
	slices.SortStableFunc(list, func(a, b Retained) int { return a.Deleted.Compare(b.Deleted) })
	return list[:min(limit, len(list))]
}

func (t *memoryRetained) retainedTotal(a covey.AccountID) retainedCounts { return t.totals[a] }

func (t *memoryRetained) putRetainedTotal(a covey.AccountID, c retainedCounts) {
	if t.totals[a] = c; c == (retainedCounts{}) {
		delete(t.totals, a)
	}
}

func (t *memoryRetained) retainingAccounts(after covey.AccountID, limit int) []covey.AccountID {
	var list []covey.AccountID
	for _, a := range slices.Sorted(maps.Keys(t.totals)) {
		isRemovedKey := int64(a) < 0
		if a > after && !isRemovedKey && len(list) < limit {
			list = append(list, a)
		}
	}
	return list
}

func (t *memory) hasCopy(a covey.AccountID, in covey.MailboxID, msg *Message) bool {
	copies := t.locate(func(m *Message) bool { return m.Body == msg.Body && m.Conversation == msg.Conversation })
	return slices.ContainsFunc(copies, func(at Located) bool {
		return t.boxes[at.Mailbox].row.Account == a && (in == 0 || at.Mailbox == in)
	})
}

func (t *memory) lookalike(in covey.MailboxID, msg *Message, after covey.BodyID) (first covey.BodyID) {
	for _, m := range t.boxes[in].messages {
		if m.Conversation == msg.Conversation && m.Size == msg.Size && m.Date.Equal(msg.Date) && m.Body > after && (first == 0 || m.Body < first) {
			first = m.Body
		}
	}
	return first
}

// checkRetained verifies the totals and adds the entries' body references to refs.
func (t *memory) checkRetained(refs map[covey.BodyID]int, v *violations) {
	want := map[covey.AccountID]RetainedTotal{}
	for a := range t.totals {
		want[a] = RetainedTotal{}
	}
	for _, e := range t.entries {
		if !e.IsFolder() {
			refs[e.Message.Body]++
		}
		if t.accounts[e.Account] == nil || e.ID > t.totals[0].lastID {
			v.add("retained entry %d has no account or an unassigned ID", e.ID)
		}
		for _, a := range []covey.AccountID{0, e.key()} {
			total := want[a]
			total.Add(&e)
			want[a] = total
		}
	}
	for a, total := range want {
		if got := t.totals[a].RetainedTotal; got != total {
			v.add("account %d: retained totals are %v, want %v", a, got, total)
		}
	}
}
