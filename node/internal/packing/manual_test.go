package packing

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func wantSkipped(t *testing.T, got []string, parts ...string) {
	t.Helper()
	if !slices.EqualFunc(got, parts, strings.Contains) {
		t.Errorf("skipped %q, want %q", got, parts)
	}
}

func TestPackNow(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		replaced, busy := f.add(1), f.add(2)
		f.after(1500*time.Millisecond, replaced.installSnapshot) // in the middle of its pass
		busy.err = errBusy
		f.after(busyTimeout/2, func() { busy.err = nil })
		wantSkipped(t, f.packNow(t.Context()))
		replaced.want(100, 100)
		busy.want(100, 100)
		if want := []storage.PackOptions{{MinMessages: 8}}; !slices.Equal(busy.passes, want) {
			t.Errorf("passes %v, want %v", busy.passes, want)
		}
		if want := []covey.ShardID{covey.DirectoryShard, 1, 2}; !slices.Equal(f.checkpoints, want) {
			t.Errorf("checkpoints of %v, want %v", f.checkpoints, want)
		}
	})
}

func TestPackNowSkipsTroubledShards(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.add(1).err = errBusy
		f.add(2).passErr = storage.ErrCorruptPack
		f.add(3).err = errBroken
		f.after(time.Second, func() { delete(f.replicas, 3) })
		healthy := f.add(4)
		wantSkipped(t, f.packNow(t.Context()), "shard 1 was not completely packed: being copied", "covey check --rebuild-packs")
		healthy.want(100, 100)
	})
}

func TestPackNowStopsOnNearlyFullDisk(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		first, second, third := f.add(1), f.add(2), f.add(3)
		f.after(2505*time.Millisecond, func() { f.nearlyFull = true })
		wantSkipped(t, f.packNow(t.Context()))
		first.want(100, 100)
		second.want(50, 0)
		third.want(0, 0)
	})
}

func TestPackNowCanBeCanceled(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		sh := f.add(1)
		ctx, cancel := context.WithTimeout(t.Context(), 495*time.Millisecond)
		defer cancel()
		wantSkipped(t, f.packNow(ctx))
		sh.want(50, 0)
	})
}
