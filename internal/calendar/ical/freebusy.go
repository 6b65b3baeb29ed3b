package ical

import (
	"cmp"
	"slices"
	"time"
)

// A Busy is a period of busy time.
type Busy struct {
	Start, End time.Time
	Type       string // BUSY or BUSY-TENTATIVE
}

// Busy returns the periods within r that the object's events occupy (RFC 4791 section 7.10), or
// ErrTooManyInstances.
func (t *Timeline) Busy(r Range) ([]Busy, error) {
	types := make(map[*Component]string)
	for c := range t.cal.Components("VEVENT") {
		switch status := keyword(c.Line("STATUS").Value()); {
		case status == "CANCELLED", keyword(c.Line("TRANSP").Value()) == "TRANSPARENT":
		case status == "TENTATIVE":
			types[c] = "BUSY-TENTATIVE"
		default:
			types[c] = "BUSY"
		}
	}
	if len(types) == 0 {
		return nil, nil
	}
	s := r.span()
	found, err := t.list(s)
	if err != nil {
		return nil, err
	}
	var periods []Busy
	for _, o := range found {
		if kind := types[o.entry.Component]; kind != "" && o.end > o.start.utc {
			periods = append(periods, Busy{unix(max(o.start.utc, s.from)), unix(min(o.end, s.to)), kind})
		}
	}
	return MergeBusy(periods), nil
}

// MergeBusy sorts periods by start and joins those of one type that overlap or touch, in place.
func MergeBusy(periods []Busy) []Busy {
	slices.SortFunc(periods, func(a, b Busy) int { return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.Type, b.Type)) })
	merged := periods[:0]
	latest := make(map[string]*Busy)
	for _, p := range periods {
		switch last := latest[p.Type]; {
		case last == nil || p.Start.After(last.End):
			merged = append(merged, p)
			latest[p.Type] = &merged[len(merged)-1]
		case p.End.After(last.End):
			last.End = p.End
		}
	}
	return merged
}

// FreeBusy returns the response to a free-busy-query. It merges the periods in place.
func FreeBusy(r Range, periods []Busy, now time.Time) *Component {
	format := func(t time.Time) string { return Time{Clock: t}.String() }
	c := &Component{Name: "VFREEBUSY"}
	c.Add("DTSTAMP", format(now))
	if !r.Start.IsZero() {
		c.Add("DTSTART", format(r.Start))
	}
	if !r.End.IsZero() {
		c.Add("DTEND", format(r.End))
	}
	for _, p := range MergeBusy(periods) {
		c.Add("FREEBUSY", format(p.Start)+"/"+format(p.End)).SetParam("FBTYPE", p.Type)
	}
	c.Add("UID", fingerprint(c))
	cal := NewCalendar()
	cal.Children = append(cal.Children, c)
	return cal
}
