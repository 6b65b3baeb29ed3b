package ical

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// In vCalendar, commas and most backslashes stand for themselves.
var oldTextEscapes = strings.NewReplacer(`\;`, ";", `\,`, ",", `\n`, "\n")

// upgrade converts an entry from vCalendar 1.0, which older phones and organizers export.
func upgrade(c *Component, note func(string)) {
	start, _ := ParseTime(c.Line("DTSTART").Value())
	alarms := make(map[string]bool)
	for _, l := range c.Lines {
		switch l.Name {
		case "SUMMARY", "DESCRIPTION", "LOCATION":
			l.SetText(oldTextEscapes.Replace(l.value))
		case "CATEGORIES", "RESOURCES", "EXDATE", "RDATE":
			l.SetValue(strings.ReplaceAll(l.value, ";", ","))
		case "RRULE", "EXRULE":
			if rule := upgradeRule(l.value, start); parseRule(rule) != nil {
				l.SetValue(rule)
			}
		case "DCREATED":
			*l = Line{Name: "CREATED", value: l.value}
		case "STATUS":
			l.SetValue(strings.ReplaceAll(keyword(l.value), " ", "-"))
		case "TRANSP":
			l.SetValue(cmp.Or(oldTransparency[l.value], l.value))
		case "AALARM", "DALARM":
			at, _, _ := strings.Cut(l.value, ";")
			if at != "" && !alarms[at] && !addAlarm(c, start, at) {
				note(fmt.Sprintf("left out the alarm at %.80q", at))
			}
			alarms[at] = true
		}
	}
	c.Remove("AALARM", "DALARM")
}

var oldTransparency = map[string]string{"0": "OPAQUE", "1": "TRANSPARENT"}

// addAlarm adds an alarm, if possible relative to the start so that it recurs with the entry.
func addAlarm(c *Component, start Time, text string) bool {
	const maxAlarms = 10
	at, ok := ParseTime(text)
	if !ok || len(c.Children) >= maxAlarms {
		return false
	}
	alarm := &Component{Name: "VALARM"}
	alarm.Add("ACTION", "DISPLAY")
	alarm.Add("DESCRIPTION", "Reminder")
	lead := start.Clock.Unix() - at.Clock.Unix()
	switch {
	case lead >= 0 && at.Local == (start.Local || start.Date):
		alarm.Add("TRIGGER", fmt.Sprintf("-PT%dM", lead/minute))
	case !at.Local && !at.Date:
		alarm.Add("TRIGGER", at.String()).SetParam("VALUE", "DATE-TIME")
	default:
		return false
	}
	c.Children = append(c.Children, alarm)
	return true
}

var oldRules = map[string]struct{ freq, part string }{
	"D":  {"DAILY", "BYDAY"},
	"W":  {"WEEKLY", "BYDAY"},
	"MP": {"MONTHLY", "BYDAY"},
	"MD": {"MONTHLY", "BYMONTHDAY"},
	"YM": {"YEARLY", "BYMONTH"},
	"YD": {"YEARLY", "BYYEARDAY"},
}

// upgradeRule converts a rule in the basic grammar, such as "MP1 1- FR #10". For any other text, the
// result is not a valid rule.
func upgradeRule(text string, start Time) string {
	if len(text) > maxParam {
		return ""
	}
	head, rest, _ := strings.Cut(keyword(text), " ")
	kind := strings.TrimRight(head, "0123456789")
	end := ";COUNT=2" // the default
	var list []string
	for word := range strings.FieldsSeq(rest) {
		switch until, isTime := ParseTime(word); {
		case isTime:
			end = ";UNTIL=" + until.String()
		case word == "#0":
			end = ""
		case word[0] == '#':
			end = ";COUNT=" + word[1:]
		case word == "LD":
			list = append(list, "-1")
		case strings.HasSuffix(word, "-"):
			list = append(list, "-"+strings.TrimSuffix(word, "-"))
		default:
			list = append(list, strings.TrimSuffix(word, "+"))
		}
	}
	if kind == "MP" {
		list = numberWeekdays(list, start)
	}
	rule := "FREQ=" + oldRules[kind].freq + ";INTERVAL=" + head[len(kind):]
	if len(list) > 0 {
		rule += ";" + oldRules[kind].part + "=" + strings.Join(list, ",")
	}
	return rule + end
}

// numberWeekdays converts "1 -1 MO" to "1MO -1MO". What is missing comes from the start.
func numberWeekdays(words []string, start Time) []string {
	if len(words) == 0 || !slices.Contains(weekdays, words[len(words)-1]) {
		words = append(words, WeekdayCode(start.Clock.Weekday()))
	}
	ordinals := []string{fmt.Sprint(dayOfMonth(start.Clock).inWeeks().before + 1)}
	var days, pending []string
	for _, word := range words {
		if !slices.Contains(weekdays, word) {
			pending = append(pending, word)
			ordinals = pending
			continue
		}
		pending = nil
		for _, ordinal := range ordinals {
			days = append(days, ordinal+word)
		}
	}
	return days
}
