package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/undelete"
)

// A fixture is a Service with a real directory that has the account ann, and steps that record their calls.
type fixture struct {
	*Service
	t       *testing.T
	ann     directory.Account
	ran     []string
	stepErr error // returned by the steps that can fail
}

func newFixture(t *testing.T) *fixture {
	dir := directorytest.New(t)
	f := &fixture{t: t, ann: directorytest.Add(t, dir, "ann@example.org", "")}
	f.expect(dir.SetSettings(t.Context(), directory.SetSettings{KeepDeleted: new(24 * time.Hour)}))
	cleanup := func(name string) []Cleanup {
		return []Cleanup{func(_ context.Context, a directory.Account) { _ = f.record(name, a.ID) }}
	}
	step := func(name string) Step {
		return func(_ context.Context, a directory.Account) error { return f.record(name, a.ID) }
	}
	steps := &Steps{
		Renamed:       cleanup("renamed"),
		NewlyDisabled: []TimedCleanup{func(_ context.Context, a directory.Account, _ time.Time) { _ = f.record("newly", a.ID) }},
		Disabled:      cleanup("disabled"),
		BeforeEnable:  []Step{step("before enable")},
		Enabled:       cleanup("enabled"),
		HandOver:      []Step{step("first"), step("second")},
		BeforeRemove: []RemovalStep{func(_ context.Context, a directory.Account) (func(*admin.Removed), error) {
			return func(*admin.Removed) { _ = f.record("report", a.ID) }, f.record("before remove", a.ID)
		}},
		Removed:   cleanup("removed"),
		Recovered: cleanup("recovered"),
		Purge:     []PurgeStep{func(_ context.Context, d directory.Drop) error { return f.record("purge", d.Account) }},
	}
	f.Service = New(Config{Directory: dir, Steps: steps, Undelete: undelete.New(undelete.Config{
		Directory:  dir,
		Removed:    steps.RunRemoved,
		Recovered:  steps.RunRecovered,
		DropMail:   steps.RunPurge,
		IsExternal: func(context.Context, covey.Address) bool { return false },
		Logger:     slog.New(slog.DiscardHandler),
	})})
	return f
}

func (f *fixture) record(step string, id covey.AccountID) error {
	if id != f.ann.ID {
		f.t.Errorf("step %q got account %d, want %d", step, id, f.ann.ID)
	}
	f.ran = append(f.ran, step)
	return f.stepErr
}

// expect checks that a change has succeeded, and has run exactly the given steps.
func (f *fixture) expect(err error, steps ...string) {
	f.t.Helper()
	if err != nil || !slices.Equal(f.ran, steps) {
		f.t.Fatalf("got %q, %v; want %q", f.ran, err, steps)
	}
	f.ran = nil
}

func TestChangesRunTheirSteps(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	addr := f.ann.Address
	f.expect(f.SetAccount(ctx, addr, new(int64(1<<20)), nil))
	f.expect(f.PrepareEnable(ctx, addr))
	f.expect(f.SetAccount(ctx, addr, nil, new(true)), "newly", "disabled")
	f.expect(f.SetAccount(ctx, addr, nil, new(true)), "disabled")
	f.expect(f.PrepareEnable(ctx, addr), "before enable")
	f.expect(f.SetAccount(ctx, addr, nil, new(false)), "enabled")
	f.expect(f.DisableAdded(ctx, addr, directory.Updated), "disabled")
	f.expect(f.DisableAdded(ctx, addr, directory.Added))
	f.expect(f.HandOverIfWithdrawn(ctx, addr))
	f.expect(f.HandOver(ctx, f.ann), "first", "second")
	_, err := f.Rename(ctx, addr, covey.Address{Local: "anne", Domain: addr.Domain})
	f.expect(err, "renamed")
}

func TestEveryRemovalRunsTheSameSteps(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	revive := func() {
		_, err := f.cfg.Undelete.Revive(ctx, f.ann.ID, covey.Address{})
		f.expect(err, "recovered")
	}
	_, err := f.Remove(ctx, "ann@example.org")
	f.expect(err, "before remove", "removed", "report")
	revive()
	f.expect(f.Retain(ctx, f.ann), "before remove", "removed", "report")
	revive()
	_, err = f.Purge(ctx, "ann@example.org")
	f.expect(err, "before remove", "removed", "purge", "report")
}

func TestFailedStepStopsTheChange(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	f.stepErr = errors.New("the shard failed")
	if err := f.HandOver(ctx, f.ann); !errors.Is(err, f.stepErr) {
		t.Errorf("handover: got %v, want the step's error", err)
	}
	if _, err := f.Remove(ctx, "ann@example.org"); !errors.Is(err, f.stepErr) {
		t.Errorf("removal: got %v, want the step's error", err)
	}
	_, err := f.cfg.Directory.ByID(ctx, f.ann.ID)
	f.expect(err, "first", "before remove")
}

func TestFailedPurgeIsRetried(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	f.expect(f.Retain(ctx, f.ann), "before remove", "removed", "report")
	f.stepErr = errors.New("the shard failed")
	_, err := f.Purge(ctx, "ann@example.org")
	f.expect(err, "purge")
	f.stepErr = nil
	f.expect(f.cfg.Undelete.Sweep(ctx), "purge")
	f.expect(f.cfg.Undelete.Sweep(ctx))
}
