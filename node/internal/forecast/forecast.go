// Package forecast estimates how fast a disk fills, from samples of its free space over the last
// week. It does no I/O and reads no clock.
//
// Free space does not fall steadily. Compression and compaction give some back every day, and an
// import, a new replica or a larger disk changes it once. The estimate therefore compares samples
// that are a day apart, and leaves out days that are unlike the others. It cannot tell a lasting
// change in the rate from a single event until the change has lasted half a week.
package forecast

import (
	"math"
	"slices"
	"time"
)

const (
	// Interval is how often a sample should be added.
	Interval = time.Hour
	// Week is the most days that a Trend covers.
	Week = 7

	day = 24 * time.Hour
	// minDays is the fewest days among which one can be recognized as an outlier.
	minDays = 3
	// maxAge leaves a day for gaps, because the node takes no samples while it is stopped.
	maxAge     = (Week + 1) * day
	maxSamples = int(maxAge / Interval)

	// A day is an outlier if its change is more than outlierFactor times the median. The log grows by
	// whole segments, which a small node starts only on some days, so changes up to minOutlier bytes
	// always count.
	outlierFactor = 4
	minOutlier    = 128 << 20
)

// A Sample is the free space of a disk at one time.
type Sample struct {
	Time time.Time `json:"time"`
	Free int64     `json:"free"` // bytes
}

// Add returns a new list with s after the samples that are still useful. Samples that are not older
// than s are dropped, because the clock has been set back.
func Add(samples []Sample, s Sample) []Sample {
	kept := slices.DeleteFunc(slices.Clone(samples), func(old Sample) bool {
		return !old.Time.Before(s.Time) || s.Time.Sub(old.Time) > maxAge
	})
	kept = append(kept, s)
	return kept[max(len(kept)-maxSamples, 0):]
}

// A Trend is the recent growth of a disk's contents. The zero value means too little history.
type Trend struct {
	Days   int   // days of history that it is based on
	PerDay int64 // bytes; negative if the contents shrink
}

// A change is the growth between two samples that are at least a day apart.
type change struct{ bytes, days float64 }

func (c change) magnitude() float64 { return math.Abs(c.bytes / c.days) }

// Estimate returns the trend of samples, which are oldest first.
func Estimate(samples []Sample, now time.Time) Trend {
	changes := dailyChanges(samples, now)
	if len(changes) < minDays {
		return Trend{}
	}
	magnitudes := make([]float64, len(changes))
	for i, c := range changes {
		magnitudes[i] = c.magnitude()
	}
	slices.Sort(magnitudes)
	limit := max(outlierFactor*magnitudes[(len(magnitudes)-1)/2], minOutlier)
	// Use the mean of the remaining days, because their median would ignore weekends.
	var sum change
	for _, c := range changes {
		if c.magnitude() <= limit {
			sum.bytes, sum.days = sum.bytes+c.bytes, sum.days+c.days
		}
	}
	return Trend{Days: len(changes), PerDay: int64(sum.bytes / sum.days)}
}

// dailyChanges steps back from the newest sample, a day at a time.
func dailyChanges(samples []Sample, now time.Time) (changes []change) {
	var end Sample
	for _, s := range slices.Backward(samples) {
		switch elapsed := end.Time.Sub(s.Time); {
		case s.Time.After(now) || now.Sub(s.Time) > maxAge || len(changes) == Week:
		case end.Time.IsZero():
			end = s
		case elapsed >= day-Interval/2:
			changes = append(changes, change{bytes: float64(s.Free) - float64(end.Free), days: float64(elapsed) / float64(day)})
			end = s
		}
	}
	return changes
}

// DaysLeft returns how long the free bytes last, rounded up to a tenth of a day. It reports false
// if the contents are not known to grow.
func (t Trend) DaysLeft(free int64) (days float64, ok bool) {
	if t.PerDay <= 0 {
		return 0, false
	}
	return math.Ceil(10*float64(max(free, 0))/float64(t.PerDay)) / 10, true
}
