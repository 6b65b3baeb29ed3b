package pickup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/drop"
)

func (h *host) warnings() (text string) {
	h.survey()
	for _, w := range h.Warnings(h.t.Context()) {
		text += w.Message + "\n"
	}
	return text
}

func TestMailWaitsForItsAccount(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	ctx, dir := t.Context(), h.cfg.Directory
	account, err := h.account(ctx)
	check(t, err)
	equal(t, "sends as the account", SendsAs(dir, account), true)
	equal(t, "sends as another", SendsAs(dir, directory.Account{ID: 99, Created: account.Created}), false)
	h.write(to("ann"), testMessage)

	earlier := account // had the same ID before a restore
	earlier.Created = account.Created.Add(-time.Hour)
	check(t, h.Enable(ctx, earlier))
	equal(t, "sends as the new owner of the ID", SendsAs(dir, account), false)
	h.expect("", 1)

	check(t, dir.SetAccount(ctx, account.Address, nil, new(true)))
	check(t, h.Enable(ctx, account))
	h.expect("", 1)
	equal(t, "warnings about the account and the backlog", strings.Count(h.warnings(), "cannot send"), 2)
	contains(t, h.warnings(), "disabled")
	settings, err := drop.ReadSettings(h.Dir())
	check(t, err)
	equal(t, "settings", settings, drop.Settings{Address: "host@example.org", MaxBytes: h.cfg.MaxBytes})

	check(t, h.Disable(ctx))
	_, err = drop.ReadSettings(h.Dir())
	equal(t, "new mail", err, drop.ErrDisabled)
	equal(t, "sends after Disable", SendsAs(dir, account), false)
	equal(t, "warnings", len(h.Warnings(ctx)), 1)
	check(t, dir.SetAccount(ctx, account.Address, nil, new(false)))
	h.expect("ann", 0)
}

func TestOnlyRegularFilesAreSent(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	in := func(name string) string { return filepath.Join(h.Dir(), name) }
	outside := t.TempDir()
	for _, path := range []string{outside + "/1", outside + "/2", in("bad name.msg"), in(strings.Repeat("x", 65) + ".msg")} {
		check(t, os.Rename(in(h.write(to("ann"), testMessage)+".msg"), path))
	}
	check(t, os.Symlink(outside+"/1", in("symlink.msg")))
	check(t, os.Link(outside+"/2", in("link.msg")))
	check(t, syscall.Mkfifo(in("fifo.msg"), 0o600))
	check(t, os.Mkdir(in("directory.tmp"), 0o700))
	h.process(t.Context(), in("canceled.msg"))
	h.expect("", 6)
	check(t, h.lastErr)
	h.setAge(time.Hour)
	equal(t, "warnings", h.warnings(), "invalid files in "+h.Dir()+" on mx.example.org: 5\n")

	// Deferring a file never replaces another.
	for _, name := range []string{"same.msg", "same.deferred"} {
		check(t, os.WriteFile(in(name), []byte("covey-drop 2\n"), 0o600))
	}
	h.expect("", 7)
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	synctest.Test(t, func(t *testing.T) {
		h.write(to("ann"), testMessage)
		h.setAge(time.Minute)
		equal(t, "new message", h.warnings(), "")
		h.setAge(time.Minute + time.Second)
		contains(t, h.warnings(), "on mx.example.org: 1\n")
	})
	registry := prometheus.NewRegistry()
	registry.MustRegister(h.Collector())
	metrics, err := registry.Gather()
	check(t, err)
	equal(t, "metric", metrics[0].Metric[0].Gauge.GetValue(), 1)

	h.cfg.Ready = func() error { return errors.New("no quorum") }
	h.cfg.MaxBytes = 1 << 62
	contains(t, h.warnings(), "1 (no quorum)", "no room")
	check(t, h.Disable(t.Context()))
	contains(t, h.warnings(), "1 (no quorum)", "!no room")

	h.cfg.Ready = func() error { return nil }
	check(t, os.RemoveAll(h.Dir()))
	equal(t, "sends without a directory", h.maySend(), false)
	equal(t, "while disabled", h.warnings(), "")
	check(t, h.cfg.Directory.SetText(t.Context(), accountText, `{"enabled":true}`))
	contains(t, h.warnings(), "cannot pick up", "!no room")
}

// advance moves the simulated clock.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		dir := h.cfg.Directory
		enabling := dir.Text(accountText)
		check(t, dir.SetText(t.Context(), accountText, ""))
		check(t, os.RemoveAll(h.Dir()))
		var ready atomic.Bool
		h.cfg.Ready = func() error {
			if !ready.Load() {
				return covey.Unavailable
			}
			return nil
		}
		h.cfg.MayRehearse = true
		rehearsal := New(Config{Dir: t.TempDir(), Directory: dir, MayRehearse: true, Restored: true})
		New(Config{}).Run(t.Context()) // returns, because it has no directory

		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { h.Run(ctx) })
		running.Go(func() { rehearsal.Run(ctx) })
		advance(time.Minute)
		equal(t, "files before host mail is enabled", h.files(""), nil)
		check(t, dir.SetText(ctx, accountText, enabling))
		synctest.Wait()
		equal(t, "the rehearsal has begun", rehearsal.locked(), false)

		// A later hold does not turn a running node into a rehearsal.
		check(t, dir.SetRestoredFrom(ctx, &directory.DumpHead{Cluster: "live"}))
		check(t, dir.HoldOutbound(ctx, "any reason"))
		if h.Dir() == "" {
			t.Fatal("the node has given up its directory")
		}

		path := filepath.Join(h.Dir(), h.write(to("ann"), testMessage))
		check(t, os.Rename(path+drop.MessageSuffix, path+deferredSuffix))
		h.write(to("ann"), testMessage)
		advance(7 * time.Second)
		equal(t, "files while the node is not ready", len(h.files(".*")), 2)
		equal(t, "warnings", len(h.Warnings(ctx)), 1)
		ready.Store(true)
		for range 2 {
			advance(200 * time.Millisecond)
			equal(t, "new files", h.files(drop.MessageSuffix), nil)
			h.write(to("ann"), testMessage)
		}

		// A directory that looks unchanged is listed less often.
		check(t, os.Chtimes(h.Dir(), time.Time{}, time.Now().Add(-time.Hour)))
		advance(time.Second)
		equal(t, "files before the retry", len(h.files(".*")), 2)
		advance(4 * time.Second)
		equal(t, "files after it", h.files(".*"), nil)
		h.write(to("ann"), testMessage)
		check(t, os.Chtimes(h.Dir(), time.Time{}, time.Now().Add(-time.Hour)))
		advance(5 * time.Second)
		equal(t, "files in an unchanged directory", h.files(".*"), nil)

		stop()
		running.Wait()
		h.Publish()
		next := New(Config{Dir: h.Dir(), Directory: dir})
		next.Publish()
		check(t, next.dirErr)
		check(t, next.lock.Close())
	})
}

func TestDisableLeavesAnotherInstallationAlone(t *testing.T) {
	t.Parallel()
	s := New(Config{Dir: t.TempDir(), Directory: directorytest.New(t)})
	check(t, drop.Publish(s.Dir(), drop.Settings{Address: "host@other.test"})) // its node is down
	check(t, s.Disable(t.Context()))
	equal(t, "locked", s.locked(), false)
	_, err := drop.ReadSettings(s.Dir())
	check(t, err)
}

func TestFilesAreListedOldestFirstAndSettingsNeverExpire(t *testing.T) {
	t.Parallel()
	s, _ := enabled(t, t.TempDir())
	for _, id := range "31750426" {
		check(t, os.WriteFile(filepath.Join(s.Dir(), string(id)+drop.MessageSuffix), nil, 0o600))
	}
	check(t, os.Chtimes(filepath.Join(s.Dir(), drop.SettingsName), time.Time{}, time.Unix(1, 0)))
	s.survey()
	paths := slices.Collect(s.paths())
	equal(t, "files", len(paths), 9)
	equal(t, "sorted", slices.IsSorted(paths), true)
}
