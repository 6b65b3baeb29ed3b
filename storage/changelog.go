package storage

import "github.com/covey-mail/covey"

// A changeLog holds at most maxChangeRuns ranges. A range covers the messages of one command, or up
// to maxChangeRunLength consecutive messages from separate commands.
const (
	maxChangeRuns      = 32
	maxChangeRunLength = 16
)

// changedSince returns a superset of the messages in mb whose ModSeq is above s, as sorted,
// disjoint ranges.
func (m *machine) changedSince(mb *mailbox, s covey.ModSeq) []UIDRange {
	if uids, ok := mb.changeLog.since(s); ok {
		return uids
	}
	return m.t.changed(mb, s)
}

// A changeLog is an in-memory cache of the latest changes to a mailbox, so that a session polling
// every few seconds does not read the whole mailbox each time. It includes every change whose
// ModSeq is greater than changeLog.from. The zero value is correct for a new mailbox.
type changeLog struct {
	from    covey.ModSeq
	changes []change
}

// A change is a range of messages that were added or modified.
type change struct {
	modSeq covey.ModSeq // ModSeq of the latest change in the range
	uids   UIDRange
}

// add records a change to message uid. Calls with the same ModSeq must have ascending UIDs.
func (r *changeLog) add(s covey.ModSeq, uid covey.UID) {
	if s <= r.from {
		return // the command has too many changes to cache
	}
	if n := len(r.changes); n > 0 && r.changes[n-1].canExtend(s, uid) {
		r.changes[n-1] = change{s, UIDRange{r.changes[n-1].uids.First, uid}}
		return
	}
	if len(r.changes) == maxChangeRuns {
		r.from = r.changes[maxChangeRuns/2].modSeq
		n := 0
		for n < len(r.changes) && r.changes[n].modSeq <= r.from {
			n++
		}
		r.changes = r.changes[:copy(r.changes, r.changes[n:])]
		if s <= r.from {
			return
		}
	}
	r.changes = append(r.changes, change{s, UIDRange{uid, uid}})
}

func (c *change) canExtend(s covey.ModSeq, uid covey.UID) bool {
	return c.uids.Last+1 == uid && (c.modSeq == s || uid-c.uids.First < maxChangeRunLength)
}

// since returns a superset of the messages whose ModSeq is above s, as sorted, disjoint ranges. It
// returns false if the cache does not reach back that far.
func (r *changeLog) since(s covey.ModSeq) (uids []UIDRange, ok bool) {
	if s < r.from {
		return nil, false
	}
	for _, c := range r.changes {
		if c.modSeq > s {
			uids = append(uids, c.uids)
		}
	}
	return normalize(uids, 1<<32-1), true
}
