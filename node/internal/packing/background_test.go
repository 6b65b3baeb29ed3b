package packing

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

var (
	errBroken = errors.New("broken")
	errBusy   = covey.Errorf(covey.InUse, "being copied")
)

func TestNothingConvertsUntilTheLevelIsStored(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		sh := f.add(1)
		f.level--
		f.start()
		f.wait(time.Minute)
		if skipped := f.packNow(t.Context()); skipped != nil || f.Progress() != nil {
			t.Errorf("before finalization: skipped %q, progress %v", skipped, f.Progress())
		}
		sh.want(0, 0)

		f.level++
		f.checkpointErr = errBroken
		f.wait(time.Minute)
		wantSkipped(t, f.packNow(t.Context()), "store the cluster level: broken")
		sh.want(0, 0)

		f.checkpointErr = nil
		f.checkpoints = nil
		f.wait(time.Minute)
		sh.want(100, 100)
		if !slices.Equal(f.checkpoints, []covey.ShardID{covey.DirectoryShard}) {
			t.Errorf("checkpoints of %v, want one of the directory", f.checkpoints)
		}
	})
}

func TestConversionsGoFirstAndRest(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		a, b, converted := f.add(1), f.add(2), f.add(3)
		converted.copied = 100
		f.cfg.PackAfter = time.Second
		f.start()
		f.wait((1 + restFactor) * time.Second) // allows one second of work
		a.want(50, 0)
		b.want(50, 0)
		converted.want(100, 0)
	})
}

func TestPassesShareOneEncoder(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		a, b := f.add(1), f.add(2)
		f.start()
		f.wait(5 * time.Minute)
		if e := a.passes[0].Encoder; e == nil || e != b.passes[0].Encoder {
			t.Errorf("got encoders %p and %p, want the same one", e, b.passes[0].Encoder)
		}
	})
}

func TestLongWaitDoesNotCauseLongRest(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		sh := f.add(1)
		sh.cost = time.Hour
		f.start()
		f.wait(time.Minute)
		sh.cost = 0
		f.wait(time.Hour)
		sh.want(100, 100)
	})
}

func TestFirstPassWaitsForStartup(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		sh := f.add(1)
		sh.cost = 0
		f.start()
		f.wait(startDelay - time.Second)
		sh.want(100, 0)
		f.wait(time.Second)
		sh.want(100, 100)
		if age := time.Since(sh.passes[0].Before); age != f.cfg.PackAfter {
			t.Errorf("packed mail older than %v, want %v", age, f.cfg.PackAfter)
		}
	})
}

func TestPassInterval(t *testing.T) {
	for name, tc := range map[string]struct {
		search, packAfter time.Duration
		perHour           int
	}{
		"small node":       {0, 24 * time.Hour, 60},
		"large node":       {300 * time.Millisecond, 24 * time.Hour, 6},
		"short pack_after": {0, 10 * time.Second, 360},
		"tiny pack_after":  {0, time.Nanosecond, 3600},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				for _, sh := range []*fakeShard{f.add(1), f.add(2)} {
					sh.copied, sh.packed = 100, 98
					sh.cost = tc.search
				}
				f.cfg.PackAfter = tc.packAfter
				f.start()
				f.wait(time.Hour)
				if got := len(f.replicas[1].passes); got != tc.perHour {
					t.Errorf("%d passes in an hour, want %d", got, tc.perHour)
				}
			})
		})
	}
}

func TestNewAndReplacedShards(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		restored, removed := f.add(1), f.add(2)
		f.start()
		f.wait(5 * time.Minute)
		restored.want(100, 100)
		restored.installSnapshot()
		removed.installSnapshot()
		current := []*fakeShard{restored, f.add(2), f.add(3)}
		for _, sh := range current {
			sh.cost = 0
		}
		f.wait(pollInterval)
		for _, sh := range current {
			sh.want(100, 100)
		}
		removed.want(0, 0)
	})
}

func TestTroubledShardHoldsUpNoOther(t *testing.T) {
	for name, tc := range map[string]struct {
		err                error
		failing, recovered bool
	}{
		"busy":      {err: errBusy},
		"closed":    {err: covey.Errorf(covey.Unavailable, "closed")},
		"disk full": {err: covey.Errorf(covey.DiskFull, "full"), recovered: true},
		"broken":    {err: errBroken, failing: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				converting, packing, healthy := f.add(1), f.add(2), f.add(3)
				packing.copied = 100
				converting.err, packing.err = tc.err, tc.err
				f.start()
				f.wait(10 * time.Minute)
				healthy.want(100, 100)
				if err := f.recorder.Stats().Failing; (err != nil) != tc.failing {
					t.Errorf("the job's error is %v, want one: %v", err, tc.failing)
				}
				for _, id := range []covey.ShardID{1, 2} {
					if got := slices.Contains(f.checkpoints, id); got != tc.recovered {
						t.Errorf("checkpoint of shard %d: %v, want %v", id, got, tc.recovered)
					}
					if steps := f.replicas[id].steps; steps > 600 {
						t.Errorf("%d attempts in shard %d, want at most one per second", steps, id)
					}
				}
				converting.err, packing.err = nil, nil
				f.wait(5 * time.Minute)
				converting.want(100, 100)
				packing.want(100, 100)
				if err := f.recorder.Stats().Failing; err != nil {
					t.Errorf("the job still fails: %v", err)
				}
			})
		})
	}
}

func TestCorruptPackIsReportedBetweenRarePasses(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		sh := f.add(1)
		sh.cost = maxStepCost
		sh.passErr = storage.ErrCorruptPack
		f.start()
		f.wait(time.Hour)
		if err := f.recorder.Stats().Failing; err == nil || !strings.Contains(err.Error(), "covey check --rebuild-packs") {
			t.Errorf("the job's error is %v, want one that names the repair", err)
		}
	})
}
