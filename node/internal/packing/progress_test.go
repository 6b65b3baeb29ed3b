package packing

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func (f *fixture) wantProgress(want string) {
	f.t.Helper()
	got := ""
	if p := f.Progress(); p != nil {
		got = p.Summary()
	}
	if got != want {
		f.t.Errorf("progress %q, want %q", got, want)
	}
}

func TestConversionPausesOnNearlyFullDisk(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		small, large := f.add(1), f.add(2)
		large.size = 3 * small.size
		large.copied = 100
		f.start()
		f.wait(pollInterval / 2)
		f.wantProgress("converting shards, 75% done")
		f.nearlyFull = true
		f.wait(time.Hour)
		small.want(3, 0)
		large.want(100, 0)
		f.wantProgress("converting shards, 75% done, paused: disk nearly full")
		f.nearlyFull = false
		f.wait(5 * time.Minute)
		small.want(100, 100)
		f.wantProgress("")
	})
}

func TestDamagedShardIsLeftAlone(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		damaged, sound := f.add(1), f.add(2)
		f.cfg.Damaged = func(id covey.ShardID) bool { return id == 1 }
		f.start()
		f.wait(5 * time.Minute)
		damaged.want(0, 0)
		sound.want(100, 100)
	})
}

func TestEmptyShardsShowNoProgress(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		f.add(1).size = 0
		f.start()
		f.wait(2 * pollInterval)
		f.wantProgress("")
	})
}

func TestOnlyLongPassShowsProgress(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		sh := f.add(1)
		sh.copied = 100
		sh.cost = time.Second / (1 + restFactor)
		f.start()
		f.wait(startDelay + longPass/2)
		f.wantProgress("")
		f.wait(longPass)
		f.wantProgress("packing old mail, 15% done")
		f.wait(2 * time.Minute)
		f.wantProgress("")
	})
}
