package storage

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/covey-mail/covey/storage/seglog"
)

const (
	// extentOverhead is the per-extent overhead of a copied body in the log. If it were ignored, a
	// segment of small bodies would always look half dead.
	extentOverhead = 48

	// A delivery command also holds the envelope and a summary, about commandOverhead bytes. They
	// do not count as dead space until the segment is freshFor old. Otherwise small messages would
	// be copied as soon as they had arrived, although many are about to be deleted.
	commandOverhead = 1 << 10
	freshFor        = 24 * time.Hour

	// Background passes keep dead space under 1/deadDivisor of the log, and Compact under
	// 1/manualDeadDivisor. No segment with a smaller share of dead space is copied, which limits
	// the bytes copied per byte freed.
	deadDivisor       = 5
	manualDeadDivisor = 10

	// When disk space is low, a segment is compacted if more than 1/minGainDivisor of it can be
	// freed.
	minGainDivisor = 32

	// How long background passes and Compact leave a segment alone after finding corruption in it.
	repairDelay       = 10 * time.Minute
	manualRepairDelay = 2 * time.Second

	// maxCandidates limits the segments that one survey selects for compaction, and for compression.
	maxCandidates = 1024
)

// A LogUsage describes the disk space of a node's log, in bytes.
type LogUsage struct {
	Live int64 // bodies in use, including recoverable mail, before compression
	Disk int64 // all segments as stored, without the space allocated ahead for the active one
	Dead int64 // the part of Disk that holds purged mail and obsolete commands; an estimate

	CompressedSize int64 // the compressed segments before compression
	CompressedDisk int64 // the same segments as stored

	Segments   int
	Compressed int // number of compressed segments
}

// A candidate is a segment that is being considered for compaction.
type candidate struct {
	seglog.SegmentInfo
	live Usage
	dead int64   // bytes on disk that hold nothing live
	gain int64   // bytes that compaction would free in the end; negative if it would use more
	rank float64 // the highest is compacted first
}

// cost returns the space that the live bodies would occupy after copying. Copies are not compressed.
func (s candidate) cost() int64 { return s.live.Bytes + s.live.Extents*extentOverhead }

// stored estimates how much of the file is taken by n bytes of the segment.
func (s candidate) stored(n int64) int64 {
	if !s.Compressed {
		return n
	}
	return int64(float64(n) * float64(s.Disk) / float64(s.Size))
}

// A policy holds what one survey knows about the node.
type policy struct {
	now         time.Time
	compression bool
	short       bool   // the disk is full or nearly full
	manual      bool   // the operator asked for everything to be done now
	before      uint64 // only segments with lower numbers are selected
}

// assess works out what compacting a segment would achieve. It also reports whether that is worth
// doing regardless of the other segments.
func (p policy) assess(info seglog.SegmentInfo, live Usage) (s candidate, always bool) {
	s = candidate{SegmentInfo: info, live: live}
	// The copies need a segment header too, so the header does not count as a gain.
	unused := s.Size - s.Header - s.cost()
	fresh := !s.Sealed || !s.Compressed && p.now.Sub(s.Modified) < freshFor
	if fresh && !p.manual && !p.short {
		unused -= live.Extents * commandOverhead
	}
	s.dead = s.stored(max(unused, 0))
	kept := s.stored(s.cost())
	s.gain = s.dead
	if s.Compressed && !p.compression {
		s.gain -= s.cost() - kept
		kept = s.cost()
	}
	disk := s.stored(s.Size)
	return s, 2*kept < disk || p.short && s.gain > disk/minGainDivisor
}

// rank orders segments by the bytes freed per byte copied, weighted by age. A young segment is left
// a little longer because it is still losing mail, whereas an old one will not get any cheaper.
func (p policy) rank(s candidate) float64 {
	rank := float64(s.gain) / float64(s.cost()+1)
	if p.short {
		return rank
	}
	return rank * math.Sqrt(float64(p.before-s.Number))
}

// A survey is the result of looking at every segment once.
type survey struct {
	policy
	compact  []candidate // best first
	compress []uint64    // segments that are due, oldest first
	waiting  int64       // size of the oldest segment that is due, even if there is no space for it
	backlog  int64       // bytes in all sealed segments that are not compressed
}

// survey updates the usage figures and selects the segments to work on.
func (c *Compactor) survey(p policy) (survey, error) {
	if err := c.ledger.update(c.cfg.Shards()); err != nil {
		return survey{}, err
	}
	divisor := int64(deadDivisor)
	if p.manual {
		divisor = manualDeadDivisor
	}
	v := survey{policy: p}
	var u LogUsage
	var required, optional []candidate
	var excess int64 // dead space in sealed segments, less what is tolerated
	for info := range c.cfg.Log.Walk {
		s, always := p.assess(info, c.ledger.live[info.Number])
		u.Live += s.live.Bytes
		u.Dead += s.dead
		if !s.Sealed || s.Number >= p.before {
			continue
		}
		c.noteUncompressed(&v, info)
		excess += s.dead - s.Disk/divisor
		if s.Held || c.awaitsRepair(s, p) {
			continue
		}
		if s.rank = p.rank(s); always {
			required = keepBest(required, s)
		} else if s.gain >= s.Disk/divisor {
			optional = keepBest(optional, s)
		}
	}
	c.publish(u)
	// Removing dead space also shrinks the log, and with it the dead space that is tolerated.
	for _, s := range required {
		excess -= s.dead - s.dead/divisor
	}
	for _, s := range best(optional) {
		if excess <= 0 {
			break
		}
		required = append(required, s)
		if !s.Lacked {
			excess -= s.dead - s.dead/divisor
		}
	}
	v.compact = best(required)
	return v, nil
}

// keepBest appends s to list, and drops the worst candidates when the list gets long.
func keepBest(list []candidate, s candidate) []candidate {
	if len(list) == 2*maxCandidates {
		list = best(list)
	}
	return append(list, s)
}

// best sorts candidates by rank, and returns at most maxCandidates of them. Those that cannot be
// removed yet come last, so that they do not displace the others.
func best(list []candidate) []candidate {
	key := func(s candidate) float64 {
		if s.Lacked {
			return math.Inf(-1)
		}
		return s.rank
	}
	slices.SortStableFunc(list, func(a, b candidate) int { return cmp.Compare(key(b), key(a)) })
	return list[:min(len(list), maxCandidates)]
}

// A corruption records that a corrupt body could not be copied out of a segment.
type corruption struct {
	at   time.Time
	left Usage // what remained in the segment
}

// awaitsRepair reports whether it is too early to try a corrupt segment again. Without another
// replica it is never repaired, and each attempt logs an error. A change in usage may mean that it
// was repaired, but the repair may also have come before the usage was recorded.
func (c *Compactor) awaitsRepair(s candidate, p policy) bool {
	delay := repairDelay
	if p.manual {
		delay = manualRepairDelay
	}
	found, ok := c.corrupt[s.Number]
	return ok && found.left == s.live && p.now.Sub(found.at) < delay
}

// publish completes the usage figures and makes them visible to Usage and in the metrics.
func (c *Compactor) publish(u LogUsage) {
	t := c.cfg.Log.Totals()
	u.Disk, u.CompressedSize, u.CompressedDisk, u.Segments, u.Compressed = t.Disk, t.CompressedSize, t.CompressedDisk, t.Segments, t.Compressed
	c.usage.Store(&u)
	c.metrics.LogBytes.Set(float64(u.Disk))
	c.metrics.LiveBytes.Set(float64(u.Live))
}

// Usage returns the log's use of disk space as of the last pass. It does not block. Run takes the
// first measurement when it starts; until then, the result is zero.
func (c *Compactor) Usage() LogUsage {
	if u := c.usage.Load(); u != nil {
		return *u
	}
	return LogUsage{}
}

// selectFitting returns the segments whose live bodies together fit in the free disk space. Copying
// only part of a segment would free nothing and would use up the space needed to delete mail. If
// only some segments fit, it also returns the free space required by the largest one that does not.
func (c *Compactor) selectFitting(v survey) (fit []candidate, need int64) {
	free, short := c.cfg.Space()
	if !short {
		return v.compact, 0
	}
	free -= free / 16 // the databases grow too
	spare := c.cfg.Log.Newest().Spare
	for _, s := range v.compact {
		want := s.cost()
		if want > s.Disk && want > spare && v.waiting > 0 {
			continue // the copies would use more space than they free, and earlier ones still do
		}
		if want > free+spare {
			need = max(need, want+want/8)
			continue
		}
		fit = append(fit, s)
		free, spare = free-max(want-spare, 0), max(spare-want, 0)
	}
	if len(fit) == 0 {
		return nil, 0
	}
	return fit, need
}
