package bench

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
)

//go:embed mixreport.html
var reportPage string

// WriteHTML writes the result to w as a self-contained HTML page.
func (r *MixResult) WriteHTML(w io.Writer) error {
	page, err := template.New("report").Parse(reportPage)
	if err != nil {
		return err
	}
	settings, err := r.settings()
	if err != nil {
		return err
	}
	loads := make([]reportLoad, len(r.Loads))
	for i, l := range r.Loads {
		loads[i] = reportLoad{MixLoad: l, Percent: l.Load * 100, Users: l.users(), GeneratorPercent: l.Generator * 100, Verdict: r.loadVerdict(i), GeneratorNote: l.generatorNote(), Chart: r.chart(&l)}
		for _, row := range l.Rows {
			loads[i].Rows = append(loads[i].Rows, reportRow{row, row.title(), row.needed(), row.reached(), row.verdict(), row.quantiles()})
		}
		loads[i].Remarks = l.remarks()
	}
	return page.Execute(w, struct {
		*MixResult
		Verdict  string
		Loads    []reportLoad
		Settings []setting
		Behavior []setting
	}{r, r.verdict(), loads, settings, r.behavior()})
}

type reportLoad struct {
	MixLoad
	Percent, GeneratorPercent, Users float64
	Verdict, GeneratorNote           string
	Rows                             []reportRow
	Remarks                          []string
	Chart                            *chart
}

type reportRow struct {
	MixRow
	Title, Required, Reached, Verdict string
	Quantiles                         []string
}

// verdict summarizes the result in one sentence.
func (r *MixResult) verdict() string {
	if r.Broken != "" {
		return "Aborted: " + r.Broken
	}
	if r.Interrupted {
		return "Interrupted: the last load was not completed"
	}
	switch {
	case r.Capacity > 0 && isLowerBound(r.Loads):
		return fmt.Sprintf("Capacity: at least %.1f messages per minute (%.0f users)", r.Capacity, r.Capacity*usersPerMessage)
	case r.Capacity > 0:
		return fmt.Sprintf("Capacity: %.1f messages per minute (%.0f users)", r.Capacity, r.Capacity*usersPerMessage)
	}
	highest, passed, anyPassed := 0.0, 0.0, false
	for _, l := range r.Loads {
		highest, anyPassed = max(highest, l.Load), anyPassed || l.Pass
	}
	if best := capacity(r.Loads); best != nil {
		passed = best.Load
	}
	switch {
	case !anyPassed:
		return "Failed at every load"
	case passed == 0:
		return "Failed at the lowest load, but passed at a higher one"
	case passed < highest:
		return fmt.Sprintf("Passed at loads up to %.0f %%", passed*100)
	}
	return "Passed at every load"
}

type setting struct {
	Name  string
	Value any
}

// settings lists the settings for the report. The names are derived from the JSON form, so that no
// setting is omitted.
func (r *MixResult) settings() ([]setting, error) {
	values, err := r.values()
	if err != nil {
		return nil, err
	}
	list := []setting{{"messages sent to fill the mailboxes", r.Filled}, {"first logins, p50 ms", fmt.Sprintf("%.1f", r.FirstLogins.P50)}, {"server restarted before the loads", r.ColdStart}}
	for name, value := range values {
		switch name {
		case "server_settings": // too long for the table, and shown at the top
			continue
		case "machine":
			name = "machine of the generator"
		}
		list = append(list, setting{strings.ReplaceAll(name, "_", " "), value})
	}
	for service, address := range r.Addresses {
		list = append(list, setting{"address for " + service, address})
	}
	slices.SortFunc(list, func(a, b setting) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// values returns the settings for display, keyed by JSON name.
func (s *MixSettings) values() (values map[string]any, err error) {
	text, err := json.Marshal(s)
	if err == nil {
		err = json.Unmarshal(text, &values)
	}
	if err == nil {
		values["probes"] = fmt.Sprintf("%g %%", 100*s.Probes) // in the format of --probes
	}
	return values, err
}

// differences describes the settings that differ.
func differences(before, now MixSettings) string {
	old, err := before.values()
	got, err2 := now.values()
	if err = errors.Join(err, err2); err != nil {
		return err.Error()
	}
	var list []string
	for name, value := range got {
		if old[name] != value {
			list = append(list, fmt.Sprintf("%s was %v, now %v", strings.ReplaceAll(name, "_", " "), old[name], value))
		}
	}
	slices.Sort(list)
	return strings.Join(list, "; ")
}

// behavior describes the profile's user behavior. It returns nil for an unknown profile.
func (r *MixResult) behavior() []setting {
	p := (&MixConfig{Profile: r.Profile}).profile()
	if p == nil {
		return nil
	}
	hourly := func(s ...stream) string {
		sum := 0.0
		for _, s := range s {
			sum += p.rates[s]
		}
		return fmt.Sprintf("%.3g", sum*3600)
	}
	list := []setting{
		{"messages sent per user in the peak hour", hourly(fromUsers)},
		{"messages from other servers, per user", hourly(fromRemote)},
		{"POP3 or IMAP sessions per user", hourly(firstCheck, repeatCheck)},
		{"repeat checks among those sessions", hourly(repeatCheck)},
		{"mean recipients per message", fmt.Sprintf("%.2f", p.recipients.mean())},
		{"remote recipients in mail sent by users", fmt.Sprintf("%g %%", p.remoteShare*100)},
		{"mean message size (1 kB is 1,000 bytes)", fmt.Sprintf("%.1f kB", p.sizes.mean()/1000)},
		{"mean messages per mailbox at the start", fmt.Sprintf("%.2f", p.steadyCounts.mean())},
		{"users on a 6 kB/s modem", fmt.Sprintf("%g %%", p.modemShare*100)},
	}
	if p.idleShare > 0 {
		list = append(list, setting{"users with a permanent IDLE session", fmt.Sprintf("%g %%", p.idleShare*100)})
	}
	return list
}

// A chart is drawn in the rectangle from (50,10) to (790,140).
type chart struct {
	Done, Bad    string // polyline points
	Top, Seconds float64
	From, Width  float64 // the measurement window
}

// chart plots the timeline of a load. It returns nil if there is nothing to plot.
func (r *MixResult) chart(l *MixLoad) *chart {
	duration := r.Warmup + r.Measure + r.Cooldown
	if len(l.Timeline) < 2 || duration <= 0 {
		return nil
	}
	c := &chart{Seconds: duration, From: 50 + 740*r.Warmup/duration, Width: 740 * r.Measure / duration}
	for _, m := range l.Timeline {
		c.Top = max(c.Top, float64(m.Done+m.Failed)/m.Seconds, float64(m.Failed+m.Late)/m.Seconds)
	}
	if c.Top == 0 {
		return nil
	}
	var done, bad strings.Builder
	for i, m := range l.Timeline {
		x := 50 + 740*(float64(i)+0.5)/float64(len(l.Timeline))
		fmt.Fprintf(&done, "%.1f,%.1f ", x, 140-130*float64(m.Done+m.Failed)/m.Seconds/c.Top)
		fmt.Fprintf(&bad, "%.1f,%.1f ", x, 140-130*float64(m.Failed+m.Late)/m.Seconds/c.Top)
	}
	c.Done, c.Bad = done.String(), bad.String()
	return c
}
