package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/placement"
)

func TestDiskDecides(t *testing.T) {
	const keep = 64 << 10
	f := certFolder(t)
	var free int64 = 10 * keep
	space := func(string) (int64, error) { return free, nil }
	d, err := openDisk(f, space, keep, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		free int64
		full bool
		held bool
	}{
		{keep, false, true},
		{keep / 16, false, true},
		{keep/16 - 1, true, false},        // stop, and give the reserve up
		{keep, true, false},               // that is the reserve
		{keep + keep/8 - 1, true, false},  // not yet
		{keep + keep/8, false, true},      // again, with the reserve
		{keep / 8, false, true},           // no flapping at the edge
		{0, true, false},                  // others took all
		{keep + keep/16 + 1, true, false}, // between the thresholds
		{100 * keep, false, true},
	} {
		free = step.free
		if err := d.refresh(); err != nil {
			t.Fatal(err)
		}
		if d.full.Load() != step.full || d.reserve.Held() != step.held {
			t.Errorf("step %d, %d free: full %v, reserve held %v; want %v, %v", i, step.free, d.full.Load(), d.reserve.Held(), step.full, step.held)
		}
		if err := d.checkSpace(); errors.Is(err, covey.DiskFull) != step.full {
			t.Errorf("step %d: room says %v", i, err)
		}
		if _, err := os.Stat(f.Path("reserve")); (err == nil) != step.held {
			t.Errorf("step %d: reserve file: %v", i, err)
		}
	}
	d.space = func(string) (int64, error) { return 0, errors.New("no such disk") }
	if err := d.refresh(); err == nil || d.full.Load() {
		t.Errorf("a failed look: %v, full %v; want an error and no decision", err, d.full.Load())
	}
}

// Others lead long before the disk is full, and this node does not lead again at the first
// octet that is free. When it became full is kept, however long it stays so.
func TestDiskTells(t *testing.T) {
	const keep = 64 << 10
	f := certFolder(t)
	var free int64 = 10 * keep
	space := func(string) (int64, error) { return free, nil }
	d, err := openDisk(f, space, keep, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var since time.Time
	for i, step := range []struct {
		free  int64 // as the node finds it: without the reserve while that is held
		level placement.Room
		spent bool
	}{
		{10 * keep, placement.Ample, false},
		{2 * keep, placement.Ample, false},
		{2*keep - 1, placement.Scant, false},
		{4*keep - 1, placement.Scant, false},
		{4 * keep, placement.Ample, false},
		{keep / 16, placement.Scant, false},
		{keep/16 - 1, placement.Full, false},
		{keep / 2, placement.Full, false}, // of the reserve, which was given up
		{keep/2 - 1, placement.Full, true},
		{2 * keep, placement.Scant, false},
		{4 * keep, placement.Ample, false},
	} {
		free = step.free
		if err := d.refresh(); err != nil {
			t.Fatal(err)
		}
		if d.level() != step.level || d.exhausted() != step.spent {
			t.Errorf("step %d, %d free: level %d, spent %v; want %d, %v", i, step.free, d.level(), d.exhausted(), step.level, step.spent)
		}
		at, full := d.fullSince()
		if full != (step.level == placement.Full) || full && at.IsZero() || !since.IsZero() && full && !at.Equal(since) {
			t.Errorf("step %d: full since %v (%v), before %v", i, at, full, since)
		}
		since = at
	}
	free = 0
	if err := d.refresh(); err != nil {
		t.Fatal(err)
	}
	d, err = openDisk(f, space, keep, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if since, full := d.fullSince(); !full || !since.IsZero() {
		t.Errorf("after a start on a full disk: %v since %v; nobody knows since when", full, since)
	}
}

// What a start needs is kept while the node runs, whatever others take, and
// given up by the start that finds nothing else.
func TestRoomForTheStart(t *testing.T) {
	const keep = 64 << 10
	f := certFolder(t)
	var free int64
	start := func(now int64, reserve, room bool) *disk {
		t.Helper()
		free = now
		d, err := openDisk(f, func(string) (int64, error) { return free, nil }, keep, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]bool{"reserve": reserve, "reserve.start": room} {
			if _, err := os.Stat(f.Path(name)); (err == nil) != want {
				t.Errorf("started with %d free: %s: %v, want it there: %v", now, name, err, want)
			}
		}
		return d
	}
	start(0, false, false)          // a new folder on a full disk
	d := start(10*keep, true, true) // an ordinary start
	free = 0
	if err := d.refresh(); err != nil {
		t.Fatal(err)
	}
	if d.reserve.Held() || !d.startReserve.Held() {
		t.Errorf("on a full disk: reserve held %v, room for the start %v", d.reserve.Held(), d.startReserve.Held())
	}
	d = start(0, false, false)
	free = 10 * keep
	if err := d.refresh(); err != nil {
		t.Fatal(err)
	}
	if !d.reserve.Held() || !d.startReserve.Held() {
		t.Errorf("with room again: reserve held %v, room for the start %v", d.reserve.Held(), d.startReserve.Held())
	}
	start(0, false, true) // the reserve is given up first
}

// A full disk refuses new data, lets mail be read and deleted, and ends by
// itself.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 30)
	cfg := config(t.TempDir())
	n := runOn(t, cfg, System{FS: durable.OS(), Free: func(string) (int64, error) { return free.Load(), nil }})
	addUsers(t, n)
	for _, s := range []string{"one", "two", "three"} {
		send(t, n, s)
	}
	status := func() admin.Status { return call(t, n, ops.NodeStatus, admin.Empty{}) }

	free.Store(0)
	waitFor(t, "the disk to be full", func() bool { return status().DiskFull })
	if n.disk.reserve.Held() {
		t.Error("the reserve is kept on a full disk")
	}
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "452 4.3.1")
	im := imap(t, n, "imap")
	if got := im.say("a3 APPEND INBOX {3+}\r\nx\r\n", "a3 NO"); strings.Contains(got, "OVERQUOTA") || !strings.Contains(got, "UNAVAILABLE") {
		t.Errorf("APPEND: got %q, want NO [UNAVAILABLE]", got)
	}
	im.say(`a4 STORE 1 +FLAGS (\Deleted)`, "a4 OK", "a5 EXPUNGE", "a5 OK", "a6 FETCH 1:* BODY.PEEK[]", "a6 OK", "a7 LOGOUT", "a7 OK")
	p := pop(t, n)
	p.say("RETR 1", "+OK")
	if _, err := p.Text(); err != nil {
		t.Error(err)
	}
	p.say("DELE 1", "+OK", "QUIT", "+OK")
	if got := messages(t, n); got != 1 {
		t.Errorf("%d messages left, want 1", got)
	}
	if err := n.readyErr(); err != nil {
		t.Errorf("not ready: %v; reading must go on", err)
	}

	free.Store(1 << 30)
	waitFor(t, "room again", func() bool { return !status().DiskFull })
	send(t, n, "four")
	if got := messages(t, n); got != 2 {
		t.Errorf("%d messages, want 2", got)
	}
}

// A node that was stopped by a full disk starts on it.
func TestStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	n := withUsers(t, cfg)
	send(t, n, "one")
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Limits.Quota = 1 << 20
	n = runOn(t, cfg, System{FS: durable.OS(), Free: func(string) (int64, error) { return 0, nil }})
	if _, err := os.Stat(n.dataDir.Path("reserve")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("reserve: %v, want it given up before the start was counted", err)
	}
	p := pop(t, n)
	p.say("DELE 1", "+OK", "QUIT", "+OK")
	if got := messages(t, n); got != 0 {
		t.Errorf("%d messages, want none", got)
	}
}

// Who has stored most may store no more while there is room for the mail of
// all; it is deliveries that have the rest of the disk.
func TestLargeAccountLeavesRoom(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 30)
	cfg := config(t.TempDir())
	n := runOn(t, cfg, System{FS: durable.OS(), Free: func(string) (int64, error) { return free.Load(), nil }})
	addUsers(t, n)
	alice, bob := imap(t, n, "imap"), dial(t, n, "imap")
	bob.say("b1 LOGIN bob@example.org secret", "b1 OK")
	body := strings.Repeat("0123456789abcd\r\n", 10_000)
	upload := func(d *dialogue, want string) {
		t.Helper()
		d.say(fmt.Sprintf("a APPEND INBOX {%d+}\r\n%s", len(body), body), want)
	}
	upload(alice, "a OK")

	// Alice holds 160,000 octets, and may with 20,000 left hold twice that.
	left := func(bytes int64) {
		t.Helper()
		free.Store(cfg.Limits.DiskReserve + bytes)
		waitFor(t, "the node to look at the disk", func() bool { return n.disk.free.Load() == free.Load() })
	}
	left(20_000)
	upload(alice, "a OK")
	upload(alice, "a NO [OVERQUOTA] Server disk is nearly full")
	left(19_000)
	alice.say("a COPY 1 Archive", "a NO [OVERQUOTA] Server disk is nearly full")
	upload(bob, "a OK")
	send(t, n, "mail for alice")
	alice.say("a STORE 1:2 +FLAGS.SILENT (\\Deleted)", "a OK", "a EXPUNGE", "a OK")
	upload(alice, "a OK")
	left(1 << 20)
	upload(alice, "a OK")
}

func TestStartReserveIsLentToCompaction(t *testing.T) {
	t.Parallel()
	const reserve = 1 << 20
	f, err := folder.Open(durable.OS(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	free := int64(1 << 30)
	d, err := openDisk(f, func(string) (int64, error) { return free, nil }, reserve, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		free       int64
		lend, held bool
	}{{0, false, true}, {reserve / 2, true, true}, {0, true, false}, {reserve / 16, false, false}, {reserve / 2, false, true}} {
		free = step.free
		if d.update(free); step.lend {
			d.lendStartReserve()
		}
		if d.startReserve.Held() != step.held || !d.full.Load() {
			t.Fatalf("%+v: start reserve held %v, disk full %v", step, d.startReserve.Held(), d.full.Load())
		}
	}
}
