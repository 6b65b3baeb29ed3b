package backup

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// stores reports whether any pack has a blob with the given text.
func (f *fixture) stores(text string) (found bool) {
	for name := range f.store.objects {
		if id, ok := packOf(name); ok {
			_, _, _ = f.repo.readPack(f.ctx, id, name, func(_ []byte, b *block) { found = found || bytes.Contains(b.data, []byte(text)) })
		}
	}
	return found
}

func TestPruneRemovesDeletedMail(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1, 1)
	f.apply(1, f.delivery([]byte("compromising"), 1))
	f.deliver(1, 20, 1000)
	f.run()
	expunge := func(first, last covey.UID) {
		f.apply(1, storage.Expunge{Account: 1, Mailbox: f.mailbox(1, storage.Inbox), UIDs: []storage.UIDRange{{First: first, Last: last}}, Retain: storage.Retention{Time: noon}})
	}
	expunge(1, 1)
	f.run()
	must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}))
	if !f.stores("compromising") {
		t.Error("a pack was rewritten for a few bytes")
	}
	must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, Thorough: true}))
	if f.stores("compromising") {
		t.Error("the deleted message is still stored")
	}

	expunge(3, 12)
	id := f.run().ID
	reader := must(f.repo.OpenRunID(f.ctx, id))
	for _, name := range f.store.names("packs/") {
		must(reader.packs.index(f.ctx, name))
	}
	reader.packs.windows = nil
	before := maps.Clone(f.store.objects)
	dry := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, DryRun: true}))
	if !maps.EqualFunc(before, f.store.objects, bytes.Equal) {
		t.Error("the dry run changed the repository")
	}
	got := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}))
	if len(got.Removed) != 1 || got.Kept != 1 || got.Rewritten != dry.Rewritten || got.Freed < 10_000 || f.store.size("packs/") > 12_000 {
		t.Errorf("got %+v, dry run %+v, %d bytes", got, dry, f.store.size("packs/"))
	}
	if !maps.Equal(f.live(), readRun(f.ctx, reader, 1)) {
		t.Error("a reader that was open during the prune failed")
	}
	f.expectIntact()
}

func TestPruneRemovesLeftoversOnly(t *testing.T) {
	f, id := filledFixture(t)
	f.store.objects["packs/README"] = nil
	want := append(f.store.names(""), usageName)
	f.deliver(1, 20, 3000)
	f.store.failAfter(2)
	if _, err := f.tryRun(); !errors.Is(err, errInjected) {
		t.Fatal(err)
	}
	f.store.fail, f.store.objects[runsPrefix+id+".123"+tempSuffix] = nil, nil
	got := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}))
	if slices.Sort(want); got.Deleted != 3 || !slices.Equal(f.store.names(""), want) {
		t.Errorf("got %+v and %v, want %v", got, f.store.names(""), want)
	}
}

func TestPruneKeepsOtherClusters(t *testing.T) {
	t.Parallel()
	f, first := filledFixture(t)
	want := f.live()
	f.run()
	f.id = covey.ClusterID{2}
	f.rollBack(0)
	for range 2 {
		f.deliver(1, 3, 1500)
		f.run()
	}
	if got := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, Thorough: true})); len(got.Removed) != 1 || got.Kept != 3 || got.Foreign != 2 {
		t.Errorf("got %+v", got)
	}
	f.expect(first, want)
}

func TestPruneStopsAtUnreadableLists(t *testing.T) {
	f, _ := filledFixture(t)
	for _, name := range f.store.names("lists/") {
		delete(f.store.objects, name)
	}
	size := f.store.size("packs/")
	if _, err := f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}); !errors.Is(err, covey.Corrupt) || f.store.size("packs/") != size {
		t.Errorf("got %v", err)
	}
	if must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, Force: true})); f.store.size("packs/") != 0 {
		t.Error("packs remain")
	}
}

func TestPruneAfterWrongClock(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.advance(1000 * day)
	f.run()
	f.advance(-1000 * day)
	if got := f.run(); len(got.Warnings) != 1 {
		t.Errorf("got warnings %q", got.Warnings)
	}
	if got := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id})); len(got.Removed) > 0 {
		t.Errorf("the latest run was removed: %+v", got)
	}
}

// A fullStore accepts only empty objects.
type fullStore struct{ Store }

func (s fullStore) Put(ctx context.Context, name string, data []byte) error {
	if len(data) > 0 {
		return covey.Errorf(covey.DiskFull, "no space left on device")
	}
	return s.Store.Put(ctx, name, data)
}

func TestPruneOnFullDisk(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.deliver(1, 3, 100)
	f.run()
	f.apply(1, storage.DropAccount{Account: 1})
	f.run()
	f.repo.store = fullStore{f.store}
	// Rewriting the remaining lists needs the space that a real disk would have by then.
	if _, err := f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}); err != nil && !errors.Is(err, covey.DiskFull) || f.store.size("packs/") > 0 {
		t.Errorf("got %v, and %d bytes remain", err, f.store.size("packs/"))
	}
}

func TestRetention(t *testing.T) {
	r := must(ParseRetention("12h, daily=3d,weekly=3w"))
	now := noon.Add(2 * day)
	var got []string
	for started := now.Add(-40 * day); started.Before(now); started = started.Add(6 * time.Hour) {
		if r.keeps(started, started.Add(6*time.Hour), now) {
			got = append(got, started.Format("Mon 2 15"))
		}
	}
	if want := []string{"Sun 15 18", "Sun 22 18", "Sun 1 18", "Mon 2 18", "Tue 3 18", "Wed 4 06"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, text := range []string{"", "7", "-1h", "1.5d", "9999999d", "hourly=1d", "1d,2d", "daily="} {
		if _, err := ParseRetention(text); !errors.Is(err, covey.Invalid) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func FuzzParseRetention(f *testing.F) {
	f.Add("90m,daily=30d,weekly=2y")
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := ParseRetention(text); err == nil && must(ParseRetention(r.String())) != r {
			t.Errorf("%q became %q", text, r)
		}
	})
}
