package bench

import (
	"math"
	"math/bits"
	"time"
)

// A histogram counts latencies in fixed memory. It has 128 buckets per doubling, so a quantile is
// at most 1% too high for values from a nanosecond to an hour. Larger values go into the last
// bucket. The zero value is empty. It is not safe for concurrent use.
type histogram struct {
	counts [buckets]int64
	n      int64
	max    time.Duration
}

const (
	subBits    = 7
	subBuckets = 1 << subBits
	maxBits    = 42 // the largest latency is 2^42 ns, or 73 minutes
	buckets    = (maxBits-subBits-1)*subBuckets + 2*subBuckets
)

// bucket returns the index of the bucket for v. Each value below 256 ns has its own bucket. Above
// that, each doubling of the value is divided into 128 buckets.
func bucket(v time.Duration) int {
	u := min(uint64(max(v, 0)), 1<<maxBits-1)
	if u < 2*subBuckets {
		return int(u)
	}
	shift := bits.Len64(u) - (subBits + 1)
	return shift*subBuckets + int(u>>shift)
}

// highest returns the largest value in bucket i.
func highest(i int) time.Duration {
	if i < 2*subBuckets {
		return time.Duration(i)
	}
	shift := i/subBuckets - 1
	return time.Duration(i-shift*subBuckets+1)<<shift - 1
}

func (h *histogram) add(v time.Duration) {
	h.counts[bucket(v)]++
	h.n++
	h.max = max(h.max, v)
}

// quantile returns the q-quantile, rounded up, or 0 if the histogram is empty.
func (h *histogram) quantile(q float64) time.Duration {
	const epsilon = 1e-9 // absorbs rounding error: 0.999 × 1,000 must be 999
	rank := int64(math.Ceil(q * float64(h.n) * (1 - epsilon)))
	rank = min(max(rank, 1), h.n)
	var seen int64
	for i, c := range h.counts {
		if seen += c; c > 0 && seen >= rank {
			return min(highest(i), h.max)
		}
	}
	return 0
}
