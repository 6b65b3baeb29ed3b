package bench

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// WriteTable writes the result to w as a human-readable table.
func (r *Result) WriteTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	loop := fmt.Sprintf("closed loop, %d connections", r.Conns)
	if r.OpenRate > 0 {
		loop = fmt.Sprintf("open loop, %g/s scheduled, at most %d connections", r.OpenRate, r.Conns)
	}
	row := func(name, format string, args ...any) { fmt.Fprintf(t, name+"\t"+format+"\n", args...) }
	row("server", "%s %s", r.Protocol, r.Addr)
	row("load", "%s, %.1f s", loop, r.Seconds)
	row("done", "%d", r.Done)
	row("failed", "%d", r.Failed)
	for _, f := range r.Failures {
		row("", "%d × %s, after at most %.0f ms", f.Count, f.What, f.MaxMS)
		if f.Hint != "" {
			row("", "    %s", f.Hint)
		}
	}
	r.caveats(row)
	row("rate", "%.1f/s, %.2f MiB/s", r.Rate, r.MiBRate)
	quantiles := func(name string, l Latency) {
		row(name, "p50 %.2f  p95 %.2f  p99 %.2f  p99.9 %.2f  max %.2f", l.P50, l.P95, l.P99, l.P999, l.Max)
	}
	quantiles("latency ms", r.Latency)
	if r.Accept != (Latency{}) {
		quantiles("end of DATA to reply", r.Accept)
	}
	if r.Refused != (Latency{}) {
		quantiles("rejected after ms", r.Refused)
	}
	r.gaps(row)
	r.costs(row)
	if v := r.Verify; v != nil {
		row("verified", "%d acknowledged: %d lost, %d duplicated, %d misplaced; %d found in total, of which %d unconfirmed, %d rejected",
			v.Acknowledged, v.Lost, v.Doubled, v.Misplaced, v.Found, v.Unconfirmed, v.Refused)
		if v.Unread > 0 {
			row("", "%d mailboxes could not be read: %s", v.Unread, v.Why)
		}
	}
	return t.Flush()
}

// caveats writes warnings that affect how to interpret the results.
func (r *Result) caveats(row func(name, format string, args ...any)) {
	if r.Waited > 0 {
		row("waited", "%d operations waited for a free connection; their latency includes the wait", r.Waited)
	}
	if r.Overflow > 0 {
		row("overflow", "%d operations never started: the server cannot keep up with this rate", r.Overflow)
	}
	if r.Short > 0 {
		row("short", "%d sessions found fewer messages than requested: fill the mailboxes with covey bench smtp first", r.Short)
	}
}

// gaps writes the longest gap, overall and for each group.
func (r *Result) gaps(row func(name, format string, args ...any)) {
	longest := func(g Gap) string { return fmt.Sprintf("%.2f s, starting at %.2f s", g.Seconds, g.From) }
	row("longest gap", "%s", longest(r.Gap))
	for _, g := range r.Groups {
		row("  "+g.Label, "%s; %d done, %d failed", longest(g.Gap), g.Done, g.Failed)
	}
}

func (r *Result) costs(row func(name, format string, args ...any)) {
	if s := r.Server; s != nil {
		row("server CPU", "%.1f µs per operation, %.2f CPUs busy", s.CPUMicros, s.CPUs)
		if s.Written >= 0 {
			row("server disk", "%.0f bytes written per operation", s.Written)
		} else {
			row("server disk", "unknown: only root and the server's user can read /proc/PID/io")
		}
		row("server memory", "%.1f MiB resident, grew by %.0f bytes per operation", float64(s.Resident)/(1<<20), s.ResidentPerOp)
	}
	if r.Ceiling > 0 {
		row("ceiling", "%.1f/s against a discarding sink in the generator's own process", r.Ceiling)
	}
	if r.Generator > 0 {
		row("generator", "used %.0f %% of its available CPU time", r.Generator*100)
	}
	if r.Limited != "" {
		row("LIMITED", "the generator was the bottleneck: %s", r.Limited)
	}
}
