package storage_test

import (
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/storage/storagetest"
)

// A guarded state packs its messages before each command, and then corrupts all packs. It repairs them
// before the command only if CheckPacksFor rejects it.
type guarded struct {
	storage.State
	t        testing.TB
	rejected *int
}

func (s guarded) Apply(cmds []seglog.Command) (results []any) {
	for _, c := range cmds {
		cmd, err := storage.Decode(c.Data)
		if err != nil || c.Index > 300 { // the long scenarios only repeat their commands
			results = append(results, s.State.Apply([]seglog.Command{c})...)
			continue
		}
		results = append(results, s.applyChecked(c, cmd)...)
	}
	return results
}

func (s guarded) applyChecked(c seglog.Command, cmd storage.Command) []any {
	if err := convertAndPack(s.State); err != nil {
		s.t.Fatal(err)
	}
	repair := storage.CorruptPacks(s.State)
	defer repair()
	if storage.CheckPacksFor(s.State, cmd) != nil {
		*s.rejected++
		repair()
	}
	defer func() {
		if failure := recover(); failure != nil {
			s.t.Fatalf("%T passed the check, and then stopped the shard: %v", cmd, failure)
		}
	}()
	return s.State.Apply([]seglog.Command{c})
}

func TestCheckedCommandsNeedNoCorruptPack(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	rejected := 0
	t.Cleanup(func() {
		if rejected == 0 {
			t.Error("no command was rejected")
		}
	})
	storagetest.Run(t, func(t testing.TB, cfg storage.Config) storage.State {
		return guarded{openSQLite(t, cfg), t, &rejected}
	})
}
