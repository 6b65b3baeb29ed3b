package walk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

type records struct {
	storage.Reader
	list []storage.Owed
}

func (r records) Owed(account covey.AccountID, key string, limit int) ([]storage.Owed, error) {
	i := slices.IndexFunc(r.list, func(o storage.Owed) bool { return o.Account > account || o.Account == account && o.Key > key })
	if i < 0 {
		return nil, nil
	}
	return r.list[i:min(i+limit, len(r.list))], nil
}

// owing gives accounts 1, 2, ... the numbers of records. The first of each belongs to another worker.
func owing(counts ...int) Owed {
	var r records
	for a, n := range counts {
		for i := range n {
			r.list = append(r.list, storage.Owed{Account: covey.AccountID(a + 1), Record: storage.Record{Key: fmt.Sprintf("%04d", i), Version: 7}})
		}
	}
	return Owed{
		Local: func(covey.ShardID) (storage.Reader, error) { return r, nil },
		Match: func(key string) bool { return key != "0000" },
	}
}

func TestPagesEndBetweenAccounts(t *testing.T) {
	t.Parallel()
	o := owing(maxScanned-1, 2, 2, 1, 2)
	expect := func(from covey.AccountID, want Page) {
		t.Helper()
		got, err := o.Find(1, from)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("error %v (-want +got):\n%s", err, diff)
		}
	}
	expect(0, Page{Accounts: map[covey.AccountID]uint64{1: 0, 2: 0}, Next: 3})
	o.Versioned = true
	expect(3, Page{Accounts: map[covey.AccountID]uint64{3: 7, 5: 7}})
}

func TestEach(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cost time.Duration
		err  error
		want int
	}{
		"all":                      {want: 2 * accountBatch},
		"stops at an error":        {err: errBroken, want: 1},
		"stops before the timeout": {cost: testTimeout / 5, want: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			n := 0
			err := owing(3, 2*accountBatch+1, 3).Each(ctx, Key{1, 2}, func(_ storage.Reader, o storage.Owed) error {
				n++
				if o.Account != 2 || o.Key != fmt.Sprintf("%04d", n) {
					t.Errorf("%s: record %d is %+v", name, n, o)
				}
				<-time.After(c.cost)
				return c.err
			})
			if n != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s: %d records and error %v, want %d and %v", name, n, err, c.want, c.err)
			}
		})
	}
}
