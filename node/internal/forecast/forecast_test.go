package forecast

import (
	"encoding/json"
	"math"
	"slices"
	"testing"
	"time"
)

const gib = 1 << 30

var start = time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC) // a Monday

// A load returns the GiB that are written in an hour, counted from start.
type load func(hour int) float64

func steady(perDay float64) load { return func(int) float64 { return perDay / 24 } }

// between writes total GiB evenly from one hour to another.
func between(from, to int, total float64) load {
	return func(hour int) float64 {
		if hour < from || hour >= to {
			return 0
		}
		return total / float64(to-from)
	}
}

// every writes an amount at the end of each period of hours.
func every(hours int, amount float64) load {
	return func(hour int) float64 { return between(hours-1, hours, amount)(hour % hours) }
}

// record returns the samples of a node that has run for some hours under the sum of the loads.
func record(hours int, loads ...load) (samples []Sample) {
	free := 10_000.0
	for hour := 0; hour <= hours; hour++ {
		samples = Add(samples, Sample{start.Add(time.Duration(hour) * time.Hour), int64(free * gib)})
		for _, l := range loads {
			free -= l(hour)
		}
	}
	return samples
}

func TestEstimate(t *testing.T) {
	const week = 7 * 24
	for _, c := range []struct {
		name    string
		samples []Sample
		days    int
		perDay  float64 // GiB
	}{
		{"one sample", record(0), 0, 0},
		{"under three days", record(71, steady(10)), 0, 0},
		{"three days", record(72, steady(10)), 3, 10},
		{"idle", record(week), 7, 0},
		{"shrinking", record(week, steady(-2)), 7, -2},
		{"only the last week counts", record(3*week, steady(1), between(0, 2*week, 28)), 7, 1},
		{"no mail on weekends", record(week, between(0, 5*24, 70)), 7, 10},
		{"daily compression, just after", record(week, steady(10), every(24, -6)), 7, 4},
		{"daily compression, just before", record(week+23, steady(10), every(24, -6)), 7, 4},
		{"compaction frees everything every third day", record(6*24, steady(5), every(72, -15)), 6, 0},
		{"a segment every third day", record(6*24, every(72, 1.0/16)), 6, 1.0 / 48},
		{"an import into a new cluster", record(72, steady(1), between(2, 10, 500)), 3, 1},
		{"an import of two days, then compressed", record(week, steady(1), between(48, 96, 800), between(96, 120, -400)), 7, 1},
		{"a replica is being copied now", record(week, steady(1), between(week-5, week, 2000)), 7, 1},
		{"the disk was enlarged", record(week, steady(10), between(100, 101, -4000)), 7, 10},
		{"a higher rate has lasted four days", record(week, between(3*24, week, 280)), 7, 40},
		{"the node was stopped for two days", slices.Delete(record(week, steady(10)), 49, 96), 6, 10},
	} {
		got := Estimate(c.samples, c.samples[len(c.samples)-1].Time)
		if perDay := float64(got.PerDay) / gib; got.Days != c.days || math.Abs(perDay-c.perDay) > 0.001 {
			t.Errorf("%s: got %.3f GiB per day over %d days, want %.3f over %d", c.name, perDay, got.Days, c.perDay, c.days)
		}
	}
}

func TestEstimateIgnoresSamplesFromOtherTimes(t *testing.T) {
	samples := record(7*24, steady(10))
	for _, now := range []time.Time{start.Add(-day), start.Add(30 * day)} {
		if got := Estimate(samples, now); got != (Trend{}) {
			t.Errorf("at %v: got %+v, want no trend", now, got)
		}
	}
}

func TestAddKeepsTheListBoundedAndOrdered(t *testing.T) {
	var samples []Sample
	for i := range 1000 {
		samples = Add(samples, Sample{Time: start.Add(time.Duration(i) * time.Second)})
	}
	if len(samples) != maxSamples {
		t.Errorf("got %d samples, want %d", len(samples), maxSamples)
	}
	if got := Add(record(10), Sample{Time: start.Add(3 * time.Hour)}); len(got) != 4 {
		t.Errorf("after the clock was set back: got %v, want 4 samples", got)
	}
	if got := Add(record(10), Sample{Time: start.Add(30 * day)}); len(got) != 1 {
		t.Errorf("after a month: got %v, want 1 sample", got)
	}
}

func TestDaysLeft(t *testing.T) {
	for _, c := range []struct {
		perDay, free int64
		days         float64
		ok           bool
	}{{100, 1241, 12.5, true}, {100, -5, 0, true}, {0, 1000, 0, false}, {-100, 1000, 0, false}} {
		if days, ok := (Trend{Days: 7, PerDay: c.perDay}).DaysLeft(c.free); days != c.days || ok != c.ok {
			t.Errorf("%d bytes at %d per day: got %v, %v, want %v, %v", c.free, c.perDay, days, ok, c.days, c.ok)
		}
	}
}

// The samples come from a file, and a result that is not finite could not be encoded in a status.
func FuzzEstimate(f *testing.F) {
	seed, _ := json.Marshal(record(80, steady(1)))
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		var samples []Sample
		if json.Unmarshal(b, &samples) != nil {
			return
		}
		trend := Estimate(samples, start.Add(4*day))
		if days, _ := trend.DaysLeft(gib); !(days >= 0 && days <= gib) || trend.Days > Week {
			t.Errorf("got %+v and %v days", trend, days)
		}
	})
}
