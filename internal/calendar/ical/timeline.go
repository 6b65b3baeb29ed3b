package ical

import (
	"cmp"
	"slices"
	"time"

	"github.com/covey-mail/covey"
)

// maxInstances limits the instances of one object that are listed at once.
const maxInstances = 10_000

// TimelineMemory is the most memory that a Timeline and the encoded result of Expand hold in addition
// to ParseMemory. Ordinary objects need a few KiB.
const TimelineMemory = 32 << 20

// ErrTooManyInstances means that an object cannot be expanded within the limits.
var ErrTooManyInstances = covey.Errorf(covey.Invalid, "%w", covey.Bound("the recurrence is too large or too complex to expand"))

// A Range includes Start and excludes End. A zero time leaves that side open.
type Range struct{ Start, End time.Time }

func (r Range) span() span {
	s := span{-forever, forever}
	if !r.Start.IsZero() {
		s.from = r.Start.Unix()
	}
	if !r.End.IsZero() {
		s.to = r.End.Unix()
	}
	return s
}

// A Timeline evaluates the times of one object for one request. All calls share a budget of steps.
// Once it is spent, every test matches and every listing fails, so no event goes missing silently.
// It is not safe for concurrent use, and the object must not change meanwhile.
type Timeline struct {
	cal      *Component
	floating TimeZone
	steps    budget
	entries  map[*Component]*entry

	// These are filled when they are first needed.
	definitions map[string]*Component
	zones       map[string]*TimeZone      // nil for an unknown name
	parents     map[*Component]*Component // of alarms
	series      *series
}

// NewTimeline returns the timeline of a VCALENDAR whose entries have one UID. Dates, floating times
// and times in an unknown zone are taken to be in the given zone.
func NewTimeline(cal *Component, floating TimeZone) *Timeline {
	return &Timeline{cal: cal, floating: floating, steps: maxSteps, entries: make(map[*Component]*entry)}
}

// An Instance is one occurrence of an entry. Its times are in UTC.
type Instance struct {
	Start, End   time.Time  // equal if there is no length; a task without DTSTART has its DUE, or zero
	RecurrenceID time.Time  // the original start; zero unless the entry recurs
	AllDay       bool       // Start and End are midnight in the timeline's zone
	Component    *Component // the master or the override that describes it
}

// Instances returns the instances that overlap r, ordered by start, or ErrTooManyInstances.
func (t *Timeline) Instances(r Range) ([]Instance, error) {
	found, err := t.list(r.span())
	if err != nil {
		return nil, err
	}
	instances := make([]Instance, len(found))
	for i, o := range found {
		instances[i] = Instance{AllDay: o.start.date, Component: o.entry.Component}
		if o.entry.timed {
			instances[i].Start = unix(o.start.utc)
			instances[i].End = unix(o.end)
		}
		if o.entry.recurs {
			instances[i].RecurrenceID = unix(o.id.utc)
		}
	}
	return instances, nil
}

func (t *Timeline) list(s span) ([]occurrence, error) {
	var found []occurrence
	for _, c := range t.cal.entries() {
		for o := range t.occurrences(t.entry(c), s) {
			if t.overlaps(o, s) {
				found = append(found, o)
			}
			if len(found) > maxInstances {
				return nil, ErrTooManyInstances
			}
		}
	}
	if t.steps.exhausted() {
		return nil, ErrTooManyInstances
	}
	slices.SortStableFunc(found, func(a, b occurrence) int { return cmp.Compare(a.start.utc, b.start.utc) })
	return found, nil
}

// A moment is a time with its zone, in seconds since 1970.
type moment struct {
	wall, utc      int64
	zone           TimeZone
	date, floating bool // a date is also floating
}

// moment returns the time of a property, which may be nil.
func (t *Timeline) moment(l *Line) (moment, bool) {
	if l == nil {
		return moment{}, false
	}
	value, ok := ParseTime(l.value)
	return t.resolve(value, t.zoneOf(l)), ok
}

// resolve places a time in a zone, which is nil for a floating time.
func (t *Timeline) resolve(value Time, zone *TimeZone) moment {
	m := moment{date: value.Date}
	switch {
	case value.Date, value.Local && zone == nil:
		m.zone = t.floating
		m.floating = true
	case value.Local:
		m.zone = *zone
	}
	return t.at(m, value.Clock.Unix())
}

// at returns m moved to another wall-clock time. The result is meaningless if the budget is spent.
func (t *Timeline) at(m moment, wall int64) moment {
	m.wall = wall
	if t.steps.spend(m.zone.cost()) {
		m.utc = m.zone.utc(wall)
	}
	return m
}

// atUTC is like at, for a time in UTC.
func (t *Timeline) atUTC(m moment, utc int64) moment {
	if utc != m.utc && t.steps.spend(3*m.zone.cost()) {
		m.wall = m.zone.wall(utc)
	}
	m.utc = utc
	return m
}

// add returns the time d after m, in UTC.
func (t *Timeline) add(m moment, d duration) int64 {
	if d.days != 0 {
		m = t.at(m, m.wall+d.days*day)
	}
	return m.utc + d.seconds
}

// zoneOf returns the zone that a property names, or nil if there is none or it is unknown.
func (t *Timeline) zoneOf(l *Line) *TimeZone {
	const lookupSteps = 1000 // it may search the file system
	name := l.zoneName()
	if zone, ok := t.zones[name]; ok || name == "" || !t.steps.spend(lookupSteps) {
		return zone
	}
	if t.zones == nil {
		t.zones = make(map[string]*TimeZone)
	}
	t.zones[name] = nil
	if zone, known := findZone(name, func() *Zone { return t.definition(name) }); known {
		t.zones[name] = &zone
	}
	return t.zones[name]
}

func (t *Timeline) definition(name string) *Zone {
	if t.definitions == nil {
		t.definitions = zoneDefinitions(t.cal)
	}
	if c := t.definitions[name]; c != nil {
		return readZone(c)
	}
	return nil
}
