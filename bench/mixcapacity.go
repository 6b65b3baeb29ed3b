package bench

import "math"

const (
	minLoad         = 0.01
	searchPrecision = 1.1 // the search ends when the lowest failing load is at most this multiple of the highest passing one
)

// bracket returns the lowest load that failed, and the highest load below it that passed. Either is
// 0 if there is no such load. A pass above a failed load is treated as luck and ignored.
func bracket(done []MixLoad) (passed, failed float64) {
	for _, l := range done {
		if !l.Pass && (failed == 0 || l.Load < failed) {
			failed = l.Load
		}
	}
	for _, l := range done {
		if l.Pass && (failed == 0 || l.Load < failed) {
			passed = max(passed, l.Load)
		}
	}
	return passed, failed
}

// search returns the next load to try in a capacity search, which starts at the load given by first
// and never exceeds limit. The boolean result is false once the capacity is known.
func search(done []MixLoad, first, limit float64) (load float64, more bool) {
	passed, failed := bracket(done)
	switch {
	case len(done) == 0:
		return min(first, limit), true
	case failed == 0:
		return min(2*passed, limit), passed < limit
	case passed == 0:
		return failed / 2, failed/2 >= minLoad
	}
	return math.Sqrt(passed * failed), failed > searchPrecision*passed
}

// next returns the load that follows the completed ones, or false if the run is finished.
func (c *MixConfig) next(done []MixLoad) (load float64, more bool) {
	if c.Capacity {
		return search(done, c.Loads[0], min(maxLoad, maxRate/c.profile().rate(c.Users, c.Compression)))
	}
	if len(done) >= len(c.Loads) {
		return 0, false
	}
	return c.Loads[len(done)], true
}

// isLowerBound reports whether the measured capacity is only a lower bound: the server passed every
// load, or failed only because of the generator's limits.
func isLowerBound(done []MixLoad) bool {
	_, failed := bracket(done)
	for _, l := range done {
		if l.Load == failed && !l.Pass && !l.Own {
			return false
		}
	}
	return true
}

// capacity returns the highest passing load as defined by bracket, or nil.
func capacity(done []MixLoad) *MixLoad {
	passed, _ := bracket(done)
	for i := range done {
		if done[i].Pass && done[i].Load == passed {
			return &done[i]
		}
	}
	return nil
}
