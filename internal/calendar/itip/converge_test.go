package itip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/ical"
)

// A world has the calendars of an organizer and two guests, and all the mail that they have sent.
type world struct {
	*testing.T
	rng       *rand.Rand
	calendars map[string]*ical.Component
	mail      map[string][]Message
}

func (w world) save(name string, next *ical.Component) {
	stored, messages := save(w.T, name, w.calendars[name], next)
	w.Logf("%s: bob %s; cy %s: %s", name, agenda(w.T, stored, "bob"), agenda(w.T, stored, "cy"), outline(messages))
	w.calendars[name] = stored
	for _, m := range messages {
		for _, to := range m.To {
			w.mail[to.Local] = append(w.mail[to.Local], m)
		}
	}
}

// receive delivers every message again, in a random order.
func (w world) receive(name string) {
	order := w.rng.Perm(len(w.mail[name]))
	w.Log(name, "receives", order)
	for _, i := range order {
		m := w.mail[name][i]
		if m.Method != Reply || slices.Contains(Attendees(w.calendars[name]), m.From) { // or else ErrSender
			w.calendars[name] = deliver(w.T, name, w.calendars[name], m)
		}
	}
}

// edit makes a random change as the organizer.
func (w world) edit(guest string) {
	m, err := read(w.calendars["ann"], nil)
	check(w.T, err)
	master := m.events[series]
	target := master
	if id := instance(master.extent.Start.AddDate(0, 0, w.rng.IntN(6)).Unix()); m.at(id) != nil {
		target = m.at(id)
		m.override(id, target)
	}
	switch action := w.rng.IntN(6); {
	case action == 0:
		target.Line("SUMMARY").SetValue(fmt.Sprintf("t%d", w.rng.IntN(1000)))
	case action == 1 && target.find(is(guest)) == nil:
		addAttendee(target.Component, covey.Address{Local: guest, Domain: "example.org"})
	case action == 1:
		keepAttendees(target.Component, func(l *ical.Line) bool { return !is(guest).names(l) })
	case action == 2:
		target.Line("DTSTART").SetTime(ical.Time{Clock: target.extent.Start.Add(time.Hour)}, "")
		if target == master {
			m.cal.Children = m.cal.Children[:1]
		}
	case target == master:
		master.Remove("EXDATE")
	case action == 3:
		target.Ensure("STATUS").SetValue("CANCELLED")
	default:
		m.cal.Children = slices.DeleteFunc(m.cal.Children, func(c *ical.Component) bool { return c == target.Component })
		if action == 4 {
			exclude(master.Component, target.Component)
		}
	}
	w.save("ann", m.cal)
}

func (w world) answer(guest string, answer PartStat, at time.Time) {
	if next, err := SetAnswer(w.calendars[guest], Answer{Me: is(guest), PartStat: answer, Instance: at}); err == nil {
		w.save(guest, next)
	}
}

func TestConvergence(t *testing.T) {
	guests := []string{"bob", "cy"}
	withoutAnswers := strings.NewReplacer("A", "", "D", "", "N", "", "T", "")
	seeds := []uint64{222, 257, 646} // these remove an override that is still needed for ordering
	for seed := range uint64(60) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := world{t, rand.New(rand.NewPCG(seed, 0)), make(map[string]*ical.Component), make(map[string][]Message)}
			agree := func(guest string, view *strings.Replacer) {
				got, want := agenda(t, w.calendars[guest], guest), agenda(t, w.calendars["ann"], guest)
				if view.Replace(got) != view.Replace(want) {
					t.Fatalf("%s has %q, ann has %q", guest, got, want)
				}
			}
			w.save("ann", parse(t, ev(daily, bob, cy)))
			for range 2 {
				for range 4 {
					w.edit(guests[w.rng.IntN(2)])
				}
				for _, guest := range guests {
					w.receive(guest)
					agree(guest, withoutAnswers)
					w.answer(guest, Tentative, day(1+w.rng.IntN(3)))
					w.answer(guest, Declined, time.Time{})
					w.answer(guest, Accepted, time.Time{})
					w.answer(guest, Tentative, day(1+w.rng.IntN(3)))
				}
				w.receive("ann")
				for _, guest := range guests {
					agree(guest, strings.NewReplacer())
				}
			}
			w.save("ann", nil)
			for _, guest := range guests {
				w.receive(guest)
				agree(guest, withoutAnswers)
			}
		})
	}
}
