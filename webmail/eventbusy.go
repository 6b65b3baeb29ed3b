package webmail

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/eventedit"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/i18n"
)

const (
	maxBusyColumns = 20
	busyTimeout    = 5 * time.Second // for the whole table
	busyStep       = 30 * time.Minute
)

// A busyTable shows when the participants are busy on one day.
type busyTable struct {
	Day     string
	People  []busyPerson
	Rows    []busyRow
	Omitted int // guests without a column
	AllDay  bool
}

type busyPerson struct {
	eventedit.Guest
	Unknown bool
	periods []ical.Busy
}

type busyRow struct {
	Time   string
	Label  string
	Chosen bool
	States []string // for each person: free, busy or unknown
}

// busyTable returns nil if there are no guests.
func (v eventHandler) busyTable(owner covey.Address, guests []eventedit.Guest, w eventedit.When) *busyTable {
	guests = slices.DeleteFunc(guests, func(g eventedit.Guest) bool { return strings.EqualFold(g.Address, owner.String()) })
	if len(guests) == 0 {
		return nil
	}
	first, last := 7, 20 // hours
	if !w.AllDay {
		first = min(first, w.Start.Hour())
		last = min(24, max(last, w.Start.Hour()+int(w.End.Sub(w.Start).Hours())+2))
	}
	year, month, day := w.Start.Date()
	from := time.Date(year, month, day, first, 0, 0, 0, w.Start.Location())
	to := time.Date(year, month, day, last, 0, 0, 0, w.Start.Location())

	people := slices.Insert(guests, 0, eventedit.Guest{Address: owner.String()})
	t := &busyTable{Day: v.lang.Date(from, i18n.LongDate), Omitted: max(0, len(people)-maxBusyColumns), AllDay: w.AllDay}
	ctx, cancel := context.WithTimeout(v.r.Context(), busyTimeout)
	defer cancel()
	for _, g := range people[:len(people)-t.Omitted] {
		p := busyPerson{Guest: g}
		address, err := covey.ParseAddress(g.Address)
		if err == nil {
			p.periods, err = v.calendars().Busy(ctx, address, from, to)
		}
		p.Unknown = err != nil
		t.People = append(t.People, p)
	}
	locale := calendarLocaleOf(v.request)
	for start := from; start.Before(to); start = start.Add(busyStep) {
		end := start.Add(busyStep)
		row := busyRow{Time: start.Format("15:04"), Label: locale.clock(start), Chosen: w.Start.Before(end) && w.End.After(start)}
		for _, p := range t.People {
			row.States = append(row.States, p.state(start, end))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func (p busyPerson) state(start, end time.Time) string {
	switch {
	case p.Unknown:
		return "unknown"
	case slices.ContainsFunc(p.periods, func(b ical.Busy) bool { return b.Start.Before(end) && b.End.After(start) }):
		return "busy"
	}
	return "free"
}
