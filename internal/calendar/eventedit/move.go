package eventedit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// frameAfter returns the frame for new times of c. Unless the user chose another zone, c keeps its own,
// even one that the form cannot name.
func (e *Event) frameAfter(c *ical.Component, old, w When) frame {
	f := frameOf(c.Line("DTSTART"))
	switch {
	case w.AllDay:
		return frame{date: true}
	case f.date, f.utc && !e.Recurs(), old.Start.Location().String() != w.Start.Location().String():
		return e.define(w.Start)
	}
	return f
}

func (e *Event) moveOne(c *ical.Component, old, w When) {
	f := e.frameAfter(c, old, w)
	e.setTimes(c, f, e.wall(f, w.Start), f.length(w.Start, w.End))
}

// moveSeries moves every occurrence as the selected one was moved. The rule and the exceptions follow.
func (e *Event) moveSeries(old, w When) error {
	from, to := e.seriesFrame(), e.frameAfter(e.master, old, w)
	was, now := e.wall(from, old.Start), e.wall(to, w.Start)
	start := clockOf(e.master.Line("DTSTART"))
	first := e.single(e.master)

	// What the user left alone in an exception does not spread to the series.
	var later time.Duration
	if from != to || timeOfDay(was) != timeOfDay(now) {
		later = timeOfDay(now) - timeOfDay(start)
	}
	usualLength := from.length(first.Start, first.End)
	length := to.length(w.Start, w.End)
	if from.date == to.date && length == from.length(old.Start, old.End) {
		length = usualLength
	}
	slot := e.selectedSlot().Truncate(day)
	target := now.Truncate(day)
	if target.Equal(was.Truncate(day)) {
		target = slot
	}

	r := e.rule()
	moveDay, err := r.follow(e.repeat(), slot, target)
	if err != nil {
		return err
	}
	if later != 0 && r["BYHOUR"]+r["BYMINUTE"] != "" || e.irregular() {
		return ErrComplex
	}
	move := func(slot time.Time) time.Time { return moveDay(slot).Add(timeOfDay(slot) + later) }
	if r["UNTIL"] != "" {
		last := e.slot(r["UNTIL"], "")
		if all, _ := e.expand(e.master, ical.Range{}, "DTSTART", "RRULE"); len(all) > 0 { // none if the end is very far
			last = e.wall(from, all[len(all)-1].Start)
		}
		r["UNTIL"] = e.until(to, move(last))
	}
	for _, c := range e.overrides() {
		id, own := e.slotOf(c), e.single(c)
		if c == e.Component {
			e.moveOne(c, old, w)
		} else if own.Start.Equal(e.instant(from, id)) && from.length(own.Start, own.End) == usualLength {
			e.setTimes(c, to, move(id), length)
		}
		to.set(c.Line("RECURRENCE-ID"), move(id))
	}
	e.moveDates(to, move)
	e.setRule(r)
	e.setTimes(e.master, to, move(start), length)
	return nil
}

func (e *Event) moveDates(to frame, move func(time.Time) time.Time) {
	for _, l := range e.master.Lines {
		if l.Name != "EXDATE" && l.Name != "RDATE" || l.Value() == "" {
			continue
		}
		values := strings.Split(l.Value(), ",")
		for i, value := range values {
			values[i] = to.value(move(e.slot(value, l.Param("TZID")))).String()
		}
		to.set(l, time.Time{}) // for the parameters
		l.SetValue(strings.Join(values, ","))
	}
}

// irregular reports whether the series has one of the rare forms that cannot be moved or split.
func (e *Event) irregular() bool {
	rules := 0
	for _, l := range e.master.Lines {
		if l.Name == "RRULE" {
			rules++
		}
		if rules > 1 || l.Name == "EXRULE" || l.Name == "RDATE" && strings.Contains(l.Value(), "/") {
			return true
		}
	}
	return slices.ContainsFunc(e.overrides(), changesFuture)
}

func changesFuture(c *ical.Component) bool { return c.Line("RECURRENCE-ID").Param("RANGE") != "" }

// follow changes r for an occurrence that moves between two days. It returns the function that gives the
// new day of any other occurrence.
func (r rule) follow(p Repeat, from, to time.Time) (func(time.Time) time.Time, error) {
	days := int(to.Sub(from) / day)
	byDays := func(t time.Time) time.Time { return t.Truncate(day).AddDate(0, 0, days) }
	switch {
	case days == 0, p.Pattern == Once, p.Pattern == Daily:
		return byDays, nil
	case p.Pattern == Weekly, r["FREQ"] == "DAILY" && r.only("BYDAY"):
		if p.Interval > 1 && strings.Contains(r["BYDAY"], ",") { // the days must stay in one week
			r["WKST"] = shiftWeekdays(cmp.Or(r["WKST"], "MO"), days)
		}
		r["BYDAY"] = shiftWeekdays(r["BYDAY"], days)
		return byDays, nil
	case p.Pattern == Custom:
		return nil, ErrComplex
	case p.Pattern == LastWeekday && !inLastWeek(to):
		p.Pattern = NthWeekday
	}
	r.setPattern(p, to)
	months := time.Month(12*(to.Year()-from.Year())) + to.Month() - from.Month()
	return func(t time.Time) time.Time {
		if r["BYDAY"] != "" {
			return nthWeekday(t.Year(), t.Month()+months, p.Pattern.ordinal(to), to.Weekday())
		}
		end := time.Date(t.Year(), t.Month()+months+1, 0, 0, 0, 0, 0, time.UTC)
		return end.AddDate(0, 0, min(0, to.Day()-end.Day()))
	}, nil
}

func shiftWeekdays(codes string, days int) string {
	var pairs []string
	for i := range 7 {
		pairs = append(pairs, ical.WeekdayCode(time.Weekday(i)), ical.WeekdayCode(time.Weekday((i+days%7+7)%7)))
	}
	return strings.NewReplacer(pairs...).Replace(codes)
}
