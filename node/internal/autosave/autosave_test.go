package autosave

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

func TestDropsOnlyTheDeletedText(t *testing.T) {
	typed := time.Unix(1000, 0)
	var records []storage.Record
	for _, key := range []string{"0a1b.00", "0a1b.01", "0a1b.gone", "2c3d.00"} {
		records = append(records, storage.Record{Kind: storage.LetterRecord, Key: key, Time: typed})
	}
	for deleted, want := range map[time.Time][]string{typed: {"0a1b.00", "0a1b.01"}, typed.Add(-time.Second): nil} {
		var got []string
		for _, c := range dropCommand(storage.Retained{Deleted: deleted}, "<0a1b.covey@example.org>", records).Changes {
			got = append(got, c.Key)
		}
		if !slices.Equal(got, want) {
			t.Errorf("deleted %v after typing: dropped %q, want %q", deleted.Sub(typed), got, want)
		}
	}
}
