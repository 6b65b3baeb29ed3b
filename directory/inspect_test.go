package directory

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestInspect(t *testing.T) {
	t.Parallel()
	inspecttest.Run(t, openInspected)
}

func TestDamagedPages(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	inspecttest.RunDamage(t, openInspected)
}

func openInspected(t *testing.T, fsys durable.FS, path string) inspecttest.Machine {
	s := openAt(t, Config{Path: path, FS: fsys})
	var reported atomic.Bool
	Inspector{s}.OnDamage(func(error) { reported.Store(true) })
	marker := Encode(EndConsoleSession{SessionKey{7}})
	cmds := history(200)
	return inspecttest.Machine{
		Database: Inspector{s}, Marker: marker, Snapshot: s.Snapshot, Vacuum: s.Vacuum, Close: s.Close,
		Restore: s.Restore, Reported: reported.Load,
		Mark: func() { s.Apply([]seglog.Command{{Index: s.Applied() + 1, Data: marker}}) },
		Change: func() {
			s.Apply(cmds[:100])
			cmds = cmds[100:]
		},
	}
}

func TestCheckFindsStaleAddresses(t *testing.T) {
	t.Parallel()
	checkFinds(t, history(6), "UPDATE account SET quota = 77", "of domain 1 differs between memory and disk")
	checkFinds(t, history(6), "DELETE FROM account", "addresses on disk, but")
}

func TestDigestCoversSchema(t *testing.T) {
	t.Parallel()
	const (
		separate  = "compared separately, so that a marker does not change the digest"
		installed = "records how this replica was built"
	)
	inspecttest.Covers(t, contentsDefinition(), inspecttest.Schema{
		SQL: schema + strings.Join(migrations[:], ""),
		Excluded: map[string]string{
			"meta.id":      "constant",
			"meta.applied": separate, "meta.hash": separate,
			"installed.one": installed, "installed.meta": installed,
		},
	})
}

// Nodes of different releases compare their digests, so the value may change only together with the
// version.
func TestDigestIsStable(t *testing.T) {
	t.Parallel()
	const want = "d8ef4707d03c86dade80d0c8c869f816"
	s := openState(t, filepath.Join(t.TempDir(), "directory.db"))
	s.Apply(history(11))
	if err := s.db.exec("PRAGMA user_version = 77"); err != nil {
		t.Fatal(err)
	}
	if d := inspecttest.Digest(t, Inspector{s}); d.Version != 1 || d.Sum() != want {
		t.Errorf("got digest %s of version %d, want %s of version 1", d.Sum(), d.Version, want)
	}
}
