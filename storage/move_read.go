package storage

import (
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/wire"
)

// A MoveReader has the queries about moved accounts. All other queries for an account that is
// arriving or has left fail with ErrMoved or omit it, except Reader.Account.
type MoveReader interface {
	// MoveState returns the state of an account's latest move.
	MoveState(covey.AccountID) (MoveState, error)

	// Moves describes the moves of all accounts.
	Moves() (Moves, error)

	// AwayAccounts returns the accounts that are Away, in any order.
	AwayAccounts() ([]covey.AccountID, error)

	// ObjectID returns the permanent name of one of an account's bodies, conversations or mailboxes.
	ObjectID(account covey.AccountID, kind ObjectKind, n uint64) (ObjectID, error)

	// Renumbered returns the ID of the mailbox that had the given ID before the account last moved.
	// It returns any other ID unchanged.
	Renumbered(covey.AccountID, covey.MailboxID) (covey.MailboxID, error)

	// MoveSource lists an account's mailboxes, at a single point in time.
	MoveSource(covey.AccountID) (MoveSource, error)

	// MovePage reads part of an account.
	MovePage(MoveQuery) (MovePage, error)

	// MovedBodies describes a prefix of the given bodies. The ID is 0 for one that has been deleted.
	MovedBodies(covey.AccountID, []covey.BodyID) ([]MovedBody, error)

	// MissingBodies returns those of the source shard's bodies that have not arrived yet.
	MissingBodies(covey.AccountID, []covey.BodyID) ([]covey.BodyID, error)
}

// Moves is the result of MoveReader.Moves.
type Moves struct {
	Departures uint64      // number of moves out of the shard that have ever been committed
	Unfinished []MoveState // ordered by account
}

// An ObjectKind is what an ObjectID names.
type ObjectKind uint8

const (
	EmailObject ObjectKind = iota
	ThreadObject
	MailboxObject
)

// MoveSource is the result of MoveReader.MoveSource.
type MoveSource struct {
	Mailboxes    []Mailbox
	Retained     RetainedTotal // including removed messages
	LastMailbox  covey.MailboxID
	LastRetained uint64
}

// A MovePart is a list that a MoveQuery reads. The parts from MoveMailboxes on are read once, in
// this order, when the account is frozen and its messages have been copied.
type MovePart uint8

const (
	MoveExpunges        MovePart = iota // the messages that Mailbox has lost since Since, or the mailbox itself
	MoveMessages                        // the messages of Mailbox that have changed since Since
	MoveRetained                        // retained entries
	MoveQueued                          // no rows; Bodies lists the account's outbound messages
	MoveMailboxes                       // names, counters and expunge history
	MoveAccount                         // subscriptions and former UIDVALIDITY values
	MoveRetainedChanges                 // retained entries that were changed or removed during the move
	MoveOutgoing                        // locked outbound messages
	MoveRecords                         // records of all kinds
	MoveDeliveries                      // unconfirmed deliveries
)

// A MoveQuery selects a page of a MovePart.
type MoveQuery struct {
	Account covey.AccountID
	Part    MovePart
	Mailbox covey.MailboxID
	Since   covey.ModSeq
	After   uint64 // After and Key are the position in the list, and zero at its start
	Key     string

	OnlyBodies bool // omit the rows of MoveMessages and MoveRetained
}

// A MovePage is the result of a MoveQuery.
type MovePage struct {
	Rows    []byte         // for a MoveRows
	Batches [][]byte       // instead of Rows, if each row needs a MoveRows of its own
	Bodies  []covey.BodyID // the bodies that must be stored before the rows
	Next    MoveQuery      // continues after this page
	More    bool           // the list has not ended
}

// maxPageBytes is the size at which a MovePage or a list of MovedBodies ends.
const maxPageBytes = 256 << 10

func (p *MovePage) add(row movedRow) { p.Rows = row.encode(p.Rows) }

// full reports whether the page must end, and if so records that the list continues.
func (p *MovePage) full() bool {
	p.More = len(p.Rows) >= pagesize.Bytes(maxPageBytes)
	return p.More
}

// readAccount is read for a query about one account.
func (s *shard) readAccount(id covey.AccountID, fn func() error) error {
	return s.read(func() error {
		if err := s.m.checkServed(id); err != nil {
			return err
		}
		return fn()
	})
}

// checkServed returns ErrMoved unless the account can be read.
func (m *machine) checkServed(id covey.AccountID) error {
	if !m.moves[id].Phase.serves() {
		return accountMoved(id)
	}
	return nil
}

func (s *shard) MoveState(id covey.AccountID) (state MoveState, err error) {
	err = s.read(func() error {
		state = s.m.moves[id]
		return nil
	})
	return state, err
}

func (s *shard) Moves() (out Moves, err error) {
	err = s.read(func() error {
		if len(s.m.moves) == 0 {
			return nil
		}
		row, _ := s.m.t.moveRow(departuresKey())
		out.Departures = row.value
		for _, id := range slices.Sorted(maps.Keys(s.m.unfinishedMoves)) {
			out.Unfinished = append(out.Unfinished, s.m.moves[id])
		}
		return nil
	})
	return out, err
}

func (s *shard) AwayAccounts() (ids []covey.AccountID, err error) {
	err = s.read(func() error {
		for id, state := range s.m.moves {
			if state.Phase == Away {
				ids = append(ids, id)
			}
		}
		return nil
	})
	return ids, err
}

func (s *shard) ObjectID(id covey.AccountID, kind ObjectKind, n uint64) (out ObjectID, err error) {
	err = s.readAccount(id, func() error {
		out = s.m.objectID(id, kind, n)
		return nil
	})
	return out, err
}

func (m *machine) objectID(id covey.AccountID, kind ObjectKind, n uint64) ObjectID {
	if m.moves[id].Arrived {
		if row, ok := m.t.moveRow(moveKey{emailIDRow + moveRowKind(kind), id, n}); ok {
			return decoder{wire.NewReader(row.detail)}.object()
		}
	}
	return ObjectID{m.shard, n}
}

func (s *shard) Renumbered(id covey.AccountID, box covey.MailboxID) (covey.MailboxID, error) {
	err := s.readAccount(id, func() error {
		box = s.m.renumbered(id, box)
		return nil
	})
	return box, err
}

func (m *machine) renumbered(id covey.AccountID, box covey.MailboxID) covey.MailboxID {
	if m.moves[id].Arrived {
		if row, ok := m.t.moveRow(moveKey{stagedMailboxRow, id, uint64(box)}); ok {
			return covey.MailboxID(row.value)
		}
	}
	return box
}

func (s *shard) MoveSource(id covey.AccountID) (out MoveSource, err error) {
	err = s.readAccount(id, func() error {
		for _, mb := range s.m.t.mailboxes(id, "") {
			out.Mailboxes = append(out.Mailboxes, Mailbox{ID: mb.ID, HighestModSeq: mb.HighestModSeq, Messages: mb.Messages, Bytes: mb.Bytes})
		}
		out.Retained = s.m.t.retainedTotal(id).Plus(s.m.t.retainedTotal(removedKey(id)).RetainedTotal)
		out.LastMailbox, out.LastRetained = s.m.meta.lastMailbox, s.m.t.retainedTotal(0).lastID
		return nil
	})
	return out, err
}

func (s *shard) MovedBodies(id covey.AccountID, ids []covey.BodyID) (list []MovedBody, err error) {
	err = s.readAccount(id, func() error {
		for size := 0; len(list) < min(len(ids), pagesize.Of(batchRows)) && size < pagesize.Bytes(maxPageBytes); {
			var b MovedBody
			body := ids[len(list)]
			if summary, ok := s.m.t.summary(body); ok {
				b = MovedBody{body, s.m.objectID(id, EmailObject, uint64(body)), s.m.t.heading(body), summary}
			}
			list, size = append(list, b), size+len(b.Summary)
		}
		return nil
	})
	return list, err
}

func (s *shard) MissingBodies(id covey.AccountID, ids []covey.BodyID) (missing []covey.BodyID, err error) {
	err = s.read(func() error {
		for _, body := range ids {
			if _, ok := s.m.t.moveRow(moveKey{stagedBodyRow, id, uint64(body)}); !ok {
				missing = append(missing, body)
			}
		}
		return nil
	})
	return missing, err
}

func (s *shard) MovePage(q MoveQuery) (MovePage, error) {
	p := MovePage{Next: q}
	err := s.readAccount(q.Account, func() error {
		m := s.m
		readers := [...]func(*MovePage){
			m.readExpunges, m.readMessages, m.readRetained, m.readQueued, m.readMailboxes, m.readAccountRow,
			m.readRetainedChanges, m.readLocked, m.readRecords, m.readDeliveries,
		}
		if int(q.Part) >= len(readers) || q.After > maxMoveID {
			return covey.Errorf(covey.Invalid, "invalid query for part %d of account %d", q.Part, q.Account)
		}
		if q.Part >= MoveMailboxes && m.moves[q.Account].Phase != Frozen {
			return covey.Errorf(covey.Conflict, "the move of account %d was canceled", q.Account)
		}
		readers[q.Part](&p)
		return nil
	})
	return p, err
}

func (m *machine) readExpunges(p *MovePage) {
	q := &p.Next
	mb, err := m.find(q.Account, q.Mailbox)
	row := movedExpunge{mailbox: q.Mailbox}
	switch {
	case err != nil:
		p.add(row)
		return
	case q.Since < mb.horizon:
		row.uids = complement(m.uidIndex(mb.ID).uids, mb.UIDNext-1)
	default:
		row.uids = normalize(m.t.expunged(mb.ID, q.Since), 1<<32-1)
	}
	const maxRanges = 4096
	row.uids = slices.DeleteFunc(row.uids, func(r UIDRange) bool { return uint64(r.Last) <= q.After })
	if p.More = len(row.uids) > pagesize.Of(maxRanges); len(row.uids) > 0 {
		row.uids = row.uids[:min(len(row.uids), pagesize.Of(maxRanges))]
		q.After = uint64(row.uids[len(row.uids)-1].Last)
		p.add(row)
	}
}

func (m *machine) readMessages(p *MovePage) {
	q := &p.Next
	mb, err := m.find(q.Account, q.Mailbox)
	if err != nil || q.After >= uint64(mb.UIDNext-1) {
		return
	}
	in := span{mailbox: mb.ID, since: q.Since, uids: []UIDRange{{covey.UID(q.After + 1), mb.UIDNext - 1}}}
	if q.Since > 0 {
		in.uids = intersect(in.uids, m.changedSince(mb, q.Since))
	}
	list := m.t.messages(&in, pagesize.Of(batchRows))
	if p.More = len(in.uids) > 0; p.More {
		q.After = uint64(in.uids[0].First - 1)
	}
	for _, msg := range list {
		if p.Bodies = append(p.Bodies, msg.Body); q.OnlyBodies {
			continue
		}
		row := movedMessage{mailbox: mb.ID, Message: msg, thread: m.objectID(q.Account, ThreadObject, msg.Conversation)}
		for _, id := range m.t.identities(mb.ID, UIDRange{msg.UID, msg.UID}) {
			row.UIDL, row.Origin = id.uidl, id.origin
		}
		refs, _ := m.referencesOf(msg.Body) // validated when the message was stored
		for _, id := range refs {
			if m.t.lookupMessageID(q.Account, id) == msg.Conversation {
				row.ids = append(row.ids, id)
			}
		}
		if p.add(&row); len(p.Rows) >= pagesize.Bytes(maxPageBytes) {
			p.More, q.After = true, uint64(msg.UID)
			return
		}
	}
}

func (m *machine) readRetained(p *MovePage) {
	q := &p.Next
	list := retainedAndRemoved(m.t, q.Account, q.After, pagesize.Of(batchRows))
	for _, e := range list {
		if q.After = e.ID; !e.IsFolder() {
			p.Bodies = append(p.Bodies, e.Message.Body)
		}
		if !q.OnlyBodies {
			p.add(&movedRetained{e, m.objectID(q.Account, ThreadObject, e.Message.Conversation)})
		}
		if p.full() {
			return
		}
	}
	p.More = len(list) == pagesize.Of(batchRows)
}

func (m *machine) readQueued(p *MovePage) {
	q := &p.Next
	for range 4 * pagesize.Of(batchRows) {
		msg := m.t.outgoing(m.t.nextOutgoing(q.After))
		if msg == nil {
			return
		}
		if q.After = msg.Number; msg.Account == q.Account {
			p.Bodies = append(p.Bodies, covey.BodyID(msg.Number))
		}
	}
	p.More = true
}

func (m *machine) readMailboxes(p *MovePage) {
	q := &p.Next
	for _, mb := range m.t.mailboxes(q.Account, "") {
		if mb.Name <= q.Key {
			continue
		}
		q.Key = mb.Name
		p.add(&movedMailbox{mb.Mailbox, m.objectID(q.Account, MailboxObject, uint64(mb.ID)), mb.horizon, m.t.expungedRuns(mb.ID), m.t.renewals(mb.ID)})
		if p.full() {
			return
		}
	}
}

// readAccountRow reads the subscriptions in pages, and then the former values, which fit in one.
func (m *machine) readAccountRow(p *MovePage) {
	q := &p.Next
	var row movedAccount
	if a := m.t.account(q.Account); a != nil {
		row.lastValidity, row.hidden = a.lastValidity, a.hidden
	}
	names := m.t.subscriptions(q.Account)
	names = names[min(q.After, uint64(len(names))):]
	size := pagesize.Of(batchRows)
	row.subscriptions = names[:min(len(names), size)]
	p.More = len(names) > size
	q.After += uint64(size)
	if p.add(row); !p.More {
		for _, f := range m.t.formerValues(q.Account) {
			p.add(f)
		}
	}
}

// readMoveRows calls fn for a page of the account's rows in the moved table.
func (m *machine) readMoveRows(p *MovePage, kind moveRowKind, fn func(key uint64)) {
	keys := m.t.moveKeys(moveKey{kind, p.Next.Account, p.Next.After}, pagesize.Of(batchRows))
	for _, key := range keys {
		p.Next.After = key
		if fn(key); p.full() {
			return
		}
	}
	p.More = len(keys) == pagesize.Of(batchRows)
}

func (m *machine) readRetainedChanges(p *MovePage) {
	m.readMoveRows(p, changedRetainedRow, func(id uint64) {
		row := movedRetained{Retained: Retained{ID: id}}
		if e := m.t.retained(id); e != nil {
			row.Retained = *e // only the successor or the mark changes, so no body is needed
		}
		p.add(&row)
	})
}

func (m *machine) readLocked(p *MovePage) {
	m.readMoveRows(p, lockedRow, func(number uint64) {
		msg := m.t.outgoing(number)
		if msg == nil {
			return // a database error
		}
		row := movedOutgoing{OutgoingMessage: *msg}
		row.Recipients = m.t.recipients(number)
		if r := m.t.record(copyID(msg.Account, number), 0); r != nil {
			row.draft, _ = r.located() // zero if malformed, as if there were no copy
		}
		p.Bodies = append(p.Bodies, covey.BodyID(number))
		p.add(&row)
	})
}

// readRecords reads every kind, so that a new one needs no change here. MoveQuery.After is the kind.
func (m *machine) readRecords(p *MovePage) {
	batch := pagesize.Of(32)
	var last Record
	for q := &p.Next; q.After < uint64(markRecord); {
		list := m.t.records(recordID{q.Account, RecordKind(q.After), q.Key}, 0, batch)
		for _, r := range list {
			// The records of a page get one version, which the parts of an autosaved draft must share.
			if (r.Kind != LetterRecord || r.Version != last.Version) && p.full() {
				return
			}
			q.Key, last = r.Key, r
			p.add((*movedRecord)(&r))
		}
		if len(list) < batch {
			q.After, q.Key = q.After+1, ""
		}
	}
}

// readDeliveries reads the deliveries to or from the account, with only the placements that concern
// it. The remote recipients of a delivery to the account may be its forwards.
func (m *machine) readDeliveries(p *MovePage) {
	q := &p.Next
	own := map[covey.MailboxID]bool{}
	for _, mb := range m.t.mailboxes(q.Account, "") {
		own[mb.ID] = true
	}
	for d := m.unconfirmed.oldest; d != nil && !p.More; d = d.next {
		if d.index <= q.After {
			continue
		}
		moved := delivery{id: d.id, time: d.time, hash: d.hash, remoteHash: d.remoteHash, sender: d.sender}
		for i, at := range d.placed {
			remote := at.Mailbox == 0 && (d.sender == q.Account || d.sender == 0 && len(moved.placed) > 0)
			if (own[at.Mailbox] || remote) && d.claimable(i) {
				moved.placed = append(moved.placed, at)
			}
		}
		if len(moved.placed) > 0 {
			p.Batches = append(p.Batches, movedDelivery{&moved}.encode(nil))
			p.More, q.After = len(p.Batches) == pagesize.Of(batchRows), d.index
		}
	}
}
