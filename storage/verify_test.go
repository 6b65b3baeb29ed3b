package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestCorruptPackIsFoundAndNotCopied(t *testing.T) {
	t.Parallel()
	const packs = 2*verifyStepPacks + 1
	var reported atomic.Bool
	cfg := withLog(t).cfg
	cfg.Path = filepath.Join(t.TempDir(), "sender")
	cfg.Checksums = true
	cfg.Damaged = func(error) { reported.Store(true) }
	s := open(t, cfg)
	for n := uint64(1); n <= packs; n++ {
		s.Apply([]seglog.Command{deliver(n, covey.AccountID(n))})
	}
	convert := func() (bool, error) { return Convert(s) }
	for _, step := range []func() (bool, error){convert, NewPacker(s, PackOptions{MinMessages: 1}).Step} {
		for done := false; !done; {
			var err error
			if done, err = step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := errors.Join(inspector{s}.Verify(t.Context()), inspecttest.Send(s.Snapshot, nil)); err != nil || reported.Load() {
		t.Fatalf("sound packs: got %v, reported %v", err, reported.Load())
	}
	s.m.t.(*database).change("UPDATE pack_data SET data = substr(data, 2) WHERE id = ?").int(packs).run()

	wantFinding := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, ErrCorruptPack) || !damage.Is(err) || !reported.Swap(false) {
			t.Errorf("%s: got %v, want a reported corrupt pack", what, err)
		}
	}
	wantFinding("verify", inspector{s}.Verify(t.Context()))
	wantFinding("sender", inspecttest.Send(s.Snapshot, nil))

	// An older version sends the file without checking it.
	var head snapshot.Header
	head.Index, head.Hash = s.Hash()
	cfg.Path = filepath.Join(t.TempDir(), "receiver")
	err := feed(t, open(t, cfg), head, s.cfg.Path, slices.Repeat([]sentPiece{{snapshot.Intact, "x"}}, packs))
	if !errors.Is(err, ErrCorruptPack) || damage.Is(err) || reported.Load() {
		t.Errorf("receiver: got %v, reported %v; want a corrupt pack that does not mark it", err, reported.Load())
	}
}
