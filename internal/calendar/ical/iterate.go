package ical

import (
	"iter"
	"slices"
	"sort"
	"time"
)

// maxSteps limits the work on one object to some tens of milliseconds. A step is about the work of
// testing one day against a rule.
const maxSteps = 500_000

// A budget is the number of steps that are left.
type budget int

// spend reports whether n steps were left.
func (b *budget) spend(n int) bool {
	*b = max(-1, *b-budget(n))
	return !b.exhausted()
}

func (b *budget) exhausted() bool { return *b < 0 }

// lastTime is the end of the year 9999.
const lastTime = 253402300799

// between yields the rule's times in s, including both ends, in order. An RRULE counts DTSTART but
// does not yield it. The sequence ends early if the budget runs out.
func (r *rule) between(s span, steps *budget) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		first := r.start
		counted := 0
		if !r.exclusion {
			first++
			counted++
		}
		from := max(s.from, first)
		to := min(s.to, lastTime)
		if from > to {
			return
		}
		seek := from
		if r.count > 0 {
			seek = r.start
		}
		for set := range r.sets(span{seek, to}, steps) {
			i := set.search(from)
			counted += i - set.search(first)
			for ; i < set.len() && !r.isComplete(counted); i++ {
				counted++
				if set.at(i) > to || !steps.spend(1) || !yield(set.at(i)) {
					return
				}
			}
			if r.isComplete(counted) {
				return
			}
		}
	}
}

func (r *rule) isComplete(counted int) bool { return r.count > 0 && counted >= r.count }

// A timeSet holds the times of one interval of a rule: each base with each hour, minute and second.
// They are not listed, because a year may have 31 million.
type timeSet struct {
	bases                   []int64
	hours, minutes, seconds []int
}

var onlyZero = []int{0}

func (s *timeSet) len() int { return len(s.bases) * len(s.hours) * len(s.minutes) * len(s.seconds) }

func (s *timeSet) at(i int) int64 {
	offset := s.seconds[i%len(s.seconds)]
	i /= len(s.seconds)
	offset += minute * s.minutes[i%len(s.minutes)]
	i /= len(s.minutes)
	offset += hour * s.hours[i%len(s.hours)]
	return s.bases[i/len(s.hours)] + int64(offset)
}

// search returns the number of times before t.
func (s *timeSet) search(t int64) int {
	return sort.Search(s.len(), func(i int) bool { return s.at(i) >= t })
}

// pick applies BYSETPOS.
func (s *timeSet) pick(positions []int) *timeSet {
	if positions == nil {
		return s
	}
	var times []int64
	for _, position := range positions {
		i := position - 1
		if position < 0 {
			i = s.len() + position
		}
		if i >= 0 && i < s.len() {
			times = append(times, s.at(i))
		}
	}
	slices.Sort(times)
	return &timeSet{slices.Compact(times), onlyZero, onlyZero, onlyZero}
}

// sets yields the times of each interval that touches s. A set is valid until the next one.
func (r *rule) sets(s span, steps *budget) iter.Seq[*timeSet] {
	set := timeSet{hours: onlyZero, minutes: onlyZero, seconds: onlyZero}
	if r.freq > hourly {
		set.hours = r.hours
	}
	if r.freq > minutely {
		set.minutes = r.minutes
	}
	if r.freq > secondly {
		set.seconds = r.seconds
	}
	return func(yield func(*timeSet) bool) {
		if r.foreign {
			steps.spend(maxSteps + 1)
		}
		origin := r.unitOf(r.start)
		last := r.unitOf(s.to)
		for next := s.from; steps.spend(1 + len(r.positions)); {
			unit := r.unitOf(next)
			unit += mod(origin-unit, r.interval)
			if unit > last {
				return
			}
			set.bases = set.bases[:0]
			end := r.startOf(unit + 1)
			for next = r.startOf(unit); next < end; {
				if !steps.spend(1) {
					return
				}
				if later := r.skip(next); later > next {
					next = later
					continue
				}
				set.bases = append(set.bases, next)
				next = min(next+day, end)
			}
			if !yield(set.pick(r.positions)) {
				return
			}
		}
	}
}

var unitSeconds = [...]int64{secondly: 1, minutely: minute, hourly: hour, daily: day, weekly: 7 * day}

// unitOf numbers the years, months or other units of the frequency, and returns the one that holds t.
func (r *rule) unitOf(t int64) int64 {
	switch r.freq {
	case yearly:
		return int64(unix(t).Year())
	case monthly:
		year, month, _ := unix(t).Date()
		return int64(year)*12 + int64(month-1)
	}
	size := unitSeconds[r.freq]
	return floor(t-r.epoch(), size) / size
}

func (r *rule) startOf(unit int64) int64 {
	switch r.freq {
	case yearly:
		return monthStart(int(unit), time.January)
	case monthly:
		return monthStart(0, time.Month(unit+1))
	}
	return r.epoch() + unit*unitSeconds[r.freq]
}

// epoch returns the start of some week. The year 1970 began on a Thursday.
func (r *rule) epoch() int64 { return int64(r.weekStart-time.Thursday) * day }

// skip returns t if the rule's parts allow it, and otherwise the next time that they might allow.
func (r *rule) skip(t int64) int64 {
	clock := unix(t)
	switch {
	case !allows(r.months, int(clock.Month())):
		return monthStart(clock.Year(), clock.Month()+1)
	case !r.allowsDay(clock):
		return floor(t, day) + day
	case r.freq <= hourly && !allows(r.hours, clock.Hour()):
		return floor(t, hour) + hour
	case r.freq <= minutely && !allows(r.minutes, clock.Minute()):
		return floor(t, minute) + minute
	case r.freq == secondly && !allows(r.seconds, clock.Second()):
		return t + 1
	}
	return t
}

func (r *rule) allowsDay(t time.Time) bool {
	ordinals := r.days[t.Weekday()]
	switch {
	case r.days != nil && ordinals == nil,
		r.monthDays != nil && !dayOfMonth(t).in(r.monthDays),
		r.yearDays != nil && !dayOfYear(t).in(r.yearDays),
		r.weeks != nil && !r.weekOfYear(t).in(r.weeks):
		return false
	case r.freq < monthly || allows(ordinals, 0):
		return true
	case r.freq == monthly || r.months != nil:
		return dayOfMonth(t).inWeeks().in(ordinals)
	}
	return dayOfYear(t).inWeeks().in(ordinals)
}

// A place is a position in a sequence: the number of elements before it and after it.
type place struct{ before, after int }

// in reports whether a set has the place, counted from the start (1) or from the end (-1).
func (p place) in(set []int) bool { return allows(set, p.before+1) || allows(set, -p.after-1) }

// inWeeks returns the place of a day among those with the same weekday.
func (p place) inWeeks() place { return place{p.before / 7, p.after / 7} }

func dayOfMonth(t time.Time) place {
	last := unix(monthStart(t.Year(), t.Month()+1) - day)
	return place{t.Day() - 1, last.Day() - t.Day()}
}

func dayOfYear(t time.Time) place {
	last := unix(monthStart(t.Year()+1, time.January) - day)
	return place{t.YearDay() - 1, last.YearDay() - t.YearDay()}
}

// weekOfYear relies on a week belonging to the year that has its fourth day.
func (r *rule) weekOfYear(t time.Time) place {
	start := r.epoch() + floor(t.Unix()-r.epoch(), 7*day)
	return dayOfYear(unix(start + 3*day)).inWeeks()
}

func allows(set []int, n int) bool {
	_, found := slices.BinarySearch(set, n)
	return found || set == nil
}

func monthStart(year int, month time.Month) int64 {
	return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC).Unix()
}

// mod is never negative, unlike the % operator.
func mod(n, size int64) int64 { return (n%size + size) % size }

// floor rounds down to a multiple of size.
func floor(n, size int64) int64 { return n - mod(n, size) }
