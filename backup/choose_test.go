package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

func TestChooseRun(t *testing.T) {
	f := newFixture(t, 1, 1)
	production, restored := covey.ClusterID{1}, covey.ClusterID{2}
	run := func(id covey.ClusterID, parents ...directory.Ancestor) Info {
		f.id, f.parents = id, parents
		return f.run().Info
	}
	expect := func(c Choice, want Info) {
		t.Helper()
		if r, err := f.repo.ChooseRun(f.ctx, c); err != nil || r.Info().ID != want.ID {
			t.Errorf("%+v: did not get run %s; error %v", c, want.ID, err)
		}
	}
	first := run(production)
	parent := directory.Ancestor{Cluster: production.String(), Left: f.advance(time.Hour), Recovered: new(false)}
	second := run(restored, parent)
	expect(Choice{}, second) // as after a disaster
	expect(Choice{Prefer: []string{production.String()}}, first)
	expect(Choice{Prefer: []string{restored.String(), production.String()}, At: first.Started}, first)

	third := run(production)
	expect(Choice{}, third)
	fourth := run(restored, parent)
	for _, c := range []Choice{{}, {At: second.Started}, {Prefer: []string{covey.ClusterID{3}.String()}}} {
		if _, err := f.repo.ChooseRun(f.ctx, c); !errors.Is(err, covey.Conflict) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	expect(Choice{Cluster: "01", Prefer: []string{restored.String()}}, third)
	expect(Choice{Cluster: "02"}, fourth)
}
