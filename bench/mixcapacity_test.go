package bench

import "testing"

// The search ends within a tenth of what a server can do, whatever that is.
func TestSearchForTheCapacity(t *testing.T) {
	for name, tt := range map[string]struct{ able, most, want float64 }{
		"more than the profile's":  {5.3, 1000, 5.3},
		"less":                     {0.13, 1000, 0.13},
		"just the first":           {1, 1000, 1},
		"all that can be asked of": {1e9, 70, 70},
		"nothing":                  {0, 1000, 0},
	} {
		for _, first := range []float64{1, 0.5, 8} {
			var done []MixLoad
			for {
				load, more := search(done, first, tt.most)
				if !more {
					break
				}
				if done = append(done, MixLoad{Load: load, Pass: load <= tt.able}); len(done) > 20 {
					t.Fatalf("%s: no end: %v", name, done)
				}
			}
			got := 0.0
			if best := capacity(done); best != nil {
				got = best.Load
			}
			if got > tt.want || got < tt.want/searchPrecision {
				t.Errorf("%s from %g on: %g, want %g, after %d loads", name, first, got, tt.want, len(done))
			}
		}
	}
}

func TestLuckIsNoCapacity(t *testing.T) {
	done := []MixLoad{{Load: 1, Pass: true}, {Load: 2}, {Load: 4, Pass: true}}
	if best := capacity(done); best == nil || best.Load != 1 {
		t.Errorf("%+v, want the load that all below passed", best)
	}
}
