package storagetest

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func testSnoozes(t *testing.T, open Opener) {
	d := newDriver(t, open)
	put := func(a covey.AccountID, changes ...storage.RecordChange) {
		d.must(storage.ChangeRecords{Account: a, Time: d.now, Changes: changes})
	}
	due := func(after time.Duration, want ...covey.AccountID) {
		t.Helper()
		got, err := d.state.SnoozesDue(d.now.Add(after))
		if err != nil {
			t.Fatal(err)
		}
		d.equal("due after "+after.String(), append([]covey.AccountID(nil), got...), want)
	}
	put(3, storage.RecordChange{Kind: storage.SessionRecord, Key: "s", Expires: d.now.Add(time.Minute)})
	put(1, storage.RecordChange{Kind: storage.SnoozeRecord, Key: storage.SnoozeFolderKey, Value: []byte("Later/Snoozed")})
	due(time.Hour)
	put(2, storage.NewSnooze("m", d.now.Add(time.Minute)), storage.NewSnooze("n", d.now.Add(time.Minute)))
	put(1, storage.NewSnooze("m", d.now.Add(time.Hour)))
	due(time.Minute - time.Second)
	due(time.Minute, 2)
	d.now = d.now.AddDate(5, 0, 0) // an overdue record does not expire
	put(3, storage.RecordChange{Kind: storage.SessionRecord, Key: "s"})
	due(0, 1, 2)
	d.must(storage.DropAccount{Account: 2})
	due(0, 1)

	for _, name := range []string{"Later/Snoozed", "Late"} {
		d.must(storage.CreateMailbox{Account: 1, Name: name, Time: d.now})
	}
	for _, step := range [][3]string{{"Late", "Early", "Later/Snoozed"}, {"Later", "Soon", "Soon/Snoozed"}, {"Soon/Snoozed", "Asleep", "Asleep"}} {
		d.must(storage.RenameMailbox{Account: 1, From: step[0], To: step[1], Time: d.now})
		if r, err := d.state.Record(1, storage.SnoozeRecord, storage.SnoozeFolderKey); err != nil || string(r.Value) != step[2] {
			t.Errorf("after renaming %s to %s, the folder is %q, want %q; error %v", step[0], step[1], r.Value, step[2], err)
		}
	}
}
