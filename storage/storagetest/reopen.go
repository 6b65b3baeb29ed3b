package storagetest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
)

// RunReopen verifies that a persistent implementation keeps its state across Close and across a
// crash at any point. The paths of all its files must start with Config.Path.
func RunReopen(t *testing.T, open Opener) {
	t.Run("closed", func(t *testing.T) { testClosed(t, open) })
	t.Run("queue", func(t *testing.T) { testQueueReopened(t, open) })
	t.Run("outgoing", func(t *testing.T) { testOutgoingReopened(t, open) })
	t.Run("filtered", func(t *testing.T) { testFilteredReopened(t, open) })
	t.Run("crashed", func(t *testing.T) { testCrashed(t, open) })
}

// testClosed closes and reopens the state between commands.
func testClosed(t *testing.T, open Opener) {
	d := newDriver(t, open)
	reopen := func() {
		t.Helper()
		if err := d.state.Close(); err != nil {
			t.Fatal(err)
		}
		if err := d.state.Close(); err != nil {
			t.Errorf("close a second time: %v", err)
		}
		index := d.state.Applied()
		d.state = open(t, d.cfg)
		if got := d.state.Applied(); got != index {
			t.Fatalf("applied is %d after opening, was %d", got, index)
		}
	}
	id := d.fill(50)
	c := d.delivery(1, "INBOX", "x")
	c.Hash[0] = 1
	d.must(c)
	pending := d.upload(3, 10)
	reopen()
	d.equal("retry", d.must(c).Placed[0].Repeat, true)
	c.ID = d.id()
	d.equal("resend", d.must(c).Placed[0].Repeat, true)
	reopen()
	c.ID, c.Confirmed = d.id(), []covey.DeliveryID{c.ID}
	d.equal("sent on purpose", d.must(c).Placed[0].Repeat, false)
	big := d.delivery(1, "INBOX", "")
	big.Body = pending
	d.must(big)
	reopen()
	// The mailbox's recent changes now come from the database.
	changes, err := d.state.Changes(1, id, 0)
	if len(changes.Changed) != 46+3 || err != nil {
		t.Errorf("%d messages changed since the start, error %v", len(changes.Changed), err)
	}
	d.deliver(1, "INBOX", 1)
}

// testCrashed compares the state with the reference while repeatedly simulating crashes by copying
// its open files. Commands above Applied are replayed and must take effect exactly once.
func testCrashed(t *testing.T, open Opener) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newModel(t, rt, open)
		rt.Repeat(map[string]func(*rapid.T){
			"command": w.command,
			"another": w.command, // run commands twice as often as the other actions
			"read":    w.read,
			"disturb": w.disturb,
			"move":    w.move,
		})
		w.finish()
	})
}

// disturb randomly checkpoints, crashes or restarts the state.
func (w *model) disturb(rt *rapid.T) {
	switch rapid.IntRange(0, 5).Draw(rt, "disturbance") {
	case 0:
		index, err := w.state.Checkpoint()
		if err != nil || index != w.ref.Applied() {
			rt.Fatalf("checkpoint at %d, error %v; applied %d", index, err, w.ref.Applied())
		}
		w.durable = index
	case 1:
		w.crash(rt)
	case 2:
		if err := w.state.Close(); err != nil {
			rt.Fatal(err)
		}
		w.durable = w.ref.Applied()
		w.reopen(rt)
	default:
		w.command(rt)
	}
}

// crash simulates a crash by continuing with a copy of the state's files.
func (w *model) crash(rt *rapid.T) {
	old := w.cfg.Path
	w.cfg.Path = w.t.TempDir() + "/shard"
	files, err := filepath.Glob(old + "*")
	if err != nil || len(files) == 0 {
		rt.Fatalf("no files at %s, error %v", old, err)
	}
	for _, f := range files {
		data, err := os.ReadFile(f)
		if err != nil {
			rt.Fatal(err)
		}
		if err := os.WriteFile(w.cfg.Path+strings.TrimPrefix(f, old), data, 0o600); err != nil {
			rt.Fatal(err)
		}
	}
	if err := w.state.Close(); err != nil {
		rt.Fatal(err)
	}
	w.reopen(rt)
}

// reopen opens the state, replays the missing commands, and compares it with the reference.
func (w *model) reopen(rt *rapid.T) {
	w.state = w.open(w.t, w.cfg)
	if got := w.state.Applied(); got < w.durable {
		rt.Fatalf("applied is %d, but a checkpoint covered %d", got, w.durable)
	}
	w.state.Apply(w.log.After(w.state.Applied()))
	if d := quickDiff(dump(w.t, w.ref), dump(w.t, w.state)); d != "" {
		rt.Fatalf("after opening (-reference +got):\n%s", d)
	}
	i, h := w.state.Hash()
	if wantI, wantH := w.ref.Hash(); i != wantI || h != wantH {
		rt.Fatalf("hash is %d/%x, want %d/%x", i, h, wantI, wantH)
	}
}
