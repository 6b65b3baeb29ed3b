package quotawarn

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/quota"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func TestOneWarningPerCrossing(t *testing.T) {
	type step struct{ usedKiB, quotaKiB, warning int }
	for name, steps := range map[string][]step{
		"filling":       {{79, 100, 0}, {80, 100, 80}, {94, 100, 0}, {95, 100, 95}, {120, 100, 0}},
		"both at once":  {{99, 100, 95}, {81, 100, 0}},
		"hovering":      {{81, 100, 80}, {70, 100, 0}, {81, 100, 0}, {96, 100, 95}, {85, 100, 0}, {96, 100, 0}},
		"cleaned up":    {{96, 100, 95}, {84, 100, 0}, {96, 100, 95}, {69, 100, 0}, {80, 100, 80}},
		"lowered quota": {{50, 100, 0}, {50, 60, 80}, {50, 59, 0}, {50, 10, 95}, {50, 5, 0}},
		"raised quota":  {{96, 100, 95}, {96, 125, 0}, {100, 125, 80}},
		"unlimited":     {{96, 100, 95}, {96, 0, 0}, {96, 100, 95}},
	} {
		var s state
		for i, step := range steps {
			next := s.next(int64(step.usedKiB)<<10, int64(step.quotaKiB)<<10)
			if got := (next.Warnings - s.Warnings) * next.Threshold; got != step.warning {
				t.Errorf("%s, step %d: warning %d, want %d", name, i, got, step.warning)
			}
			s = next
		}
	}
	if got := (state{}).next(minQuota, minQuota-1); got.Warnings != 0 {
		t.Error("warned an account that the warning alone would fill")
	}
}

const messageSize = 90_000

type fixture struct {
	*Service
	t      *testing.T
	shards *mailboxtest.Cluster
	led    []covey.ShardID
}

func newFixture(t *testing.T, dir *directory.Service) *fixture {
	f := &fixture{t: t, shards: mailboxtest.New(t, directorytest.Shards)}
	for i := range directorytest.Shards {
		f.led = append(f.led, covey.ShardID(i+1))
	}
	f.Service = New(Config{
		Directory: dir, Mailboxes: f.shards.Service, Shards: f.shards, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Led:     func() []covey.ShardID { return f.led },
		Scanned: func(covey.ShardID) bool { return true },
	})
	return f
}

func (f *fixture) must(_ any, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) restart() { f.Service = New(f.cfg) }

// add creates an account with one message of messageSize bytes.
func (f *fixture) add(address string, limit int64) directory.Account {
	a := directorytest.Add(f.t, f.cfg.Directory, address, "")
	text := "\r\n" + strings.Repeat("x", messageSize-4) + "\r\n"
	f.must(f.cfg.Mailboxes.Account(a.ID, a.Shard, 0).Append(f.t.Context(), storage.Inbox, mailbox.AppendMessage{}, strings.NewReader(text)))
	f.scan(a, limit)
	return a
}

// scan sets an account's quota, and reports it as the scan does.
func (f *fixture) scan(a directory.Account, limit int64) {
	f.must(nil, f.cfg.Directory.SetAccount(f.t.Context(), a.Address, &limit, nil))
	f.Observe(quota.Usage{Shard: a.Shard, Account: a.ID, Bytes: f.contents(a).Bytes, Quota: limit, FromScan: true})
}

func (f *fixture) contents(a directory.Account) storage.Account {
	r, err := f.shards.Local(a.Shard)
	f.must(nil, err)
	stored, err := r.Account(a.ID)
	f.must(nil, err)
	return stored
}

// expect runs a round and counts an account's warnings.
func (f *fixture) expect(when string, a directory.Account, want int64) {
	f.t.Helper()
	f.loop.Once(f.t.Context())
	if got := f.contents(a).Messages - 1; got != want {
		f.t.Errorf("%s: %d warnings, want %d", when, got, want)
	}
}

func TestWarningsSurviveFailuresAndRestarts(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	ann := f.add("ann@example.org", 100_000)
	down := covey.Errorf(covey.Internal, "disk error")
	f.shards.Fail(func(covey.ShardID, storage.Command) error { return down })
	f.expect("nothing can be stored", ann, 0)
	f.shards.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		if _, ok := cmd.(storage.ChangeRecords); ok {
			return down
		}
		return nil
	})
	for range 3 {
		f.expect("the state cannot be recorded", ann, 1)
	}
	f.shards.Fail(nil)
	for i, step := range []struct{ quota, want int64 }{{100_000, 1}, {100_000, 1}, {1 << 20, 1}, {100_000, 2}, {2000, 3}, {2000, 3}} {
		f.restart()
		f.scan(ann, step.quota)
		f.expect(fmt.Sprint("restart ", i), ann, step.want)
	}
}

func TestWarningsWaitForMigrations(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	var accounts []directory.Account
	for i := range walk.MaxRetries + 1 {
		a := f.add(fmt.Sprintf("u%d@example.org", i), 100_000)
		f.must(f.cfg.Directory.SetMigrating(t.Context(), directory.SetMigrating{Account: a.ID, Migrating: true}))
		accounts = append(accounts, a)
	}
	f.expect("migrating", accounts[0], 0)
	for _, a := range accounts {
		f.must(f.cfg.Directory.SetMigrating(t.Context(), directory.SetMigrating{Account: a.ID}))
	}
	f.loop.Once(t.Context())
	for _, a := range accounts {
		f.expect("migrated", a, 1)
	}
}

func TestWarningWaitsForCopy(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	ann := f.add("ann@example.org", 100_000)
	f.must(nil, transfertest.Client(f.shards).Exclusive(t.Context(), transfer.Account{ID: ann.ID, Shard: ann.Shard}, func(context.Context) error {
		f.expect("during the copy", ann, 0)
		f.cfg.Now = func() time.Time { return time.Now().Add(time.Hour) }
		f.expect("once its lock is abandoned", ann, 1)
		return nil
	}))
}

func TestNoWarningFromOutdatedReport(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	ann, bob := f.add("ann@example.org", 100_000), f.add("bob@example.org", 100_000)
	f.must(nil, f.cfg.Directory.SetAccount(t.Context(), ann.Address, new(int64(0)), nil))
	f.must(f.cfg.Directory.RemoveAccount(t.Context(), bob.Address))
	f.expect("the quota was lifted", ann, 0)
	f.expect("removed", bob, 0)
	f.scan(ann, 100_000)
	f.led = nil
	f.expect("another node leads", ann, 0)
	if len(f.due) > 0 {
		t.Errorf("still retrying %v", f.due)
	}
}

func TestFormerShardDoesNotHideAccount(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	ann := f.add("ann@example.org", 100_000)
	f.Observe(quota.Usage{Shard: ann.Shard%directorytest.Shards + 1, Account: ann.ID, Quota: 100_000})
	f.expect("after a move", ann, 1)
}

func TestNoWarningDuringUpgrade(t *testing.T) {
	dir, _ := directorytest.AtLevel(t, feature.LevelPooledSessions)
	f := newFixture(t, dir)
	f.expect("during the upgrade", f.add("ann@example.org", 100_000), 0)
}

func TestList(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	f.add("ann@example.org", 100_000)
	f.add("bob@example.net", 45_000)
	f.add("roomy@example.org", 120_000)
	f.add("unlimited@example.org", 0)
	f.must(f.cfg.Directory.RemoveAccount(t.Context(), f.add("gone@example.org", 1).Address))
	expect := func(req admin.NearlyFullRequest, total int, want ...string) {
		t.Helper()
		list, err := f.List(t.Context(), req)
		f.must(nil, err)
		var got []string
		for _, a := range list.Accounts {
			got = append(got, fmt.Sprint(a.Address, " ", a.Percent))
		}
		if diff := cmp.Diff(want, got); diff != "" || list.Total != total {
			t.Errorf("%+v: total %d, want %d (-want +got):\n%s", req, list.Total, total, diff)
		}
	}
	expect(admin.NearlyFullRequest{Limit: 9}, 2, "bob@example.net 200", "ann@example.org 90")
	expect(admin.NearlyFullRequest{Limit: 1}, 2, "bob@example.net 200")
	expect(admin.NearlyFullRequest{Limit: 1, Domains: []string{"example.org"}}, 1, "ann@example.org 90")
	expect(admin.NearlyFullRequest{Limit: 9, Domains: []string{}}, 0)
	f.led = nil
	expect(admin.NearlyFullRequest{Limit: 9}, 0)
}

func TestWorkAndMemoryAreBounded(t *testing.T) {
	s := New(Config{})
	s.Observe(quota.Usage{Account: 1, Bytes: 10, Quota: 100})
	s.Observe(quota.Usage{Account: 2, FromScan: true})
	if len(s.pending) > 0 {
		t.Errorf("accounts with plenty of space are pending: %v", s.pending)
	}
	for id := range covey.AccountID(maxAccounts + 1) {
		s.Observe(quota.Usage{Account: id, Bytes: 90, Quota: 100})
	}
	if len(s.near) != maxAccounts || len(s.pending) != maxAccounts {
		t.Errorf("%d listed and %d pending, want %d", len(s.near), len(s.pending), maxAccounts)
	}
}

func TestChangeOfLanguageRepeatsNoWarning(t *testing.T) {
	f := newFixture(t, directorytest.New(t))
	ann := f.add("ann@example.org", 100_000)
	var proposed string
	f.shards.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		if d, ok := cmd.(storage.Deliver); ok {
			proposed = string(d.Body.Inline)
		}
		if _, ok := cmd.(storage.ChangeRecords); ok {
			return covey.Errorf(covey.Internal, "disk error")
		}
		return nil
	})
	for _, tag := range []string{"de", "ja"} {
		f.must(nil, f.cfg.Directory.Languages().Set(t.Context(), "example.org", tag))
		f.expect(tag, ann, 1)
		if !strings.Contains(proposed, "Content-Language: "+tag) {
			t.Errorf("the warning is not in %s:\n%s", tag, proposed)
		}
	}
}

func TestWarningIsRetriedAfterPanic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, directorytest.New(t))
	ann := f.add("ann@example.org", 100_000)
	f.cfg.Now = func() time.Time { panic("broken") }
	f.expect("while it panics", ann, 0)
	f.cfg.Now = time.Now
	f.expect("afterwards", ann, 1)
}
