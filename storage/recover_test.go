package storage

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

type fullAtCheckpoint struct{ *database }

func (f fullAtCheckpoint) checkpoint() { f.fail(covey.DiskFull) }

// The command that ends a burst is committed, so it is not replayed if the checkpoint then fails.
func TestRecoverReportsCommittedCommand(t *testing.T) {
	t.Parallel()
	changed := map[covey.AccountID]bool{}
	s := open(t, Config{
		Path:    filepath.Join(t.TempDir(), "shard"),
		Clock:   func() time.Time { return noon },
		Changed: func(a covey.AccountID, _ covey.MailboxID) { changed[a] = true },
	})
	s.m.t = fullAtCheckpoint{s.m.t.(*database)}
	s.entries = burstCommands - 2
	func() {
		defer func() {
			if recover() == nil {
				t.Error("the checkpoint did not fail")
			}
		}()
		s.Apply([]seglog.Command{deliver(1, 1), deliver(2, 2)})
	}()
	err := s.Recover(func(uint64, func([]seglog.Command) []any) error { return nil })
	if err != nil || s.Applied() != 2 || !changed[1] || !changed[2] {
		t.Errorf("index %d, notified %v, error %v; want index 2 and both accounts", s.Applied(), changed, err)
	}
}
