package storage

import (
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// A Filed holds the result of running a recipient's mail filters. (The mailbox that they chose is
// in Recipient.Mailbox.) The shard's leader runs the filters before it logs the command, because
// filter semantics may differ between releases and all replicas must reach the same state.
type Filed struct {
	Recipient uint32            // index into Deliver.Recipients
	Flags     covey.SystemFlags // initial flags of the recipient's copy

	// Note is an optional vacation reply record. It is stored only if the recipient gets a new copy
	// of the message and the record does not exist yet. If the record cannot be stored, the
	// delivery still succeeds.
	Note *RecordChange
}

func (c *Deliver) checkFiled() error {
	for i, f := range c.Filed {
		if int(f.Recipient) >= len(c.Recipients) || i > 0 && f.Recipient <= c.Filed[i-1].Recipient {
			return covey.Errorf(covey.Invalid, "invalid filter result for recipient %d of %d", f.Recipient, len(c.Recipients))
		}
	}
	return nil
}

func (c *Deliver) filed(recipient int) Filed {
	i := slices.IndexFunc(c.Filed, func(f Filed) bool { return int(f.Recipient) == recipient })
	if i < 0 {
		return Filed{}
	}
	return c.Filed[i]
}

// putReplyRecord stores the vacation reply record that accompanies a delivery.
func (m *machine) putReplyRecord(account covey.AccountID, n *RecordChange, c *Deliver) {
	if n == nil || n.Op != PutRecord || n.Kind != ReplyRecord || n.check() != nil {
		return
	}
	now, limit := m.expiryTime(c.Time), maxSharedReplyRecords
	if c.LimitPerKind {
		limit = MaxRecords
	}
	if m.t.record(recordID{account, n.Kind, n.Key}, now) != nil || m.t.countRecords(account, countedAs(n.Kind, c.LimitPerKind), now) >= limit {
		return
	}
	m.t.putRecord(account, &Record{
		Kind: n.Kind, Key: n.Key, Value: n.Value, Time: fromSeconds(now), Expires: n.Expires, Version: m.entry.Index,
	})
}

// filteredSet is the set of accounts that have a FilterRecord. It is consulted for every incoming
// message, so it is kept in memory and does not need the shard's lock.
type filteredSet struct {
	mu   sync.RWMutex // guards byID
	byID map[covey.AccountID]struct{}
}

func newFilteredSet() *filteredSet { return &filteredSet{byID: make(map[covey.AccountID]struct{})} }

func (f *filteredSet) has(id covey.AccountID) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	_, ok := f.byID[id]
	return ok
}

func (f *filteredSet) set(id covey.AccountID, has bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if has {
		f.byID[id] = struct{}{}
	} else {
		delete(f.byID, id)
	}
}

func (m *machine) updateFiltered(id covey.AccountID) {
	m.filtered.set(id, len(m.t.records(recordID{id, FilterRecord, ""}, m.meta.clock, 1)) > 0)
}

// setMachine makes m the shard's machine. The caller must hold s.mu unless s is not yet shared.
func (s *shard) setMachine(m *machine) {
	s.m = m
	s.filtered.Store(m.filtered)
}

func (s *shard) Filtered(id covey.AccountID) bool { return s.filtered.Load().has(id) }

func (s *shard) Owed(account covey.AccountID, key string, limit int) ([]Owed, error) {
	var list []Owed
	err := s.read(func() error {
		list = s.m.t.owed(recordID{account, ReplyRecord, key}, s.now(), limit)
		return nil
	})
	return list, err
}

// DeliversTo reports whether b encodes a Deliver that has no filter results yet, and the match
// function accepts any of its recipient accounts. It decodes as little of b as possible.
func DeliversTo(b []byte, match func(covey.AccountID) bool) bool {
	r := decoder{wire.NewReader(b)}
	version, typ := r.Byte(), r.Byte()
	switch {
	case typ != typeDeliver:
		return false
	case version > version4: // rare, and has a different layout
		c, err := Decode(b)
		d, ok := c.(Deliver)
		return err == nil && ok && slices.ContainsFunc(d.Recipients, func(r Recipient) bool { return match(r.Account) })
	case version > version1:
		r.Byte() // flags
	}
	r.delivery()
	r.Int()
	r.Raw(len(Deliver{}.Hash))
	found := false
	for range r.Count(3) {
		found = match(r.account()) || found
		r.Bytes()
		r.Bytes()
	}
	return found && r.Err() == nil
}
