package bench

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"
)

// A Moment holds the results for one group of users during one second of a run. An operation counts
// in the second in which it ended. Latencies are in milliseconds and cover only successful
// operations.
type Moment struct {
	Second int     `json:"second"`          // starts at 0
	Group  string  `json:"group,omitempty"` // group label; empty for all users
	Done   int64   `json:"done"`
	Failed int64   `json:"failed"`
	P50    float64 `json:"p50_ms"`
	P99    float64 `json:"p99_ms"`
	Max    float64 `json:"max_ms"`
}

// A Gap is the longest interval without a successful operation, including the time before the first
// success and after the last. Its resolution is limited by the rate of operations.
type Gap struct {
	Seconds float64 `json:"seconds"`
	From    float64 `json:"from"` // seconds since the start of the run
}

// Group holds the results for one group of users.
type Group struct {
	Label  string `json:"label"`
	Done   int64  `json:"done"`
	Failed int64  `json:"failed"`
	Gap    Gap    `json:"gap"`
}

// maxMoments limits the length of the timeline in a Result.
const maxMoments = 1 << 20

// A timeline collects results per second, for all users and for each group. It is not safe for
// concurrent use.
type timeline struct {
	begin   time.Time
	groupOf []int32  // group index of each user (its index in series minus 1); nil without groups
	series  []series // all users, then each group
	keep    bool     // whether to record moments
	second  int      // the current second
	moments []Moment
	dropped bool // there were more than maxMoments
}

// A series is one group's part of a timeline.
type series struct {
	label        string
	done, failed int64
	last         time.Time // time of the last success; initially the start of the run
	gap          time.Duration
	gapFrom      time.Time
	latencies    []time.Duration // latencies of successful operations in the current second
	failedNow    int64           // failures in the current second
}

func newTimeline(cfg Config) *timeline {
	labels, groupOf := newNames(cfg).labels(cfg.Groups, cfg.Users)
	t := &timeline{groupOf: groupOf, series: make([]series, 1+len(labels)), keep: cfg.Timeline != nil}
	for i, label := range labels {
		t.series[i+1].label = label
	}
	return t
}

func (t *timeline) start(at time.Time) {
	t.begin = at
	for i := range t.series {
		t.series[i].last, t.series[i].gapFrom = at, at
	}
}

func (t *timeline) add(op *operation, err error) {
	if t.begin.IsZero() {
		return // the timeline was not started
	}
	t.advance(op.ended)
	t.series[0].add(op, err, t.keep)
	if t.groupOf != nil && t.groupOf[op.user] >= 0 {
		t.series[t.groupOf[op.user]+1].add(op, err, t.keep)
	}
}

func (s *series) add(op *operation, err error, keep bool) {
	if err != nil {
		s.failed++
		s.failedNow++
		return
	}
	s.done++
	s.extendGap(op.ended)
	if keep {
		s.latencies = append(s.latencies, op.ended.Sub(op.planned))
	}
}

// extendGap records that no operation succeeded between the last success and the given time.
// Operations may be recorded slightly out of order.
func (s *series) extendGap(at time.Time) {
	if gap := at.Sub(s.last); gap > s.gap {
		s.gap, s.gapFrom = gap, s.last
	}
	if at.After(s.last) {
		s.last = at
	}
}

// advance appends the results of every second that has fully elapsed to t.moments.
func (t *timeline) advance(now time.Time) {
	for ; t.keep && t.begin.Add(time.Duration(t.second+1)*time.Second).Before(now); t.second++ {
		t.close()
	}
}

// close appends the results of the current second to t.moments.
func (t *timeline) close() {
	for i := range t.series {
		s := &t.series[i]
		slices.Sort(s.latencies)
		if m := s.moment(t.second); len(t.moments) < maxMoments {
			t.moments = append(t.moments, m)
		} else {
			t.dropped = true
		}
		s.latencies, s.failedNow = s.latencies[:0], 0
	}
}

func (s *series) moment(second int) Moment {
	m := Moment{Second: second, Group: s.label, Done: int64(len(s.latencies)), Failed: s.failedNow}
	if n := len(s.latencies); n > 0 {
		ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
		m.P50, m.P99, m.Max = ms(s.latencies[(n-1)/2]), ms(s.latencies[(n-1)*99/100]), ms(s.latencies[n-1])
	}
	return m
}

// finish ends the timeline. A final partial second is included if any operation ended in it.
func (t *timeline) finish(at time.Time) {
	t.advance(at)
	if all := &t.series[0]; t.keep && (len(all.latencies) > 0 || all.failedNow > 0) {
		t.close()
	}
	for i := range t.series {
		t.series[i].extendGap(at)
	}
}

// groups returns the longest gap for all users and the results for each group.
func (t *timeline) groups() (all Gap, list []Group) {
	gap := func(s *series) Gap { return Gap{s.gap.Seconds(), s.gapFrom.Sub(t.begin).Seconds()} }
	for i := range t.series[1:] {
		s := &t.series[i+1]
		list = append(list, Group{s.label, s.done, s.failed, gap(s)})
	}
	return gap(&t.series[0]), list
}

// WriteMoments writes a human-readable timeline to w, one line per moment.
func WriteMoments(w io.Writer, list ...Moment) error {
	for _, m := range list {
		label := m.Group
		label = cmp.Or(label, "all")
		if _, err := fmt.Fprintf(w, "%6d  %-10s %7d %7d %9.2f %9.2f %9.2f\n", m.Second, label, m.Done, m.Failed, m.P50, m.P99, m.Max); err != nil {
			return err
		}
	}
	return nil
}

// MomentsHead is the header line for WriteMoments.
const MomentsHead = "second  group         done  failed    p50 ms    p99 ms    max ms\n"
