package model

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// shrinkWidth is the number of candidates that run concurrently. A run mostly waits for queues.
const shrinkWidth = 4

// shrink returns a shorter sequence that fails in the same way. It leaves out ever smaller runs of
// steps (delta debugging), down to single steps, or until the time is up.
func (r Runner) shrink(t *testing.T, best outcome) outcome {
	deadline := time.Now().Add(r.ShrinkTime)
	// improves runs the candidates, and adopts the first that still fails.
	improves := func(candidates ...[]step) bool {
		results := make([]outcome, len(candidates))
		var wg sync.WaitGroup
		for i, steps := range candidates {
			wg.Go(func() { results[i] = r.replay(t, steps) })
		}
		wg.Wait()
		i := slices.IndexFunc(results, func(o outcome) bool { return o.failed == best.failed && o.symptom == best.symptom })
		if i >= 0 {
			best = results[i]
		}
		return i >= 0
	}
	// A single node makes all further runs cheaper.
	if len(best.steps) > 0 && slices.Contains([]string{"cluster", "provider"}, best.steps[0].name) && time.Now().Before(deadline) {
		improves(best.steps[1:])
	}
	for size := len(best.steps) / 2; size > 0; size /= 2 {
		// Late steps go first, because they depend on earlier ones.
		for end := len(best.steps); end > 0 && time.Now().Before(deadline); {
			var candidates [][]step
			next := end
			for ; next > 0 && len(candidates) < shrinkWidth; next -= size {
				candidates = append(candidates, slices.Concat(best.steps[:max(next-size, 0)], best.steps[next:]))
			}
			if before := len(best.steps); improves(candidates...) {
				next = end - (before - len(best.steps))
			}
			end = next
		}
	}
	return best
}
