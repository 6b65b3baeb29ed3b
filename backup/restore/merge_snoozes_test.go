package restore

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

func TestMergeSnoozes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	a, other := c.addAccount("a"), c.addAccount("other")
	c.put(a, "Snoozed", text("one"))
	due := time.Date(2030, 1, 2, 8, 0, 0, 0, time.UTC)
	c.putRecords(a, storage.NewSnooze("message changed", due), storage.NewSnooze("message lost", due))
	src := c.backup()
	c.apply(a.Shard, storage.DeleteMailbox{Account: a.ID, Name: "Snoozed"})
	c.putRecords(a, storage.NewSnooze("message changed", due.Add(time.Hour)), storage.RecordChange{Op: storage.DropRecord, Kind: storage.SnoozeRecord, Key: "message lost"})

	if report := c.merge(src, a, Filter{Folder: "Snoozed"}); !report.Complete() || report.Restored != 1 {
		t.Errorf("%+v", report)
	}
	if r := c.records(a); len(r) != 2 || !r[0].SnoozedUntil().Equal(due.Add(time.Hour)) || !r[1].SnoozedUntil().Equal(due) {
		t.Errorf("records: %+v", r)
	}
	must(must(Select(t.Context(), src, a, Filter{})).Merge(t.Context(), MergeOptions{Mail: c.mail, To: other}))
	equal(t, "records of another account", len(c.records(other)), 0)
}
