package storagetest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// recordsOf pages through an account's session records.
func recordsOf(t testing.TB, state storage.State, a covey.AccountID) (all []storage.Record) {
	t.Helper()
	for after := ""; ; after = all[len(all)-1].Key {
		// Pages grow, because the state in memory reads every record for each page.
		list, err := state.Records(a, storage.SessionRecord, after, max(2, len(all)/4))
		if err != nil {
			t.Fatalf("records of account %d: %v", a, err)
		}
		if len(list) == 0 {
			return all
		}
		for _, r := range list {
			rec, err := state.Record(a, r.Kind, r.Key)
			if err != nil || rec.Version != r.Version {
				t.Errorf("record %q of account %d has version %d, in the list %d; error %v", r.Key, a, rec.Version, r.Version, err)
			}
		}
		all = append(all, list...)
	}
}

func testRecords(t *testing.T, open Opener) {
	d := newDriver(t, open)
	put := func(key, value string) storage.RecordChange {
		return storage.RecordChange{Kind: storage.SessionRecord, Key: key, Value: []byte(value)}
	}
	change := func(a covey.AccountID, changes ...storage.RecordChange) storage.ChangeRecords {
		return storage.ChangeRecords{Account: a, Time: d.now, Changes: changes}
	}
	keys := func(a covey.AccountID) (list []string) {
		for _, r := range recordsOf(t, d.state, a) {
			list = append(list, r.Key+"="+string(r.Value))
		}
		return list
	}
	drop := func(key string) storage.RecordChange {
		return storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: key}
	}
	d.must(change(1, put("b", "1"), put("a", ""), put("ü", "2")))
	d.must(change(2, put("a", "other")))
	d.must(change(1, put("b", "3"), drop("a"), drop("nobody")))
	d.equal("records", keys(1), []string{"b=3", "ü=2"})
	d.equal("records of the other account", keys(2), []string{"a=other"})

	b, err := d.state.Record(1, storage.SessionRecord, "b")
	if err != nil || !b.Time.Equal(d.now) || b.Version == 0 {
		t.Errorf("record is %+v, error %v", b, err)
	}
	if _, err := d.state.Record(1, storage.SessionRecord, "a"); !errors.Is(err, covey.NotFound) {
		t.Errorf("dropped record: error %v", err)
	}
	testRecordConditions(t, d, b, change, put)

	// Expiry uses the shard's clock, which a command for any account can advance.
	short := put("short", "")
	short.Expires = d.now.Add(time.Minute)
	d.must(change(1, short))
	d.equal("before it expires", len(keys(1)), 3)
	d.now = d.now.Add(time.Minute)
	d.deliver(3, "INBOX", 1)
	d.equal("after it expires", keys(1), []string{"b=4", "ü=2"})
	recreate := put("short", "new")
	recreate.Conditional = true // an expired record counts as nonexistent
	d.must(change(1, recreate))
	d.equal("new", len(keys(1)), 3)

	d.must(change(1, storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord}, put("last", "")))
	d.equal("after all were dropped", keys(1), []string{"last="})
	d.must(storage.DropAccount{Account: 1})
	d.equal("after dropping the account", keys(1), []string(nil))
	d.equal("records of the other account", len(keys(2)), 1)
}

// testRecordsAfterWrongClock delivers a message from a node whose clock is years ahead. That
// advances the shard's clock permanently, but must not expire records written later.
func testRecordsAfterWrongClock(t *testing.T, open Opener) {
	d := newDriver(t, open)
	now := time.Now().UTC().Truncate(time.Second)
	d.now = now.AddDate(10, 0, 0)
	d.deliver(1, "INBOX", 1)
	d.now = now
	session := storage.RecordChange{Kind: storage.SessionRecord, Key: "session", Expires: now.Add(time.Hour)}
	d.must(storage.ChangeRecords{Account: 1, Time: now, Changes: []storage.RecordChange{session}})
	rec, err := d.state.Record(1, storage.SessionRecord, "session")
	if err != nil {
		t.Fatalf("new session: %v", err)
	}
	d.equal("sessions", len(recordsOf(t, d.state, 1)), 1)
	session.Conditional, session.Version = true, rec.Version
	d.must(storage.ChangeRecords{Account: 1, Time: now, Changes: []storage.RecordChange{session}})

	c := d.delivery(1, "INBOX", "x")
	c.Filed = []storage.Filed{{Note: &storage.RecordChange{Kind: storage.ReplyRecord, Key: "bob", Value: []byte("owed"), Expires: now.Add(time.Hour)}}}
	d.must(c)
	if owed, err := d.state.Owed(0, "", 10); len(owed) != 1 || err != nil {
		t.Errorf("pending replies are %+v, error %v", owed, err)
	}
	session.Key, session.Conditional, session.Expires = "old", false, now.Add(-time.Hour)
	d.must(storage.ChangeRecords{Account: 1, Time: now, Changes: []storage.RecordChange{session}})
	d.equal("sessions with one that has expired", len(recordsOf(t, d.state, 1)), 1)
}

func testRecordConditions(
	t *testing.T, d *driver, b storage.Record,
	change func(covey.AccountID, ...storage.RecordChange) storage.ChangeRecords, put func(key, value string) storage.RecordChange,
) {
	t.Helper()
	conditional := put("b", "4")
	conditional.Conditional, conditional.Version = true, b.Version+100
	d.mustFail(change(1, put("c", ""), conditional), covey.Conflict)
	conditional.Version = 0
	d.mustFail(change(1, conditional), covey.Conflict)
	conditional.Version = b.Version
	d.must(change(1, conditional))
	d.mustFail(change(1, conditional), covey.Conflict)

	for name, c := range map[string]storage.ChangeRecords{
		"nothing":       change(1),
		"no account":    change(0, put("a", "")),
		"too many":      change(1, make([]storage.RecordChange, 101)...),
		"no key":        change(1, put("", "")),
		"long key":      change(1, put(strings.Repeat("k", storage.MaxRecordKey+1), "")),
		"control":       change(1, put("a\x00", "")),
		"invalid UTF-8": change(1, put("\xff", "")),
		"unknown kind":  change(1, storage.RecordChange{Kind: 200, Key: "a"}),
		"unknown op":    change(1, storage.RecordChange{Op: 3, Kind: storage.SessionRecord, Key: "a"}),
		"key for all":   change(1, storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord, Key: "a"}),
		"dropped value": change(1, storage.RecordChange{Op: storage.DropRecord, Kind: storage.SessionRecord, Key: "a", Value: []byte("v")}),
	} {
		t.Run(name, func(*testing.T) { d.mustFail(c, covey.Invalid) })
	}
	d.mustFail(change(1, put("a", strings.Repeat("v", storage.MaxRecordValue+1))), covey.TooBig)

	for i := 0; i < storage.MaxRecords; i += 100 {
		c := change(4)
		for n := range 100 {
			c.Changes = append(c.Changes, put(fmt.Sprint(i+n), ""))
		}
		d.must(c)
	}
	d.mustFail(change(4, put("one more", "")), covey.Limit)
	d.must(change(4, put("7", "changed")))
	testLimitPerKind(d, 4)
	d.must(storage.DropAccount{Account: 4})
}

// testLimitPerKind must be given an account that has the maximum number of sessions. Commands
// without LimitPerKind must still be rejected, because older replicas reject them.
func testLimitPerKind(d *driver, a covey.AccountID) {
	d.t.Helper()
	c := storage.ChangeRecords{Account: a, Time: d.now, Changes: []storage.RecordChange{{Kind: storage.PersonRecord, Key: "a"}}}
	d.mustFail(c, covey.Limit)
	c.LimitPerKind = true
	d.must(c)
	c.Changes = []storage.RecordChange{{Kind: storage.PersonRecord, Key: "b"}, {Kind: storage.SessionRecord, Key: "one more"}}
	d.mustFail(c, covey.Limit)

	for _, perKind := range []bool{false, true} {
		m := d.delivery(a, "INBOX", fmt.Sprint(perKind))
		m.Filed, m.LimitPerKind = []storage.Filed{{Note: &storage.RecordChange{Kind: storage.ReplyRecord, Key: "stranger"}}}, perKind
		d.must(m)
		if _, err := d.state.Record(a, storage.ReplyRecord, "stranger"); (err == nil) != perKind {
			d.t.Errorf("record of a vacation reply, with LimitPerKind %v: error %v", perKind, err)
		}
	}
}

// drawRecords returns random changes to a small set of records.
func (w *model) drawRecords(rt *rapid.T) storage.Command {
	return storage.ChangeRecords{Account: w.account(rt), Time: w.now, Changes: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) storage.RecordChange {
		c := storage.RecordChange{
			Op: storage.RecordOp(rapid.IntRange(0, 2).Draw(t, "op")), Kind: storage.SessionRecord,
			Conditional: rapid.IntRange(0, 3).Draw(t, "conditional") == 0,
		}
		if c.Op != storage.DropRecords {
			c.Key = rapid.SampledFrom([]string{"a", "b", "c", "ü"}).Draw(t, "key")
		}
		if c.Op == storage.PutRecord {
			c.Value = []byte(rapid.SampledFrom([]string{"", "v", "w"}).Draw(t, "value"))
			c.Expires = rapid.SampledFrom([]time.Time{{}, w.now.Add(time.Minute), w.now.Add(-time.Minute)}).Draw(t, "expires")
		}
		return c
	}), 1, 3).Draw(rt, "changes")}
}
