package storage_test

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/storage/storagetest"
)

// An aging state converts and packs at random points between commands.
type aging struct {
	storage.State
	t      testing.TB
	packer *storage.Packer
	packed *int
}

func (s *aging) Apply(cmds []seglog.Command) (results []any) {
	for _, c := range cmds {
		results = append(results, s.State.Apply([]seglog.Command{c})...)
		// The choices depend only on the commands, so that a failure can be reproduced.
		random := rand.New(rand.NewPCG(c.Index, xxhash.Sum64(c.Data)))
		if random.IntN(3+int(c.Index/50)) == 0 {
			s.age(random)
		}
	}
	return results
}

func (s *aging) age(random *rand.Rand) {
	percent, err := storage.ConversionProgress(s.State)
	if percent < 100 && random.IntN(2) == 0 {
		_, err = storage.Convert(s.State)
	}
	for steps := random.IntN(30); percent == 100 && steps > 0 && err == nil; steps-- {
		if s.packer == nil {
			s.packer = storage.NewPacker(s.State, storage.PackOptions{MinMessages: 1})
		}
		var done bool
		done, err = s.packer.Step()
		if done {
			_, n := s.packer.Progress()
			*s.packed += n
			s.packer = nil
			break
		}
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func agingOpener(t *testing.T) storagetest.Opener {
	packed := 0
	t.Cleanup(func() {
		if packed == 0 {
			t.Error("nothing was packed")
		}
	})
	return func(t testing.TB, cfg storage.Config) storage.State {
		return &aging{State: openSQLite(t, cfg), t: t, packed: &packed}
	}
}

func TestSQLiteAging(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	storagetest.Run(t, agingOpener(t))
}

// With tiny batches, commands and crashes also fall into the middle of a conversion.
func TestSQLiteAgingInSmallSteps(t *testing.T) {
	servertest.TakesLong(t)
	pagesize.Set(t, 2)
	storagetest.RunReopen(t, agingOpener(t))
}

func digestOf(t testing.TB, st storage.State) inspect.Digest {
	t.Helper()
	db, err := storage.Inspect(st)
	if err != nil {
		t.Fatal(err)
	}
	return inspecttest.Digest(t, db)
}

// A shadowed state has a replica that keeps the released layout.
type shadowed struct {
	*aging
	shadow storage.State
}

func (s shadowed) Apply(cmds []seglog.Command) []any {
	s.shadow.Apply(cmds)
	return s.aging.Apply(cmds)
}

func (s shadowed) Close() error {
	if diff := cmp.Diff(digestOf(s.t, s.shadow), digestOf(s.t, s.State)); diff != "" {
		s.t.Errorf("digests differ (-unconverted +packed):\n%s", diff)
	}
	return errors.Join(s.State.Close(), s.shadow.Close())
}

func TestDigestIgnoresLayout(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	open := agingOpener(t)
	storagetest.Run(t, func(t testing.TB, cfg storage.Config) storage.State {
		other := storage.Config{Shard: cfg.Shard, Path: filepath.Join(t.TempDir(), "shadow")}
		return shadowed{open(t, cfg).(*aging), openSQLite(t, other)}
	})
}
