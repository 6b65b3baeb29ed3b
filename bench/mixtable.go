package bench

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// unknown stands for a fact about the server that the generator cannot find out.
const unknown = "unknown"

// WriteTable writes the result to w as a human-readable table.
func (r *MixResult) WriteTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	label := r.Label
	if r.About != "" {
		label += "\n" + r.About
	}
	fmt.Fprintf(t, "%s\n\n%d users, time compression %g×; each load has %s warm-up, %s measurement, %s cool-down\n",
		label, r.Users, r.Compression, seconds(r.Warmup), seconds(r.Measure), seconds(r.Cooldown))
	fmt.Fprintf(t, "server settings: %s\n", cmp.Or(r.ServerSettings, unknown))
	fmt.Fprintf(t, "generator: TLS %s, SMTP authentication %t; hardware: %s\n", r.TLS, r.Auth, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(t, note)
	}
	fmt.Fprintf(t, "first logins, before the load: p50 %.1f ms, p99 %.1f ms\n", r.FirstLogins.P50, r.FirstLogins.P99)
	for i := range r.Loads {
		r.Loads[i].write(t, r.loadVerdict(i))
	}
	switch {
	case r.Capacity > 0:
		qualifier := ""
		if isLowerBound(r.Loads) {
			qualifier = "at least "
		}
		fmt.Fprintf(t, "\nCAPACITY: %s%.1f profile messages per minute (%.0f users); the generator used %.0f %% of the machine's CPU\n", qualifier, r.Capacity, r.Capacity*usersPerMessage, capacity(r.Loads).Generator*100)
	case r.Searched && !r.Interrupted:
		fmt.Fprintln(t, "\nCAPACITY: none, the server passed no load")
	}
	return t.Flush()
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// loadVerdict returns the result of a load in one word.
func (r *MixResult) loadVerdict(load int) string {
	if r.Interrupted && load == len(r.Loads)-1 {
		return "interrupted"
	}
	return verdict(r.Loads[load].Pass)
}

// minMeasure is the shortest measurement that gives meaningful results.
const minMeasure = 30 * time.Second

// notes returns the caveats that apply to the result.
func (r *MixResult) notes() (list []string) {
	if r.Measure < minMeasure.Seconds() {
		list = append(list, "this run is only a smoke test: it is too short for meaningful results")
	}
	if r.Compression > 1 {
		list = append(list, fmt.Sprintf("a load of 100 %% runs the sessions of %.0f users on only %d mailboxes, so caches are more effective than in production", float64(r.Users)*r.Compression, r.Users))
	}
	if r.ColdStart {
		list = append(list, "the server was restarted before the loads, and its files were evicted from the page cache")
	} else {
		list = append(list, "the server was not restarted after the mailboxes were filled, so its caches are warm")
	}
	p := (&MixConfig{Profile: r.Profile}).profile()
	if p != nil && p.protocol == IMAP && r.Compression > 1 {
		list = append(list, fmt.Sprintf("time compression also shortens IMAP sessions, so the number of concurrent sessions corresponds to only %d users", r.Users))
	}
	if p != nil && p.modemShare > 0 {
		list = append(list, fmt.Sprintf("%g %% of the users are on 6 kB/s modems: response times include their transfer time", 100*p.modemShare))
	}
	if p != nil && p.modemShare > 0 && r.Measure >= minMeasure.Seconds() {
		longest := p.longestTransfer().Round(time.Second)
		if r.Warmup < longest.Seconds() {
			list = append(list, fmt.Sprintf("the largest message takes %v over a modem: with a shorter warm-up, fewer sessions are open than in production", longest))
		}
		if r.Cooldown < longest.Seconds() {
			list = append(list, "modem transfers still in progress when a load ends finish at full speed")
		}
	}
	return list
}

// generatorNote explains a load that failed because of the generator's limits. For other loads it
// returns "".
func (l *MixLoad) generatorNote() string {
	switch {
	case !l.Own:
		return ""
	case l.Generator > saturatedCPU:
		return "this failure is inconclusive: the load generator ran out of CPU"
	}
	return "this failure is inconclusive: the load generator could not start some sessions"
}

func verdict(pass bool) string {
	if pass {
		return "pass"
	}
	return "FAIL"
}

// loginRow is the name of the login row in JSON results.
const loginRow = "log-in to read"

func (r *MixRow) title() string {
	if r.Name == loginRow {
		return "login"
	}
	return r.Name
}

// needed formats the row's pass threshold.
func (r *MixRow) needed() string {
	switch {
	case r.Needed == 0:
		return ""
	case r.Name == errorsRow:
		return fmt.Sprintf("< %g %%", r.Needed)
	case r.passesAtThreshold():
		return fmt.Sprintf("≥ %g %%", r.Needed)
	}
	return fmt.Sprintf("> %g %%", r.Needed)
}

// reached formats the measured percentage.
func (r *MixRow) reached() string {
	if r.Count == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f %%", r.Percent)
}

func (r *MixRow) verdict() string {
	if r.Needed == 0 || r.Count == 0 {
		return ""
	}
	return verdict(r.Pass)
}

// quantiles formats the latency quantiles. A quantile is left empty if there are too few samples
// for it: p99, for example, needs 100.
func (r *MixRow) quantiles() []string {
	list := make([]string, 5)
	if r.Latency == (Latency{}) {
		return list // a shorter row would misalign the columns below it
	}
	for i, q := range []struct {
		ms         float64
		minSamples int64
	}{{r.Latency.P50, 2}, {r.Latency.P95, 20}, {r.Latency.P99, 100}, {r.Latency.P999, 1000}, {r.Latency.Max, 1}} {
		if r.Count >= q.minSamples {
			list[i] = fmt.Sprintf("%.1f", q.ms)
		}
	}
	return list
}

func (l *MixLoad) remarks() (list []string) {
	if l.Outage != nil {
		list = l.Outage.remarks()
	}
	if l.Cut > 0 {
		list = append(list, fmt.Sprintf("%d sessions were cut short by the interrupt; only their late replies are counted", l.Cut))
	}
	for _, row := range l.Rows {
		if row.Name == localRow && !row.Pass {
			lost := math.Round(float64(row.Count) * (1 - row.Percent/100))
			list = append(list, fmt.Sprintf("%.0f accepted messages never reached their mailbox: they are lost or still queued", lost))
			if len(l.LostOf) > 0 {
				list = append(list, "affected mailboxes (up to ten): "+strings.Join(l.LostOf, " "))
			}
		}
	}
	if l.Unsure > 0 {
		list = append(list, fmt.Sprintf("the server did not confirm the delivery or deletion of %d messages: each could mask a lost message in the same mailbox", l.Unsure))
	}
	for _, addr := range slices.Sorted(maps.Keys(l.FailedAt)) {
		list = append(list, fmt.Sprintf("sessions that failed at %s: %d", addr, l.FailedAt[addr]))
	}
	for _, addr := range slices.Sorted(maps.Keys(l.Missed)) {
		list = append(list, fmt.Sprintf("%s did not accept %d connections, which were retried at other addresses", addr, l.Missed[addr]))
	}
	if l.CacheMisses != nil {
		list = append(list, l.CacheMisses.remark())
	}
	for i, n := range l.Nodes {
		list = append(list, n.remark(i+1))
	}
	return list
}

// users returns the number of users that the load represents in real time.
func (l *MixLoad) users() float64 { return l.Messages * usersPerMessage }

func (l *MixLoad) write(t io.Writer, verdict string) {
	fmt.Fprintf(t, "\nLOAD %.0f %%: %s. %.1f profile messages per minute (%.0f users), %.2f sessions per second, time compression %.4g×\n", l.Load*100, verdict, l.Messages, l.users(), l.PerSecond, l.Faster)
	fmt.Fprintln(t, "CHECK\tLIMIT\tREQUIRED\tRESULT\tSAMPLES\t\tP50 MS\tP95\tP99\tP99.9\tMAX")
	for _, row := range l.Rows {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s", row.title(), row.Limit, row.needed(), row.reached(), row.Count, row.verdict())
		for _, q := range row.quantiles() {
			fmt.Fprintf(t, "\t%s", q)
		}
		fmt.Fprintln(t)
	}
	for _, f := range l.Failures {
		fmt.Fprintf(t, "%d × %s\n", f.Count, f.What)
		if f.Hint != "" {
			fmt.Fprintf(t, "    %s\n", f.Hint)
		}
	}
	if note := l.generatorNote(); note != "" {
		fmt.Fprintln(t, note)
	}
	for _, text := range l.remarks() {
		fmt.Fprintln(t, text)
	}
	if s := l.Server; s != nil {
		fmt.Fprintf(t, "server: %.2f CPUs busy, %.0f µs per session, %.1f MiB resident", s.CPUs, s.CPUMicros, float64(s.Resident)/(1<<20))
		if s.Written >= 0 {
			fmt.Fprintf(t, ", %.1f kB written per session", s.Written/1000)
		}
		if l.Flushes > 0 {
			fmt.Fprintf(t, ", %.2f disk flushes per message", l.Flushes)
		}
		fmt.Fprintln(t)
	}
	fmt.Fprintf(t, "generator: %.0f %% of the machine's CPU\n", l.Generator*100)
}
