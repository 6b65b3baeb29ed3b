package webmail

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/mailquery"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	maxEventResults = 200
	maxEventQuery   = 500 // characters
)

// search lists the events that contain all words of the query. A series appears once.
func (v calendarHandler) search() error {
	query := textclean.LineChars(v.r.FormValue("q"), maxEventQuery)
	words := strings.Fields(message.FoldUnaccented(mailquery.WithoutQuotes(query)))
	if len(words) == 0 {
		v.redirect("/calendar")
		return nil
	}
	p, err := v.newPage()
	if err != nil {
		return err
	}
	p.View = "search"
	p.Heading = v.lang.T("title::Search")
	p.URL = href("/calendar/search", "q", query)
	var events []*gridEvent
	r := gridReader{v.request, p}
	err = r.each(ical.Range{}, func(o gridObject) error {
		match, err := nearestMatch(o.tree, words, v.s.cfg.Now().In(p.Zone))
		if err != nil {
			r.omit(o)
			return nil
		}
		found, err := r.describe(o, match)
		events = append(events, found...)
		if len(events) > 2*maxEventResults {
			events = p.keepNearest(events)
		}
		return err
	})
	if err != nil {
		return err
	}
	events = p.keepNearest(events)
	slices.SortFunc(events, compareGridEvents)
	for _, e := range events {
		p.addToAgenda(e.firstDay(), e)
	}
	return v.showPage(p)
}

// keepNearest merges the copies among search results, and keeps those that are closest to today.
func (p *calendarPage) keepNearest(events []*gridEvent) []*gridEvent {
	events = mergeCopies(events)
	if len(events) <= maxEventResults {
		return events
	}
	p.noteFull()
	slices.SortFunc(events, func(a, b *gridEvent) int { return cmp.Compare(a.start.Sub(p.Now).Abs(), b.start.Sub(p.Now).Abs()) })
	return events[:maxEventResults]
}

// nearestMatch returns at most one instance that has the words: the next within a year, or else the
// latest in the past, or else a later one.
func nearestMatch(tree *ical.Component, words []string, now time.Time) ([]ical.Instance, error) {
	matches := map[*ical.Component]bool{}
	for c := range tree.Components("VEVENT") {
		if eventHasWords(c, words) {
			matches[c] = true
		}
	}
	if len(matches) == 0 {
		return nil, nil
	}
	timeline := ical.NewTimeline(tree, ical.InLocation(now.Location()))
	spans := []ical.Range{
		{Start: now, End: now.AddDate(0, 0, 7)},
		{Start: now, End: now.AddDate(1, 0, 0)},
		{End: now},
		{Start: now, End: now.AddDate(10, 0, 0)},
		{Start: now},
	}
	for _, span := range spans {
		instances, err := timeline.Instances(span)
		if err != nil {
			return nil, err
		}
		if span.Start.IsZero() {
			slices.Reverse(instances)
		}
		if i := slices.IndexFunc(instances, func(in ical.Instance) bool { return matches[in.Component] }); i >= 0 {
			return instances[i : i+1], nil
		}
	}
	return nil, nil
}

func eventHasWords(c *ical.Component, words []string) bool {
	var b strings.Builder
	for _, l := range c.Lines {
		switch l.Name {
		case "SUMMARY", "LOCATION", "DESCRIPTION":
			b.WriteString(l.Text() + " ")
		case "ORGANIZER", "ATTENDEE":
			_, address, _ := strings.Cut(l.Value(), ":")
			b.WriteString(l.Param("CN") + " " + address + " ")
		}
	}
	text := message.FoldUnaccented(b.String())
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}
