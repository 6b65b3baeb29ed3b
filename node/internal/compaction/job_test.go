package compaction

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// A testNode has no shards, and a compactor that runs until it is given a result.
type testNode struct {
	*runner
	results  chan storage.CompactResult
	steps    []string
	saved    Erasure
	before   uint64 // of the latest call of Compact
	installs uint64
}

func newTestNode(t *testing.T, local Local) *testNode {
	n := &testNode{results: make(chan storage.CompactResult)}
	local.Shards = func() map[covey.ShardID]storage.State { return nil }
	if local.CatchUp == nil {
		local.CatchUp = func(context.Context, covey.ShardID) error { return nil }
	}
	if local.Pack == nil {
		local.Pack = func(context.Context, func(int, int)) []string { return nil }
	}
	local.AddChecksums = func(context.Context, func(int, int)) []string { return nil }
	local.Installs = func() uint64 { return n.installs }
	local.Save = func(e Erasure) error {
		n.saved = e
		return nil
	}
	local.CheckSpace = func() error { return nil }
	local.Compact = func(ctx context.Context, o storage.CompactOptions) (storage.CompactResult, error) {
		n.steps = append(n.steps, map[bool]string{false: "compact", true: "erase"}[o.Erase])
		if n.before = o.Before; o.Erase {
			o.Sealed(cmp.Or(o.Before, 42))
		}
		select {
		case r := <-n.results:
			return r, nil
		case <-ctx.Done():
			return storage.CompactResult{}, ctx.Err()
		}
	}
	local.EraseFiles = func(context.Context, func(int, int)) ([]string, error) {
		n.steps = append(n.steps, "files")
		return nil, nil
	}
	n.runner = newRunner(local, slog.New(slog.DiscardHandler))
	go n.run(t.Context()) // synctest waits for it
	return n
}

func (n *testNode) want(t *testing.T, state admin.CompactState, steps ...string) admin.NodeCompaction {
	t.Helper()
	synctest.Wait()
	got := slices.Clone(n.steps) // before report, whose lock orders this read before the job's next step
	j := n.report().Job
	if j.State != state || !slices.Equal(got, steps) {
		t.Fatalf("job %+v after %q, want %s after %q", j, got, state, steps)
	}
	return j
}

func TestRequestRestartsRunningJob(t *testing.T) {
	d := directorytest.New(t)
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, Local{Directory: d})
		n.stop()
		n.want(t, admin.CompactIdle)
		n.start(request{Erase: true})
		n.want(t, admin.CompactRunning, "erase")
		n.start(request{}) // must not end the erasure
		n.want(t, admin.CompactRunning, "erase", "erase")
		n.results <- storage.CompactResult{}
		n.want(t, admin.CompactDone, "erase", "erase", "files")

		n.steps = nil
		n.start(request{})
		n.want(t, admin.CompactRunning, "compact")
		n.stop()
		n.want(t, admin.CompactStopped, "compact")
	})
}

func TestJobReportsWhatItSkipped(t *testing.T) {
	d := directorytest.New(t)
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, Local{Directory: d, CatchUp: func(context.Context, covey.ShardID) error { return covey.Errorf(covey.Unavailable, "no leader") }})
		n.start(request{Erase: true})
		<-time.After(catchUpTimeout / 2)
		n.want(t, admin.CompactRunning)
		skipped := []storage.SkippedSegment{{Number: 7, Reason: "held"}}
		for i := range maxSkipped {
			skipped = append(skipped, storage.SkippedSegment{Number: 8, Reason: fmt.Sprint("reason ", i)})
		}
		n.results <- storage.CompactResult{Skipped: skipped}
		got := n.want(t, admin.CompactIncomplete, "erase", "files").Skipped
		if len(got) != maxSkipped+1 || got[0] != "the directory is behind: no leader" || got[1] != "segment 7: held" || !strings.HasPrefix(got[maxSkipped], "2 more") {
			t.Errorf("skipped %q", got)
		}
	})
}

func TestErasureContinuesAfterARestart(t *testing.T) {
	d := directorytest.New(t)
	var n *testNode
	synctest.Test(t, func(t *testing.T) {
		n = newTestNode(t, Local{Directory: d})
		<-time.After(time.Hour)
		n.start(request{Erase: true})
		n.want(t, admin.CompactRunning, "erase")
	})
	saved := n.saved
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, Local{Directory: d, Unfinished: saved})
		if j := n.want(t, admin.CompactRunning, "erase"); n.before != 42 || !j.Erase || !j.Started.Equal(time.Now().Add(time.Hour)) {
			t.Errorf("job %+v erases below segment %d", j, n.before)
		}
		n.start(request{Erase: true}) // a new request covers later purges too
		if n.want(t, admin.CompactRunning, "erase", "erase"); n.before != 0 {
			t.Errorf("a new erasure stops at segment %d", n.before)
		}
		n.stop()
		if n.want(t, admin.CompactStopped, "erase", "erase"); n.saved.Before != 0 {
			t.Errorf("a stopped erasure would be continued: %+v", n.saved)
		}
	})
}

func TestErasureIsIncompleteAfterASnapshot(t *testing.T) {
	d := directorytest.New(t)
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, Local{Directory: d})
		n.installs++
		n.start(request{Erase: true})
		n.results <- storage.CompactResult{}
		n.want(t, admin.CompactDone, "erase", "files")
		n.installs++
		n.want(t, admin.CompactIncomplete, "erase", "files")
	})
}

func TestRecoverableMailIsCountedOncePerShard(t *testing.T) {
	one := admin.DeletedTotal{Messages: 1, Bytes: 10}
	got := combine([]report{
		{},
		{Recoverable: map[covey.ShardID]admin.DeletedTotal{1: one, 2: one}, RemovedAccounts: 4},
		{Recoverable: map[covey.ShardID]admin.DeletedTotal{2: one, 3: one}, RemovedAccounts: 4},
	})
	if got.Recoverable != (admin.DeletedTotal{Messages: 3, Bytes: 30}) || got.RemovedAccounts != 4 {
		t.Errorf("got %+v", got)
	}
}

func TestSkippedSegmentsAreGroupedByReason(t *testing.T) {
	skipped := []storage.SkippedSegment{{Number: 27, Reason: "held"}, {Number: 28, Reason: "corrupt"}, {Number: 31, Reason: "held"}}
	for i := range uint64(maxNamedSegments + 2) {
		skipped = append(skipped, storage.SkippedSegment{Number: 100 + i, Reason: "no space"})
	}
	var log strings.Builder
	got := newRunner(Local{}, slog.New(slog.NewTextHandler(&log, nil))).groupSkipped(skipped)
	if len(got) != 3 || got[0] != "segments 27, 31: held" || got[1] != "segment 28: corrupt" || !strings.HasSuffix(got[2], "118, 119 and 2 more: no space") {
		t.Errorf("got %q", got)
	}
	if strings.Count(log.String(), "\n") != 2 || !strings.Contains(log.String(), "segment 120: no space") {
		t.Errorf("logged %q", &log)
	}
}

func TestErasureSurvivesInterruptedAndSkippedPacking(t *testing.T) {
	d := directorytest.New(t)
	var n *testNode
	synctest.Test(t, func(t *testing.T) {
		n = newTestNode(t, Local{Directory: d, Pack: func(ctx context.Context, progress func(int, int)) []string {
			progress(1, 4)
			<-ctx.Done()
			return nil
		}})
		n.start(request{Erase: true})
		if got, want := n.want(t, admin.CompactRunning).Summary(), "erasing: packing mail (1 of 4 shards)"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		skipped := []string{"not packed"}
		n := newTestNode(t, Local{Directory: d, Unfinished: n.saved, Pack: func(context.Context, func(int, int)) []string { return skipped }})
		n.want(t, admin.CompactRunning, "erase")
		n.results <- storage.CompactResult{}
		if got := n.want(t, admin.CompactIncomplete, "erase", "files").Skipped; !slices.Equal(got, skipped) {
			t.Errorf("skipped %q, want %q", got, skipped)
		}
	})
}
