package ical

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/teambition/rrule-go"
)

var ruleCount = flag.Int("rules", 700, "the number of random rules to compare with rrule-go")

// randomRule returns a rule whose parts all allow start, because rrule-go hangs on some rules without
// instances. It avoids the forms in which rrule-go departs from RFC 5545, which TestInstances covers:
// BYWEEKNO without BYDAY, weekdays with and without ordinals together, and BYSETPOS in a partial week.
func randomRule(rng *rand.Rand, freq frequency, start time.Time) string {
	weekStart := time.Weekday(rng.IntN(7))
	text := fmt.Sprintf("FREQ=%s;INTERVAL=%d;WKST=%s", frequencies[freq], 1+rng.IntN(3)*rng.IntN(4), weekdays[weekStart])
	maybe := func(name string, own, low, high int) bool {
		if rng.IntN(4) > 0 {
			return false
		}
		text += fmt.Sprintf(";%s=%d", name, own)
		for _, n := range rng.Perm(high - low + 1)[:rng.IntN(4)] {
			if n += low; n != own && (n != 0 || low == 0) {
				text += fmt.Sprintf(",%d", n)
			}
		}
		return true
	}
	maybe("BYSECOND", start.Second(), 0, 59)
	maybe("BYMINUTE", start.Minute(), 0, 59)
	maybe("BYHOUR", start.Hour(), 0, 23)
	nth := (start.YearDay() + 6) / 7
	if freq >= hourly && maybe("BYMONTH", int(start.Month()), 1, 12) || freq == monthly {
		nth = (start.Day() + 6) / 7
	}
	if freq >= hourly && freq != weekly {
		maybe("BYMONTHDAY", start.Day(), -31, 31)
	}
	if freq == yearly || freq == hourly {
		maybe("BYYEARDAY", start.YearDay(), -366, 366)
	}
	_, week := start.ISOWeek()
	week = min(week, 51) // rrule-go misnumbers a last week that reaches into January
	own, other := weekdays[start.Weekday()], weekdays[rng.IntN(7)]
	switch {
	case freq == yearly && maybe("BYWEEKNO", week, -51, 51), rng.IntN(3) == 0:
		text += ";BYDAY=" + own + "," + other
	case freq >= monthly && rng.IntN(2) == 0:
		text += fmt.Sprintf(";BYDAY=%d%s,%d%s", nth, own, -1-rng.IntN(4), other)
	}
	if freq != weekly || weekStart == start.Weekday() {
		maybe("BYSETPOS", 1-2*rng.IntN(2), -4, 4)
	}
	return text
}

// firstReading finds by search when clocks first show a time. A skipped time counts from the hours before.
func firstReading(wall time.Time, loc *time.Location) time.Time {
	for offset := 14 * hour; offset >= -12*hour; offset -= 30 * minute {
		t := wall.Add(-time.Duration(offset) * time.Second)
		if _, have := t.In(loc).Zone(); have == offset {
			return t
		}
	}
	return firstReading(wall.Add(-time.Hour), loc).Add(time.Hour)
}

// wallTimes expands a rule with rrule-go. It is given no zone, because it leaves skipped and repeated
// times to time.Date.
func wallTimes(t *testing.T, text string, start time.Time) []time.Time {
	option, err := rrule.StrToROption(text + ";COUNT=40")
	if err != nil {
		t.Fatal(err)
	}
	option.Dtstart = start
	option.Until = start.AddDate(40, 0, 0)
	r, err := rrule.NewRRule(*option)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Compact(append([]time.Time{start}, r.All()...))
}

func TestRulesAgreeWithRRuleGo(t *testing.T) {
	zones := []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago"}
	leads := []int{minute, hour, day, 20 * day, 90 * day, 365 * day, 365 * day}
	for seed := range *ruleCount {
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		freq := frequency(seed % len(frequencies))
		name := zones[rng.IntN(len(zones))]
		loc := loadZone(name)
		if name == zones[0] && rng.IntN(2) == 0 {
			name = "Defined"
		}
		_, change := time.Date(2017, time.Month(rng.IntN(150)), 1, 0, 0, 0, 0, loc).ZoneBounds()
		lead := time.Duration(1+rng.IntN(leads[freq])) * time.Second
		start, _ := time.Parse(localLayout, change.Add(-lead).Format(localLayout))
		text := randomRule(rng, freq, start)
		walls := wallTimes(t, text, start)
		var want []time.Time
		for _, wall := range walls {
			want = append(want, firstReading(wall, loc))
		}
		slices.SortFunc(want, time.Time.Compare)
		want = slices.Compact(want)
		for _, end := range []string{fmt.Sprint(";COUNT=", len(walls)), ";UNTIL=" + walls[len(walls)-1].Format(localLayout)} {
			body := event("DTSTART;TZID="+name+":"+start.Format(localLayout), "RRULE:"+text+end)
			for _, skip := range []int{0, rng.IntN(len(want))} {
				instances, err := timeline(t, europe("Defined"), body).Instances(Range{Start: want[skip]})
				if !slices.EqualFunc(instances, want[skip:], func(in Instance, at time.Time) bool { return in.Start.Equal(at) }) {
					t.Errorf("seed %d: %s: got %d instances, %v, want %d: %v", seed, strings.Fields(body)[2:4], len(instances), err, len(want)-skip, want[skip:])
				}
			}
		}
	}
}
