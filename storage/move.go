package storage

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
)

// The commands for moving an account require directory.LevelGrow. node/move/DESIGN.md describes the
// protocol.

// A MovePhase is an account's status in one shard. The values are persisted.
type MovePhase uint8

const (
	Settled  MovePhase = iota // the shard serves the account
	Leaving                   // the shard serves the account, which is being copied to the peer
	Frozen                    // like Leaving, but the account cannot be changed
	Departed                  // the move is committed; the peer and the directory may not know yet
	Arriving                  // the shard has a partial copy, which nobody may use
	Away                      // the account is not here; mail for it is passed on to the peer
)

// serves reports whether the account can be read.
func (p MovePhase) serves() bool { return p <= Frozen }

// A MoveState is what a shard records about an account's latest move. It is zero for an account
// that has never moved to or from the shard.
type MoveState struct {
	Account covey.AccountID
	Phase   MovePhase
	Move    covey.DeliveryID // identifies the move
	Peer    covey.ShardID    // the other shard of the move
	Version uint64           // see MoveStep.Version
	Dirty   bool             // the move is over, but MoveClean has work left
	Renewed uint64           // log index of the last MoveLeave, MoveRenew or MoveFreeze
	Arrived bool             // the account came here by a move, so it has stored object IDs
	Batch   uint64           // the last MoveRows.Batch; the source learns it from MoveDepart
}

// Unfinished reports whether the move needs further commands in this shard.
func (s MoveState) Unfinished() bool { return s.Dirty || s.Phase != Settled && s.Phase != Away }

// A MoveOp is the operation of a MoveStep. The values are persisted.
type MoveOp uint8

const (
	MoveLeave    MoveOp = iota // source: Settled to Leaving
	MoveRenew                  // source: show that the mover is alive
	MoveFreeze                 // source: Leaving to Frozen; also locks the Outgoing messages
	MoveDepart                 // source: Frozen to Departed, which commits the move
	MoveRelease                // source: Departed to Away, once the directory is updated
	MoveCancel                 // source: Leaving or Frozen to Settled
	MoveArrive                 // destination: to Arriving
	MoveActivate               // destination: Arriving to Settled
	MoveDiscard                // destination: Arriving to Away
	MoveClean                  // either: delete some of what a move left behind
	MoveHold                   // let no account freeze before Time; Account is ignored
	MoveReclaim                // Away to Settled, for an account that is restored into the shard
	MoveAbandon                // destination: to Away, if it has lost the copy or part of it
	MoveReturn                 // source: Departed to Settled, after MoveAbandon
	MoveAwait                  // set Result.Redirected for the delivery that Move names; Account is ignored
)

// MoveStep advances a move in one shard. Every step is idempotent. It fails with Conflict if the
// account is in the wrong phase or another move, and with InUse if it has to wait for MoveClean or
// for a MoveHold to expire. Result.More is set if a MoveClean has work left.
type MoveStep struct {
	Op      MoveOp
	Account covey.AccountID
	Move    covey.DeliveryID
	Time    time.Time

	Peer    covey.ShardID // MoveLeave, MoveArrive, MoveAbandon
	Version uint64        // MoveLeave: the directory's count of the account's moves

	// Batch, for MoveDepart, MoveActivate and MoveAbandon, is the last MoveRows.Batch. A destination
	// that was recovered from an outdated replica may have fewer.
	Batch uint64

	// LastMailbox and LastRetained, for MoveArrive, are from the source's MoveSource. The
	// destination assigns higher IDs, so that an ID on a stale webmail page names nothing.
	LastMailbox  covey.MailboxID
	LastRetained uint64

	// Outgoing, for MoveFreeze, lists outbound messages of the account. Those without a delivery
	// attempt in progress are locked and move with it. The others are sent from this shard.
	Outgoing []uint64
}

func (MoveStep) account() covey.AccountID            { return 0 }
func (MoveStep) version() byte                       { return version11 }
func (c MoveStep) appendTo(b []byte) []byte          { return c.encode(append(b, typeMoveStep)) }
func (c MoveStep) apply(m *machine, r *Result) error { return m.moveStep(&c, r) }

// ErrMoved is wrapped in the error for an account that is frozen or is not in the shard. The
// operation can be repeated once the directory has been consulted again.
var ErrMoved = covey.Errorf(covey.Unavailable, "the account is being moved to another shard")

func accountMoved(id covey.AccountID) error {
	return covey.Errorf(covey.Unavailable, "account %d: %w", id, ErrMoved)
}

// MovedAway is passed to Config.Changed in place of a mailbox when an account has left the shard,
// and whenever mail for it is then redirected.
const MovedAway = LessonsChanged - 1

// idMargin separates the IDs that a destination assigns from those that the source may still assign
// during the move.
const idMargin = 1 << 20

// cleanRows limits the work of one MoveClean.
const cleanRows = 512

// checkChangeable returns ErrMoved unless a command may change the account.
func (m *machine) checkChangeable(id covey.AccountID) error {
	if m.moves[id].Phase > Leaving {
		return accountMoved(id)
	}
	return nil
}

func (m *machine) putMoveState(s MoveState) {
	m.moves[s.Account] = s
	if m.unfinishedMoves[s.Account] = true; !s.Unfinished() {
		delete(m.unfinishedMoves, s.Account)
	}
	m.t.putMoveRow(moveKey{stateRow, s.Account, 0}, moveRow{detail: s.encode()})
}

func (m *machine) moveStep(c *MoveStep, r *Result) error {
	if c.Op == MoveAwait {
		r.Redirected = m.isRedirected(c.Move)
		return nil
	}
	if c.Op == MoveHold {
		m.t.putMoveRow(holdKey(), moveRow{value: uint64(min(max(c.Time.Unix(), 0), maxClock))})
		return nil
	}
	if c.Account == 0 || c.Account > maxMoveID || c.Op > MoveReturn || len(c.Outgoing) > maxSelected {
		return covey.Errorf(covey.Invalid, "invalid step %d of a move of account %d", c.Op, c.Account)
	}
	s := m.moves[c.Account]
	var err error
	switch {
	case c.Op == MoveClean:
		if s.Dirty {
			s.Dirty = m.cleanMove(s)
			r.More = s.Dirty
			m.putMoveState(s)
		}
		return nil
	case c.Op == MoveReclaim:
		if s.Phase == Settled {
			return nil
		} else if s.Unfinished() {
			return covey.Errorf(covey.InUse, "a move of account %d has not finished", c.Account)
		}
		s.Phase = Settled
	case c.Op == MoveAbandon:
		err = m.abandonMove(&s, c)
	case s.Account != 0 && s.Move == c.Move:
		err = m.continueMove(&s, c)
	case c.Op == MoveLeave || c.Op == MoveArrive:
		err = m.beginMove(&s, c)
	default:
		err = s.conflict(c.Account)
	}
	if err == nil {
		m.putMoveState(s)
	}
	return err
}

func (s *MoveState) conflict(id covey.AccountID) error {
	return covey.Errorf(covey.Conflict, "the move of account %d was canceled, or another one is in progress (phase %d)", id, s.Phase)
}

func (m *machine) beginMove(s *MoveState, c *MoveStep) error {
	switch {
	case c.Peer == covey.DirectoryShard || c.LastMailbox > maxMoveID || c.LastRetained > maxMoveID:
		return covey.Errorf(covey.Invalid, "invalid move of account %d", c.Account)
	case s.Dirty:
		return covey.Errorf(covey.InUse, "the previous move of account %d has not been cleaned up", c.Account)
	case s.Unfinished(), c.Op == MoveLeave && s.Phase == Away, c.Op == MoveArrive && m.t.account(c.Account) != nil:
		return s.conflict(c.Account)
	}
	*s = MoveState{Account: c.Account, Phase: Leaving, Move: c.Move, Peer: c.Peer, Version: c.Version, Renewed: m.entry.Index, Arrived: s.Arrived}
	if c.Op == MoveLeave {
		return nil
	}
	s.Phase = Arriving
	m.dropAccount(c.Account) // an account without a row may still have stray records
	m.t.putAccount(&account{id: c.Account})
	m.t.startTracking()
	m.meta.lastMailbox = max(m.meta.lastMailbox, c.LastMailbox+idMargin)
	totals := m.t.retainedTotal(0)
	totals.lastID = max(totals.lastID, c.LastRetained+idMargin)
	m.t.putRetainedTotal(0, totals)
	return nil
}

// abandonMove succeeds only if the shard does not have the account and can no longer activate it.
func (m *machine) abandonMove(s *MoveState, c *MoveStep) error {
	switch {
	case c.Peer == covey.DirectoryShard:
		return covey.Errorf(covey.Invalid, "invalid move of account %d", c.Account)
	case s.Phase == Away:
	case s.Phase == Arriving && s.Move == c.Move && s.Batch < c.Batch:
		s.Phase, s.Dirty = Away, true
	case s.Account == 0 && m.t.account(c.Account) == nil:
		*s = MoveState{Account: c.Account, Phase: Away, Move: c.Move, Peer: c.Peer}
	default:
		return s.conflict(c.Account)
	}
	return nil
}

// continueMove applies a step of the move that s describes.
func (m *machine) continueMove(s *MoveState, c *MoveStep) error {
	active := s.Phase == Leaving || s.Phase == Frozen
	switch {
	case active && (c.Op == MoveLeave || c.Op == MoveRenew):
		s.Renewed = m.entry.Index
	case active && c.Op == MoveFreeze:
		if hold, _ := m.t.moveRow(holdKey()); s.Phase == Leaving && c.Time.Unix() < int64(hold.value) {
			return covey.Errorf(covey.InUse, "a backup is in progress")
		}
		s.Phase, s.Renewed = Frozen, m.entry.Index
		m.lockOutgoing(c.Account, c.Outgoing)
	case active && c.Op == MoveCancel:
		s.Phase, s.Dirty = Settled, true
	case s.Phase == Frozen && c.Op == MoveDepart:
		s.Phase, s.Batch = Departed, c.Batch
		m.depart(c.Account)
	case s.Phase == Departed && c.Op == MoveRelease:
		s.Phase, s.Dirty = Away, true
		m.touched = append(m.touched, touch{c.Account, MovedAway})
	case s.Phase == Arriving && c.Op == MoveActivate && s.Batch >= c.Batch, s.Phase == Departed && c.Op == MoveReturn:
		s.Phase, s.Dirty, s.Arrived = Settled, true, s.Arrived || c.Op == MoveActivate
		m.updateFiltered(c.Account)
		m.touchList(c.Account)
		m.touched = append(m.touched, touch{c.Account, LessonsChanged})
	case s.Phase == Arriving && c.Op == MoveDiscard:
		s.Phase, s.Dirty = Away, true
	case s.Phase == c.Op.result():
	default:
		return s.conflict(c.Account)
	}
	return nil
}

// result returns the phase in which a repeated step finds the account.
func (op MoveOp) result() MovePhase {
	switch op {
	case MoveDepart:
		return Departed
	case MoveRelease, MoveDiscard:
		return Away
	case MoveCancel, MoveActivate, MoveReturn:
		return Settled
	case MoveArrive:
		return Arriving
	}
	return Leaving
}

func (m *machine) depart(id covey.AccountID) {
	departures, _ := m.t.moveRow(departuresKey())
	m.t.putMoveRow(departuresKey(), moveRow{value: departures.value + 1})
	m.filtered.set(id, false)
	for _, mb := range m.t.mailboxes(id, "") {
		m.t.putMoveRow(moveKey{leftMailboxRow, id, uint64(mb.ID)}, moveRow{})
	}
}

func (m *machine) lockOutgoing(id covey.AccountID, numbers []uint64) {
	for _, number := range numbers {
		msg := m.outgoingMessage(number)
		idle := msg != nil && msg.Account == id
		if idle {
			for _, rcpt := range m.t.recipients(number) {
				idle = idle && rcpt.State != Trying
			}
		}
		if idle {
			m.t.putMoveRow(moveKey{lockedRow, id, number}, moveRow{})
		}
	}
}

// locked reports whether an outbound message may exist in two shards, or belongs to the other one.
// Such a message must not be sent or changed.
func (m *machine) locked(msg *OutgoingMessage) bool {
	if m.moves[msg.Account].Phase <= Leaving {
		return false
	}
	_, ok := m.t.moveRow(moveKey{lockedRow, msg.Account, msg.Number})
	return ok
}

// cleanMove deletes some of the rows that a move no longer needs, and reports whether any may
// remain. If the account is away, that includes all of its data.
func (m *machine) cleanMove(s MoveState) (more bool) {
	id, away := s.Account, s.Phase == Away
	m.changed = cleanRows
	drain := func(kind moveRowKind, fn func(key uint64, row moveRow)) bool {
		keys := m.t.moveKeys(moveKey{kind, id, 0}, pagesize.Of(cleanRows))
		for _, key := range keys {
			row, _ := m.t.moveRow(moveKey{kind, id, key})
			m.t.dropMoveRow(moveKey{kind, id, key})
			fn(key, row)
		}
		return len(keys) > 0
	}
	if drain(lockedRow, func(number uint64, _ moveRow) {
		if away {
			m.removeOutgoing(number)
		}
	}) || drain(stagedBodyRow, func(_ uint64, row moveRow) { m.releaseBody(id, covey.BodyID(row.value)) }) {
		return true
	}
	kinds := []moveRowKind{stagedConversationRow, stagedRetainedRow, changedRetainedRow}
	if away {
		kinds = append(kinds, stagedMailboxRow, emailIDRow, threadIDRow, mailboxIDRow)
	}
	for _, kind := range kinds {
		if drain(kind, func(uint64, moveRow) {}) {
			return true
		}
	}
	return away && m.dropSome(id)
}

func (m *machine) removeOutgoing(number uint64) {
	msg := m.outgoingMessage(number)
	if msg == nil {
		return
	}
	for _, rcpt := range m.t.recipients(number) {
		if rcpt.State.pending() {
			m.outgoing.waiting--
		}
	}
	m.dropOutgoing(msg)
	m.t.ref(covey.BodyID(number), -1)
}

// dropSome is dropAccount in bounded steps. It reports whether anything remains.
func (m *machine) dropSome(id covey.AccountID) bool {
	if list := retainedAndRemoved(m.t, id, 0, pagesize.Of(cleanRows)); len(list) > 0 {
		k := m.newRetainer(id, Retention{})
		for i := range list {
			k.purge(&list[i])
		}
		k.finish()
		return true
	}
	left := pagesize.Of(cleanRows)
	for _, mb := range m.t.mailboxes(id, "") {
		if left -= m.removeSome(mb, []UIDRange{{1, mb.UIDNext}}, left); left == 0 {
			return true
		}
	}
	m.dropAccount(id)
	return false
}

// removeSome removes up to limit messages from a mailbox that nobody reads, and returns their
// number. The result does not depend on how the tables divide messages into batches.
func (m *machine) removeSome(mb *mailbox, uids []UIDRange, limit int) (n int) {
	m.uidIndexes.drop(mb.ID)
	for in := m.span(mb, uids).withoutPrefixes(); len(in.uids) > 0 && n < limit; {
		for _, msg := range m.t.messages(&in, min(pagesize.Of(batchRows), limit-n)) {
			m.discard(mb, &msg, nil)
			n++
		}
	}
	return n
}

// releaseBody drops a reference to one of an account's bodies.
func (m *machine) releaseBody(id covey.AccountID, body covey.BodyID) {
	m.t.ref(body, -1)
	if _, moved := m.moves[id]; moved {
		if _, ok := m.t.extents(body); !ok {
			m.t.dropMoveRow(moveKey{emailIDRow, id, uint64(body)})
		}
	}
}

// forgetObjectID deletes the stored ID of a conversation or mailbox that no longer exists.
func (m *machine) forgetObjectID(kind moveRowKind, id covey.AccountID, n uint64) {
	if s := m.moves[id]; s.Arrived && s.Phase.serves() {
		m.t.dropMoveRow(moveKey{kind, id, n})
	}
}

// retainedChanged records that an entry was changed or removed after it may have been copied.
func (m *machine) retainedChanged(e *Retained) {
	if p := m.moves[e.Account].Phase; p == Leaving || p == Frozen {
		m.t.putMoveRow(moveKey{changedRetainedRow, e.Account, e.ID}, moveRow{})
	}
}

// cancelLeaving cancels the move of an account that is being dropped or renewed.
func (m *machine) cancelLeaving(id covey.AccountID) {
	if s := m.moves[id]; s.Phase == Leaving || s.Phase == Frozen {
		s.Phase, s.Dirty = Settled, true
		m.putMoveState(s)
	}
}
