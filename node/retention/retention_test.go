package retention

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

const messageSize = 10_000

// A fixture is a Purger for two shards, in which account N is in shard N. It is its own Directory.
type fixture struct {
	*testing.T
	mail    *mailboxtest.Cluster
	purger  *Purger
	quota   int64
	removed []directory.Retained
	low     []covey.ShardID
	syncErr error
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, mail: mailboxtest.New(t, 2)}
	f.mail.Keep.Store(int64(24 * time.Hour))
	f.purger = New(Config{
		Shards: f.mail, Directory: f, SyncDirectory: func(context.Context) error { return f.syncErr },
		Led: func() []covey.ShardID { return []covey.ShardID{1, 2} }, Low: func(id covey.ShardID) bool { return slices.Contains(f.low, id) },
		Step: messageSize, StepInterval: time.Minute, Now: f.mail.Now, Logger: slog.New(slog.DiscardHandler),
	})
	return f
}

func (f *fixture) Settings() directory.Settings {
	return directory.Settings{KeepDeleted: time.Duration(f.mail.Keep.Load())}
}

func (f *fixture) ByID(context.Context, covey.AccountID) (directory.Account, error) {
	return directory.Account{Quota: f.quota}, nil
}

func (f *fixture) RetainedAccounts(after directory.Retained, _ int) ([]directory.Retained, error) {
	if after.ID != 0 {
		return nil, nil
	}
	return f.removed, nil
}

func (f *fixture) PurgeAccount(context.Context, directory.Retained) (directory.Drop, error) {
	f.removed = nil
	return directory.Drop{}, nil
}

// delete stores and deletes a message in each of the given shards, an hour apart.
func (f *fixture) delete(shards ...covey.ShardID) {
	f.Helper()
	for _, id := range shards {
		a := f.mail.Service.Account(covey.AccountID(id), id, 0)
		p, err := a.Append(f.Context(), storage.Inbox, mailbox.AppendMessage{}, strings.NewReader("\r\n"+strings.Repeat("x", messageSize-2)))
		if err == nil {
			_, err = f.mail.Propose(f.Context(), id, storage.Expunge{
				Account: a.ID(), Mailbox: p.Mailbox, UIDs: []storage.UIDRange{{First: p.UID, Last: p.UID}}, Retain: storage.Retention{Time: f.mail.Now()},
			})
		}
		if err != nil {
			f.Fatal(err)
		}
		f.mail.Advance(time.Hour)
	}
}

// pass runs a pass and checks the IDs that remain in the two shards.
func (f *fixture) pass(when string, want ...[]uint64) {
	f.Helper()
	if err := f.purger.Pass(f.Context()); !errors.Is(err, f.syncErr) {
		f.Fatalf("%s: %v", when, err)
	}
	for i := range want {
		r, _ := f.mail.Local(covey.ShardID(i + 1))
		list, err := r.OldestRetained(100)
		if got := storage.RetainedIDs(list); err != nil || !slices.Equal(got, want[i]) {
			f.Fatalf("%s: shard %d retains %v, want %v; %v", when, i+1, got, want[i], err)
		}
	}
}

func TestExpiry(t *testing.T) {
	f := newFixture(t)
	f.delete(1, 1, 1, 1)
	f.pass("within the period", []uint64{1, 2, 3, 4})
	f.mail.Advance(20*time.Hour + 30*time.Minute)
	f.pass("in an idle shard", []uint64{2, 3, 4})
	f.quota = 2 * messageSize
	f.pass("with a lower quota", []uint64{3, 4})
	f.mail.Keep.Store(int64(22 * time.Hour))
	f.pass("with a shorter period", []uint64{4})
	f.mail.Keep.Store(0)
	f.syncErr = covey.Errorf(covey.Unavailable, "no quorum")
	f.pass("with a setting that may be stale", []uint64{4})
	f.syncErr = nil
	f.pass("when turned off", nil)
}

func TestLowDiskPurgesOldestFirst(t *testing.T) {
	f := newFixture(t)
	f.delete(2, 1, 2)
	f.removed = []directory.Retained{{Account: directory.Account{ID: 9, Shard: 1}, Removed: f.mail.Now()}}
	f.mail.Advance(time.Hour)
	f.delete(1, 2, 1)

	f.low = []covey.ShardID{1, 2}
	f.pass("first round", []uint64{1, 2, 3}, []uint64{2, 3})
	f.pass("before compaction has had time", []uint64{1, 2, 3}, []uint64{2, 3})
	f.mail.Advance(time.Minute)
	f.pass("second round", []uint64{2, 3}, []uint64{3})
	if f.removed == nil {
		t.Error("the removed account was purged before older mail")
	}

	f.low = nil
	f.mail.Advance(time.Minute)
	f.pass("with enough space", []uint64{2, 3}, []uint64{3})
	f.low = []covey.ShardID{1}
	f.pass("low again, for one shard", []uint64{3}, []uint64{3})
	if f.removed != nil {
		t.Error("the removed account outlasted newer mail")
	}
}

func TestLowDiskSparesUncopiedAccount(t *testing.T) {
	f := newFixture(t)
	f.removed, f.low = []directory.Retained{{Account: directory.Account{ID: 9, Shard: 1}, Removed: f.mail.Now()}}, []covey.ShardID{1}
	for _, keep := range []bool{true, false} {
		f.purger.cfg.Keep = func(covey.AccountID) bool { return keep }
		if f.pass("with a low disk"); (f.removed != nil) != keep {
			t.Fatalf("keep is %v, but the removed accounts are %v", keep, f.removed)
		}
	}
}
