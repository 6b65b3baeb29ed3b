package ical

import "time"

// bounds returns Info.First and Info.Last. It reads times as written and adds a margin, so the result
// depends neither on the zone of a query nor on the version of the zone database.
func bounds(entries []*Component) (first, last time.Time) {
	const margin = 2 * day
	steps := budget(maxSteps / 10)
	all := span{from: forever, to: -forever}
	for _, c := range entries {
		s := entryBounds(c, &steps)
		all.include(s.from, s.to)
	}
	if t := unix(all.from - margin); t.Year() > 1 {
		first = t
	}
	if t := unix(all.to + margin); t.Year() > 1 && t.Year() <= 9999 {
		last = t
	}
	return first, last
}

func entryBounds(c *Component, steps *budget) span {
	start, ok := ParseTime(startLine(c).Value())
	if !ok {
		return span{-forever, forever}
	}
	at := start.Clock.Unix()
	if changesFuture(c) {
		return span{at, forever}
	}
	s := span{at, at}
	for l := range c.All("RDATE") {
		for p := range l.periods {
			from := p.start.Clock.Unix()
			s.include(from, max(from+day, from+p.length.nominal(), p.end.Clock.Unix()))
		}
	}
	for _, r := range rulesOf(c, "RRULE", start) {
		s.include(at, r.lastStart(steps))
	}
	length, _ := parseDuration(c.Line("DURATION").Value())
	end, _ := ParseTime(c.Line(endName(c)).Value())
	s.to += max(0, length.nominal(), end.Clock.Unix()-at)
	return s
}

// lastStart returns a time after which the rule has no instance, apart from the zone's offset.
func (r *rule) lastStart(steps *budget) int64 {
	switch {
	case r.until != nil:
		return r.until.Clock.Unix() + day
	case r.count == 0:
		return forever
	}
	last := r.start
	for at := range r.between(span{r.start, forever}, steps) {
		last = at
	}
	if steps.exhausted() {
		return forever
	}
	return last
}

// A span is an interval in seconds since 1970.
type span struct{ from, to int64 }

func (s *span) include(from, to int64) {
	s.from = min(s.from, from)
	s.to = max(s.to, to)
}

func unix(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }
