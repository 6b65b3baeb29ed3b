package storage

import (
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// A Filed is what the filters of a recipient make of a message, beside the mailbox that it
// goes to, which Recipient names. The shard's leader finds it out before the command is in the
// log: what filters mean may change with the program, and replicas must come to the same.
type Filed struct {
	Recipient uint32            // its place in Deliver.Recipients
	Flags     covey.SystemFlags // that the copy has from the start

	// Note is a record that is put if the recipient gets a copy now and has no such record. One
	// that cannot be put is left out: no message is refused for it. Nil: there is none.
	Note *RecordChange
}

// checkFiled returns what is wrong with c.Filed.
func (c *Deliver) checkFiled() error {
	for i, f := range c.Filed {
		if int(f.Recipient) >= len(c.Recipients) || i > 0 && f.Recipient <= c.Filed[i-1].Recipient {
			return covey.Errorf(covey.Invalid, "filters of recipient %d of %d", f.Recipient, len(c.Recipients))
		}
	}
	return nil
}

// filed returns what the filters of a recipient have added.
func (c *Deliver) filed(recipient int) Filed {
	i := slices.IndexFunc(c.Filed, func(f Filed) bool { return int(f.Recipient) == recipient })
	if i < 0 {
		return Filed{}
	}
	return c.Filed[i]
}

// note puts the record that comes with a delivery.
func (m *machine) note(account covey.AccountID, n *RecordChange, c *Deliver) {
	if n == nil || n.Op != PutRecord || n.Kind != ReplyRecord || n.check() != nil {
		return
	}
	now, limit := m.expiryTime(c.Time), maxSharedNotes
	if c.LimitPerKind {
		limit = MaxRecords
	}
	if m.t.record(recordID{account, n.Kind, n.Key}, now) != nil || m.t.countRecords(account, countedAs(n.Kind, c.LimitPerKind), now) >= limit {
		return
	}
	m.t.putRecord(account, &Record{
		Kind: n.Kind, Key: n.Key, Value: n.Value, Time: moment(now), Expires: n.Expires, Version: m.entry.Index,
	})
}

// filtered are the accounts with a FilterRecord. Each message that comes is asked about here, so
// it is kept in memory, and nobody waits for the shard.
type filtered struct {
	mu   sync.RWMutex // guards byID
	byID map[covey.AccountID]struct{}
}

func newFiltered() *filtered { return &filtered{byID: make(map[covey.AccountID]struct{})} }

func (f *filtered) has(id covey.AccountID) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	_, ok := f.byID[id]
	return ok
}

func (f *filtered) set(id covey.AccountID, has bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if has {
		f.byID[id] = struct{}{}
	} else {
		delete(f.byID, id)
	}
}

// refilter brings m.filtered up to date with the records of an account.
func (m *machine) refilter(id covey.AccountID) {
	m.filtered.set(id, len(m.t.records(recordID{id, FilterRecord, ""}, m.meta.clock, 1)) > 0)
}

// use makes m the shard's machine. s.mu is held, or nobody else knows s.
func (s *shard) use(m *machine) {
	s.m = m
	s.filtered.Store(m.filtered)
}

// Filtered implements Reader.
func (s *shard) Filtered(id covey.AccountID) bool { return s.filtered.Load().has(id) }

// Owed implements Reader.
func (s *shard) Owed(account covey.AccountID, key string, most int) ([]Owed, error) {
	var list []Owed
	err := s.read(func() error {
		list = s.m.t.owed(recordID{account, ReplyRecord, key}, s.now(), most)
		return nil
	})
	return list, err
}

// DeliversTo reports whether an encoded command is a Deliver that no filter has changed yet, and
// asked says yes to an account that it is for. It reads no more than it must.
func DeliversTo(b []byte, asked func(covey.AccountID) bool) bool {
	r := decoder{wire.NewReader(b)}
	version, typ := r.Byte(), r.Byte()
	switch {
	case typ != typeDeliver:
		return false
	case version > version4: // rare, and in another form
		c, err := Decode(b)
		d, ok := c.(Deliver)
		return err == nil && ok && slices.ContainsFunc(d.Recipients, func(r Recipient) bool { return asked(r.Account) })
	case version > version1:
		r.Byte() // flags
	}
	r.delivery()
	r.Int()
	r.Raw(len(Deliver{}.Hash))
	found := false
	for range r.Count(3) {
		found = asked(r.account()) || found
		r.Bytes()
		r.Bytes()
	}
	return found && r.Err() == nil
}
