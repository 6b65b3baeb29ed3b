package storage

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// Limits of the records of an account. A command that goes beyond is refused.
const (
	MaxRecords       = 2000     // of each kind, without those that have expired; without LimitPerKind, of all kinds together
	maxSharedNotes   = 1500     // without LimitPerKind, the total up to which incoming mail may add records
	MaxRecordKey     = 400      // octets
	MaxRecordValue   = 16 << 10 // octets
	maxRecordChanges = 100      // in one command
)

// expireRecords is how many expired records of the shard one command drops.
const expireRecords = 100

// A Record is something of an account that is not mail, such as a session in a browser. What
// its value says is for others to know.
type Record struct {
	Kind    RecordKind
	Key     string // UTF-8 without control characters; unique among the records of its kind
	Value   []byte
	Time    time.Time // when it was last written, as that command says
	Expires time.Time // it is gone from then on; zero: never
	Version uint64    // changes whenever it is written; never 0
}

// A RecordKind says what a record is for. The numbers are stored.
type RecordKind uint8

const (
	SessionRecord     RecordKind = iota + 1 // a session in a browser: package webmail
	PreferencesRecord                       // what the user has chosen there; from directory.LevelSettings
	PictureRecord                           // a sender whose pictures from the Internet are always shown; likewise
	LetterRecord                            // a part of a letter that somebody is typing, and
	PersonRecord                            // somebody in the address book: package webmail, from directory.LevelWriting
	FilterRecord                            // what a user wants done with new mail: package rules
	ReplyRecord                             // to whom an account has sent a vacation reply or, while it has a value, owes one: package delivery/filter
	lastRecordKind
)

// ChangeRecords changes records of an account, all or none of them, one after the other.
// Conflict: one of them has another version than its change is for.
type ChangeRecords struct {
	Account covey.AccountID
	Time    time.Time
	Changes []RecordChange // 1 to 100

	// LimitPerKind applies MaxRecords to each kind by itself, so that no kind can use up the
	// records of another. It is part of the command because earlier versions count all kinds
	// together, and all replicas must decide alike. See WithLimitPerKind.
	LimitPerKind bool
}

// A RecordChange is a change to one record, or to all of a kind.
type RecordChange struct {
	Op      RecordOp
	Kind    RecordKind
	Key     string    // empty for DropRecords
	Value   []byte    // for PutRecord, as Expires is
	Expires time.Time // zero: never

	// If Conditional, the record must have this Version as the command finds it; 0: it must
	// not be there.
	Conditional bool
	Version     uint64
}

// A RecordOp says what a change does. The numbers are stored.
type RecordOp uint8

const (
	PutRecord   RecordOp = iota // it is there afterwards, with this value
	DropRecord                  // it is not
	DropRecords                 // none of its kind is
)

func (ChangeRecords) command() {}

// A RecordReader reads the records of accounts. Those that have expired by the shard's clock
// are not there, nor by the node's if that is behind it.
type RecordReader interface {
	// Record returns one record; NotFound if it is not there.
	Record(account covey.AccountID, kind RecordKind, key string) (Record, error)

	// Records returns records of a kind in the order of their keys, the first behind after;
	// at most most.
	Records(account covey.AccountID, kind RecordKind, after string, most int) ([]Record, error)

	// Filtered reports whether an account has a FilterRecord. It is told from memory, and
	// waits for nobody.
	Filtered(covey.AccountID) bool

	// Owed returns ReplyRecords with a value, of all accounts, in the order of accounts and keys: the
	// first behind a key of an account, at most most.
	Owed(account covey.AccountID, key string, most int) ([]Owed, error)
}

// Owed is a record of a reply that was not sent yet. Its Version is the body of the message that
// is to be answered.
type Owed struct {
	Account covey.AccountID
	Record
}

// recordTables are the part of tables for records. What they return is the caller's own.
type recordTables interface {
	// record returns a record, nil if it is not there, and records those of a kind behind a
	// key. Both pass over what has expired at a time, and so does countRecords, which counts
	// those of an account and a kind; kind 0 means all.
	record(id recordID, now int64) *Record
	records(behind recordID, now int64, most int) []Record
	countRecords(account covey.AccountID, kind RecordKind, now int64) int

	// owed returns what Reader.Owed does.
	owed(behind recordID, now int64, most int) []Owed

	putRecord(covey.AccountID, *Record)
	dropRecord(recordID)
	dropRecords(account covey.AccountID, kind RecordKind) // 0: of all kinds

	// expireRecords drops records that have expired at a time, at most most: those first that
	// expired first, then by account, kind and key. The next command may come from an earlier
	// time, for which they make a difference.
	expireRecords(now int64, most int)
}

// A recordID names a record within the shard.
type recordID struct {
	account covey.AccountID
	kind    RecordKind
	key     string
}

// expired reports whether a record is gone at a time, in Unix seconds.
func (r *Record) expired(now int64) bool { return !r.Expires.IsZero() && r.Expires.Unix() <= now }

// changeRecords applies a ChangeRecords.
func (m *machine) changeRecords(c *ChangeRecords) error {
	now := m.expiryTime(c.Time)
	if err := m.checkRecords(c, now); err != nil {
		return err
	}
	m.tick(c.Time)
	m.t.expireRecords(now, expireRecords)
	for i := range c.Changes {
		one := &c.Changes[i]
		switch one.Op {
		case PutRecord:
			m.t.putRecord(c.Account, &Record{
				Kind: one.Kind, Key: one.Key, Value: one.Value, Time: moment(seconds(c.Time)), Expires: one.Expires, Version: m.entry.Index,
			})
		case DropRecord:
			m.t.dropRecord(recordID{c.Account, one.Kind, one.Key})
		case DropRecords:
			m.t.dropRecords(c.Account, one.Kind)
		}
		if one.Op != PutRecord && one.Kind == SessionRecord {
			m.relist(c.Account) // so that an open page hears of the end of its session
		}
		if one.Kind == FilterRecord {
			m.refilter(c.Account)
		}
	}
	return nil
}

// clockAhead is by how many seconds the shard's clock may be ahead of a command.
const clockAhead = 24 * 60 * 60

// expiryTime returns the time by which records have expired for a command: the shard's clock, as
// programs of an earlier release have it, which may apply the same command. But that never goes
// back, and a session would be over before it begins if any node's clock was ever years ahead. It
// is the command's own time then.
func (m *machine) expiryTime(t time.Time) int64 {
	now := min(t.Unix(), latestClock)
	if m.meta.clock > now+clockAhead {
		return now
	}
	return max(m.meta.clock, now)
}

// checkRecords returns why a command is refused.
func (m *machine) checkRecords(c *ChangeRecords, now int64) error {
	if n := len(c.Changes); c.Account == 0 || n == 0 || n > maxRecordChanges {
		return covey.Errorf(covey.Invalid, "%d changes to records of account %d, want 1 to %d", n, c.Account, maxRecordChanges)
	}
	var more [lastRecordKind]int // new records, by the kind that they count toward
	for i := range c.Changes {
		one := &c.Changes[i]
		if err := one.check(); err != nil {
			return err
		}
		if one.Op == DropRecords {
			continue
		}
		have := m.t.record(recordID{c.Account, one.Kind, one.Key}, now)
		if one.Op == PutRecord && have == nil {
			more[countedAs(one.Kind, c.LimitPerKind)]++
		}
		if have == nil {
			have = new(Record)
		}
		if one.Conditional && one.Version != have.Version {
			return covey.Errorf(covey.Conflict, "a record of account %d has version %d, not %d", c.Account, have.Version, one.Version)
		}
	}
	for kind, n := range more {
		if kind := RecordKind(kind); n > 0 && m.t.countRecords(c.Account, kind, now)+n > MaxRecords {
			return covey.Errorf(covey.Limit, "account %d: %w", c.Account, covey.Boundf("too many %s, at most %d", recordNames[kind], MaxRecords))
		}
	}
	return nil
}

// recordNames name the kinds of records in errors that users see.
var recordNames = [lastRecordKind]string{
	0: "records", SessionRecord: "browser sessions", PreferencesRecord: "settings", PictureRecord: "senders whose images are shown",
	LetterRecord: "autosaved drafts", PersonRecord: "contacts", FilterRecord: "filters", ReplyRecord: "recent vacation replies",
}

// countedAs returns the kind whose limit a new record counts toward; 0 is that of all together.
func countedAs(kind RecordKind, perKind bool) RecordKind {
	if perKind {
		return kind
	}
	return 0
}

// check returns what is wrong with a change, whatever there is.
func (c *RecordChange) check() error {
	switch {
	case c.Kind == 0 || c.Kind >= lastRecordKind || c.Op > DropRecords:
		return covey.Errorf(covey.Invalid, "change %d to a record of kind %d", c.Op, c.Kind)
	case c.Op == DropRecords && (c.Key != "" || c.Conditional), c.Op != DropRecords && !goodRecordKey(c.Key):
		return covey.Errorf(covey.Invalid, "key of a record: want 1 to %d octets of text without control characters, or none for all", MaxRecordKey)
	case len(c.Value) > MaxRecordValue:
		return covey.Errorf(covey.TooBig, "a record of %d octets, at most %d", len(c.Value), MaxRecordValue)
	case seconds(c.Expires) < 0:
		return covey.Errorf(covey.Invalid, "a record expires before 1970")
	case c.Op != PutRecord && (len(c.Value) > 0 || !c.Expires.IsZero()):
		return covey.Errorf(covey.Invalid, "a record to drop has a value")
	}
	return nil
}

// goodRecordKey asks for no more than that there are no control characters: which others are
// printable depends on the release of Go, and replicas must agree.
func goodRecordKey(key string) bool {
	return key != "" && len(key) <= MaxRecordKey && utf8.ValidString(key) && strings.IndexFunc(key, unicode.IsControl) < 0
}

// Record implements Reader.
func (s *shard) Record(account covey.AccountID, kind RecordKind, key string) (Record, error) {
	var out Record
	err := s.read(func() error {
		r := s.m.t.record(recordID{account, kind, key}, s.now())
		if r == nil {
			return covey.Errorf(covey.NotFound, "record of kind %d of account %d", kind, account)
		}
		out = *r
		return nil
	})
	return out, err
}

// Records implements Reader.
func (s *shard) Records(account covey.AccountID, kind RecordKind, after string, most int) ([]Record, error) {
	var list []Record
	err := s.read(func() error {
		list = s.m.t.records(recordID{account, kind, after}, s.now(), most)
		return nil
	})
	return list, err
}
