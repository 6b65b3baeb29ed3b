package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/cmd/covey/internal/model"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

var (
	modelSeed     = flag.Uint64("model.seed", 0, "run only this seed in TestModel, or start with it")
	modelSeeds    = flag.Uint64("model.seeds", 0, "number of seeds of TestModel (default 3 in the long tests, otherwise 1)")
	modelFor      = flag.Duration("model.for", 0, "start no further seeds after this time")
	modelParallel = flag.Int("model.parallel", 16, "number of sequences that run concurrently; each mostly waits for queues")
	modelShrink   = flag.Duration("model.shrink", time.Minute, "time to spend on shortening a failing sequence")
	modelSteps    = flag.String("model.steps", "", "sequence for TestModelReplay")
	modelPages    = flag.Int("model.pages", 2, "number of items in every page and batch; 0 for the normal sizes")
	modelLog      = flag.Bool("model.log", false, "print the logs of the nodes")
)

// TestModel compares the whole product with a model of people, on random sequences of operations and
// on the sequences that once failed. It is in this package because several commands do more than call
// one admin operation.
func TestModel(t *testing.T) {
	files, err := filepath.Glob("testdata/model/*.steps")
	if err != nil || len(files) == 0 {
		t.Fatalf("no sequences: %v", err)
	}
	first, seeds := cmp.Or(*modelSeed, 1), cmp.Or(*modelSeeds, 3)
	if *modelSeed > 0 {
		files, seeds = nil, cmp.Or(*modelSeeds, 1)
	}
	// A quick run has one seed, and every fifth sequence.
	quick := servertest.Quick() && *modelSeed == 0 && *modelSeeds == 0
	if quick {
		seeds = 1
	}
	runner, started := modelRunner(t), time.Now()

	// Unlike with t.Parallel, the number of concurrent subtests is not limited by the number of CPUs.
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, *modelParallel)
	start := func(name string, test func(*testing.T)) {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
	for seed := first; seed < first+seeds && (*modelFor == 0 || time.Since(started) < *modelFor); seed++ {
		start(fmt.Sprint("seed", seed), func(t *testing.T) { runner.Seed(t, seed) })
		if !quick {
			start(fmt.Sprint("hosting", seed), func(t *testing.T) { runner.HostingSeed(t, seed) })
		}
	}
	for i, file := range files {
		if quick && i%5 != 4 {
			continue
		}
		start(strings.TrimSuffix(filepath.Base(file), ".steps"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			runner.Replay(t, string(text))
		})
	}
}

func TestModelReplay(t *testing.T) {
	if *modelSteps == "" {
		t.Skip("with -model.steps")
	}
	modelRunner(t).Replay(t, *modelSteps)
}

func modelRunner(t *testing.T) model.Runner {
	pagesize.Set(t, *modelPages)
	r := model.Runner{ShrinkTime: *modelShrink, Command: func(ctx context.Context, args ...string) (string, error) {
		var out, errs strings.Builder
		if code := run(ctx, args, stdio{strings.NewReader(""), &out, &errs, environOf(t)}); code != 0 {
			return "", fmt.Errorf("status %d: %s%s", code, &out, &errs)
		}
		return out.String(), nil
	}}
	if *modelLog {
		r.Log = os.Stderr
	}
	return r
}
