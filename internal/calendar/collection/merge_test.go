package collection_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
)

// A mergePair is two accounts in different shards that keep what is deleted.
type mergePair struct {
	*testing.T
	cluster  *mailboxtest.Cluster
	from, to objecttest.Account
}

func newMergePair(t *testing.T) mergePair {
	pagesize.Set(t, 2)
	p := mergePair{T: t, cluster: mailboxtest.New(t, 2)}
	p.cluster.Keep.Store(int64(time.Hour))
	p.from = objecttest.Open(t, p.backend(1, 0))
	p.to = objecttest.Open(t, p.backend(2, 0))
	return p
}

func (p mergePair) backend(id covey.AccountID, quota int64) mailbox.Objects {
	return mailbox.Objects{Account: p.cluster.Service.Account(id, covey.ShardID(id), quota)}
}

// merge also checks that a dry run predicts the result, and that a repetition changes nothing.
func (p mergePair) merge(o collection.MergeOptions, want collection.MergeReport) {
	p.Helper()
	for _, o.DryRun = range []bool{true, false} {
		got, err := p.to.Merge(p.Context(), p.from.Store, o)
		got.Bytes = 0
		if err != nil || got != want {
			p.Fatalf("dry run %v: got %+v, %v; want %+v", o.DryRun, got, err, want)
		}
	}
	if got, err := p.to.Merge(p.Context(), p.from.Store, o); err != nil || got.Added+got.Replaced+got.Collections > 0 {
		p.Fatalf("repetition: %+v, %v", got, err)
	}
}

func TestMergeComparesByUID(t *testing.T) {
	p := newMergePair(t)
	p.from.Set("work/same=1", "work/edited=1", "work/moved=1", "work/twice=1", "home/twice=1", "contacts/moved=1", "work/gone=1")
	p.from.Remove("work/gone")
	p.to.Set("work/same=1", "work/edited=2", "other/moved=2", "work/twice=1", "work/gone=2")
	p.to = objecttest.Open(t, p.backend(2, 1)) // over its quota
	p.merge(collection.MergeOptions{}, collection.MergeReport{Added: 2, Present: 2, Different: 2, Collections: 1})
	rest := []string{"work/same=1", "work/twice=1", "home/twice=1", "contacts/moved=1", "work/gone=2"}
	p.to.Expect(append(rest, "work/edited=2", "other/moved=2")...)

	p.merge(collection.MergeOptions{Replace: func(_, _ *collection.Entry) bool { return true }}, collection.MergeReport{Present: 4, Replaced: 2})
	p.to.Expect(append(rest, "work/edited=1", "other/moved=1")...)
}

func TestMergeOverDeletions(t *testing.T) {
	p := newMergePair(t)
	all := []string{"work/a=1", "work/b=1", "default/c=1", "default/newer=1"}
	p.from.Set(all...)
	p.to.Set(append(all, "default/newer=2")...)
	p.to.Remove("work", "default/c", "default/newer")
	p.merge(collection.MergeOptions{KeepDeletions: true}, collection.MergeReport{Removed: 4})
	p.to.Expect()

	p.merge(collection.MergeOptions{}, collection.MergeReport{Added: 4, Collections: 1})
	p.to.Expect(all...)
	var kept []string
	err := p.to.EachDeleted(t.Context(), 0, func(d collection.Deleted) error {
		kept = append(kept, d.Name)
		return nil
	})
	if err != nil || !slices.Equal(kept, []string{"newer"}) {
		t.Errorf("recoverable: %q, %v; want only the version that was not put back", kept, err)
	}
}

func TestMergeKeepsExistingProperties(t *testing.T) {
	p := newMergePair(t)
	p.from.Set("default/a=1", "work/b=1")
	p.to.Set("work/c=1")
	for _, name := range []string{"default", "work"} {
		err := p.from.SetProperties(t.Context(), objecttest.Key(name), func(p *collection.Properties) error {
			p.Title = "renamed"
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	p.merge(collection.MergeOptions{}, collection.MergeReport{Added: 2})
	p.to.Expect("renamed/a=1", "work/b=1", "work/c=1")
}

// firstBodyFails is a backend whose next read of a body returns an error.
type firstBodyFails struct {
	collection.Backend
	err error
}

func (b *firstBodyFails) Body(ctx context.Context, id covey.BodyID) ([]byte, error) {
	if err := b.err; err != nil {
		b.err = nil
		return nil, err
	}
	return b.Backend.Body(ctx, id)
}

func TestMergeContinuesOnlyPastDamage(t *testing.T) {
	p := newMergePair(t)
	p.from.Set("default/a=1", "default/b=1")
	source := &firstBodyFails{p.backend(1, 0), covey.Errorf(covey.Unavailable, "no leader")}
	if _, err := p.to.Merge(t.Context(), collection.Open(source), collection.MergeOptions{}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("got %v, want the source's error", err)
	}
	source.err = covey.Errorf(covey.Corrupt, "wrong checksum")
	r, err := p.to.Merge(t.Context(), collection.Open(source), collection.MergeOptions{})
	if err != nil || r.Failed != 1 || !errors.Is(r.Err, covey.Corrupt) {
		t.Errorf("got %+v, %v; want one failure", r, err)
	}
	p.to.Expect("default/b=1")
}
