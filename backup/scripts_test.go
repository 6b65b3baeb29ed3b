package backup

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
)

func TestScriptReplacedDuringARun(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1, 1)
	replace := func(version byte) error {
		return f.direct.ChangeScripts(f.ctx, f.account(1), func(c sievestore.Catalog) ([]storage.RecordChange, error) {
			return c.PutActive("a", bytes.Repeat([]byte{version}, storage.MaxRecordValue+1))
		})
	}
	// With these, a page ends between the script's first part and its second.
	for i := range 124 {
		f.apply(1, storage.ChangeRecords{Account: 1, Time: noon, Changes: []storage.RecordChange{{Kind: storage.PersonRecord, Key: fmt.Sprint(i)}}})
	}
	for at, calls := 1, 1; at <= calls; at++ {
		if err := replace(0); err != nil {
			t.Fatal(err)
		}
		calls = 0
		f.beforeCall = func() error {
			if calls++; calls != at {
				return nil
			}
			return replace(1)
		}
		r := must(f.repo.OpenRunID(f.ctx, must(f.tryRun()).ID))
		var scripts sievestore.Snapshot
		if err := r.Records(f.ctx, must(r.Account(f.ctx, f.account(1))), scripts.Add); err != nil {
			t.Fatal(err)
		}
		if _, err := scripts.Source(must(scripts.Catalog()).Scripts[0]); err != nil {
			t.Errorf("replaced before request %d: %v", at, err)
		}
	}
}
