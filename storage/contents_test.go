package storage_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/storage/storagetest"
)

// TestDigestIgnoresLocalState gives each state of the suite a replica that has other locations and
// tiny caches, and that commits and restarts at other times.
func TestDigestIgnoresLocalState(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	storagetest.Run(t, func(t testing.TB, cfg storage.Config) storage.State {
		other := storage.Config{Shard: cfg.Shard, Path: filepath.Join(t.TempDir(), "twin"), CacheBytes: 1, Mailboxes: 2}
		return &twinned{State: openSQLite(t, cfg), t: t, cfg: other, twin: openSQLite(t, other)}
	})
}

type twinned struct {
	storage.State
	t    testing.TB
	cfg  storage.Config
	twin storage.State
}

func (s *twinned) Apply(cmds []seglog.Command) []any {
	for _, c := range cmds {
		c.Place.Segment += 1000
		c.Place.Offset += 7
		s.twin.Apply([]seglog.Command{c})
		if powerOfTwo := c.Index&(c.Index-1) == 0; powerOfTwo {
			if err := s.twin.Close(); err != nil {
				s.t.Fatal(err)
			}
			s.twin = openSQLite(s.t, s.cfg)
		}
	}
	return s.State.Apply(cmds)
}

func (s *twinned) digest(st storage.State) inspect.Digest {
	db, err := storage.Inspect(st)
	if err != nil {
		s.t.Fatal(err)
	}
	return inspecttest.Digest(s.t, db)
}

func (s *twinned) Close() error {
	if diff := cmp.Diff(s.digest(s.State), s.digest(s.twin)); diff != "" {
		s.t.Errorf("digests differ (-state +twin):\n%s", diff)
	}
	return errors.Join(s.State.Close(), s.twin.Close())
}
