package collection

import (
	"context"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A faultyListing leaves out one object, and calls a function after each listing.
type faultyListing struct {
	Backend
	omit  string
	after func()
}

func (b faultyListing) Messages(ctx context.Context, id covey.MailboxID, uids storage.UIDRange, fn func(*storage.Message) error) error {
	defer b.after()
	return b.Backend.Messages(ctx, id, uids, func(m *storage.Message) error {
		_, e, err := decodeEntry(m)
		if err != nil || e.Name == b.omit {
			return err
		}
		return fn(m)
	})
}

func TestCompareChecksTheListing(t *testing.T) {
	t.Parallel()
	from, to := newHarness(t, 0), newHarness(t, 0)
	ctx := t.Context()
	for _, name := range []string{"a", "b", "deleted"} {
		from.want(from.put(homeKey, name, "first"), nil)
		from.want(from.put(homeKey, name, "second"), nil)
	}
	from.want(from.Delete(ctx, homeKey, "deleted", nil), nil)
	from.want(from.SetProperties(ctx, homeKey, func(p *Properties) error {
		p.Title = "Home"
		return nil
	}), nil)

	short := Open(faultyListing{from.backend, "b", func() {}})
	_, err := to.Merge(ctx, short, MergeOptions{})
	to.want(err, nil)
	_, err = to.Compare(ctx, short, MergeOptions{})
	to.want(err, covey.Corrupt)

	change := sync.OnceFunc(func() { from.want(from.put(homeKey, "late", "first"), nil) })
	_, err = to.Compare(ctx, Open(faultyListing{from.backend, "nothing", change}), MergeOptions{})
	to.want(err, covey.Unavailable)

	report, err := to.Compare(ctx, from.Store, MergeOptions{})
	to.want(err, nil)
	if stored := to.open(homeKey).Len(); report.Added != 2 || stored != 1 {
		t.Errorf("%d objects are missing and %d stored, want 2 and 1", report.Added, stored)
	}
}
