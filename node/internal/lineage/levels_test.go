package lineage

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/feature"
)

const finalized = feature.LevelFinalize

// install restarts n with a version that supports a level.
func (n *testNode) install(level uint32) {
	n.level = level
	n.restart()
}

func TestNodeThatMissedFinalizationIsKeptOut(t *testing.T) {
	eitherCalls(t, "downgraded", func(t *testing.T, meet func(a, b *testNode) error) {
		withNodes(t, ids{1, 2, 3}, func(t *testing.T, a, b, _ *testNode) {
			a.install(finalized + 1)
			a.dir.level = finalized + 1
			b.install(finalized)
			wantError(t, meet(a, b), feature.ErrTooNew)
			wantError(t, b.stopErr, feature.ErrTooNew)
			wantError(t, a.stopErr, nil)
			wantError(t, a.CheckVersion(2), feature.ErrTooNew)
			problem, fix := a.Explain(a.conflict(2), "b")
			if strings.Contains(problem, "rolled back") || fix != "install version v34 on it" {
				t.Errorf("got %q with advice %q, want only advice to install v34", problem, fix)
			}

			b.install(finalized + 1)
			must(t, meet(a, b))
			must(t, a.CheckVersion(2))
			equal(t, "conflicts", len(a.Conflicts()), 0)
		})
	})
}

func TestVersionWithoutLevelsLosesLinksAtFinalization(t *testing.T) {
	withNodes(t, ids{1, 2, 3}, func(t *testing.T, a, b, _ *testNode) {
		a.install(finalized)
		a.dir.level = finalized - 1
		must(t, a.meet(b))
		must(t, a.CheckVersion(2))
		a.dir.level = finalized
		wantError(t, a.CheckVersion(2), feature.ErrTooNew)
	})
}

func TestRollbackIsFoundDespiteOlderVersion(t *testing.T) {
	withNodes(t, ids{1}, func(t *testing.T, main, standby, _ *testNode) {
		standby.install(finalized)
		main.rollBack(standby)
		standby.dir.level = finalized
		wantError(t, main.meet(standby), ErrConflict)
		equal(t, "conflict", standby.conflict(1).Kind, Older)
	})
}

func TestRemovedNodeStopsNobodyWithItsLevel(t *testing.T) {
	withNodes(t, ids{1, 2, 3}, func(t *testing.T, a, b, _ *testNode) {
		a.install(finalized)
		a.dir.remove(2)
		b.install(finalized + 1)
		b.dir.level = finalized + 1
		must(t, a.meet(b))
		wantError(t, a.stopErr, nil)
	})
}
