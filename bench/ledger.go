package bench

// A ledger records the outcome of each message of a run, indexed by message number. It uses five
// bytes per message and is not safe for concurrent use.
type ledger struct {
	users    int
	outcomes []outcome
	user     []uint32
	count    int64 // number of acknowledged messages
}

func newLedger(users int) *ledger { return &ledger{users: users} }

// mark records the outcome of op.
func (l *ledger) mark(op *operation) {
	if grow := int(op.n) + 1 - len(l.outcomes); grow > 0 {
		l.outcomes = append(l.outcomes, make([]outcome, grow)...)
		l.user = append(l.user, make([]uint32, grow)...)
	}
	l.outcomes[op.n], l.user[op.n] = op.outcome, uint32(op.user)
	if op.outcome == outcomeAccepted {
		l.count++
	}
}

// recipients returns the users to whom at least one message was sent.
func (l *ledger) recipients() []int {
	sent := make([]bool, l.users)
	for n, f := range l.outcomes {
		if f != outcomeUnsent {
			sent[l.user[n]] = true
		}
	}
	var list []int
	for i, ok := range sent {
		if ok {
			list = append(list, i)
		}
	}
	return list
}

// A tally counts the messages found during verification.
type tally struct {
	found     []uint8 // copies found, by message number; saturates at 255
	misplaced int64   // messages in the wrong mailbox, or never sent
}

func (t *tally) add(l *ledger, n int64, user int) {
	if n >= int64(len(l.outcomes)) || l.user[n] != uint32(user) {
		t.misplaced++
		return
	}
	if len(t.found) < len(l.outcomes) {
		t.found = append(t.found, make([]uint8, len(l.outcomes)-len(t.found))...)
	}
	t.found[n] = min(t.found[n], 254) + 1
}

// compare compares the messages found with those sent.
func (l *ledger) compare(t *tally) *Verified {
	v := &Verified{Acknowledged: l.count, Misplaced: t.misplaced}
	for n, f := range l.outcomes {
		var times uint8
		if n < len(t.found) {
			times = t.found[n]
		}
		if times > 0 {
			v.Found++
		}
		switch {
		case times > 1:
			v.Doubled++
		case times == 0 && f == outcomeAccepted:
			v.Lost++
		case times == 1 && f == outcomeUnknown:
			v.Unconfirmed++
		case times == 1 && f == outcomeRejected:
			v.Refused++
		}
	}
	return v
}
