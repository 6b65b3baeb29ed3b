package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"syscall"
	"text/tabwriter"
	"time"
)

// A Result holds the measurements of a run. Latencies are in milliseconds and cover only successful
// operations.
type Result struct {
	Protocol Protocol `json:"protocol"`
	Addr     string   `json:"address"`
	Conns    int      `json:"connections"`
	OpenRate float64  `json:"open_rate,omitzero"` // operations scheduled per second

	Seconds  float64        `json:"seconds"`
	Done     int64          `json:"done"`
	Failed   int64          `json:"failed"`
	Failures []FailureClass `json:"failures,omitempty"`
	Waited   int64          `json:"waited,omitzero"`          // open loop: operations that started late because all workers were busy
	Overflow int64          `json:"overflow,omitzero"`        // open loop: operations that never started
	Short    int64          `json:"short_mailboxes,omitzero"` // sessions that found fewer messages than requested
	Rate     float64        `json:"rate"`                     // successful operations per second
	MiBRate  float64        `json:"mib_per_second"`           // message data per second
	Latency  Latency        `json:"latency_ms"`
	Accept   Latency        `json:"accept_latency_ms,omitzero"`  // SMTP and LMTP: time from the end of DATA to the reply
	Refused  Latency        `json:"refused_latency_ms,omitzero"` // time until the reply, for operations that the server rejected or deferred

	Began    time.Time `json:"began"`
	Gap      Gap       `json:"gap"`              // longest interval without a successful operation
	Groups   []Group   `json:"groups,omitempty"` // sorted by label
	Timeline []Moment  `json:"timeline,omitempty"`
	Cut      bool      `json:"timeline_cut,omitempty"` // the timeline was truncated

	Server    *ServerUse `json:"server,omitempty"`
	Generator float64    `json:"generator_cpu_share,omitzero"` // fraction of its available CPU time (see GOMAXPROCS) that the load generator used; 0 if unknown
	Ceiling   float64    `json:"ceiling,omitzero"`             // the generator's maximum rate against a sink, in operations per second
	Limited   string     `json:"limited,omitempty"`            // why the generator was the bottleneck, if it was
	Verify    *Verified  `json:"verify,omitempty"`
}

// FailureClass counts failures of one kind, which the What field describes.
type FailureClass struct {
	What  string  `json:"what"`
	Count int64   `json:"count"`
	MaxMS float64 `json:"max_ms"`         // longest time until failure
	Hint  string  `json:"hint,omitempty"` // suggested fix
}

// Latency holds latency quantiles in milliseconds.
type Latency struct {
	P50  float64 `json:"p50"`
	P95  float64 `json:"p95"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99.9"`
	Max  float64 `json:"max"`
}

// ServerUse is the resource usage of the server process and its children, per successful operation.
type ServerUse struct {
	CPUMicros     float64 `json:"cpu_us_per_operation"`
	CPUs          float64 `json:"cpus"`                         // average number of busy CPUs
	Written       float64 `json:"write_bytes_per_operation"`    // -1 if /proc/PID/io is unreadable
	Resident      int64   `json:"resident_bytes"`               // at the end of the run
	ResidentPerOp float64 `json:"resident_bytes_per_operation"` // growth per operation
}

// Err returns an error if verification failed or no operation succeeded. Individual failures are
// not an error, because an overloaded server is a valid result.
func (r *Result) Err() error {
	var errs []error
	if r.Done == 0 {
		err := errors.New("no operation succeeded")
		if len(r.Failures) > 0 {
			f := r.Failures[0]
			err = fmt.Errorf("no operation succeeded: %s", f.What)
			if f.Hint != "" {
				err = fmt.Errorf("%w: %s", err, f.Hint)
			}
		}
		errs = append(errs, err)
	}
	if r.Verify != nil {
		errs = append(errs, r.Verify.Err())
	}
	return errors.Join(errs...)
}

// A trial is one measured run, against either the server under test or a sink.
type trial struct {
	cfg   Config
	phase string
	rec   *recorder
	open  func(worker int) session
}

// measure runs the load and stores the measurements in res.
func (t *trial) measure(ctx context.Context, res *Result) error {
	cfg, rec := t.cfg, t.rec
	var server usage
	var err error
	if cfg.PID != 0 {
		if server, err = readUsage(procFS(), cfg.PID); err != nil {
			return err
		}
	}
	self := ownCPU()
	l := &load{
		conns: cfg.Conns, rate: cfg.Rate, duration: cfg.Duration, count: cfg.Count,
		users: newUsers(cfg), pace: cfg.Pace, open: t.open, rec: rec,
	}
	begin := time.Now()
	rec.start(begin)
	progress := startProgressReporter(cfg, t.phase, rec.counts)
	reporter := startTimelineReporter(cfg, rec)
	l.run(ctx)
	elapsed := time.Since(begin)
	progress.stop()
	rec.finish(begin.Add(elapsed))
	reporter.stop() // also reports the last second

	res.Began = begin
	res.collect(rec, elapsed)
	if self > 0 {
		res.Generator = float64(ownCPU()-self) / float64(elapsed) / float64(runtime.GOMAXPROCS(0))
	}
	if cfg.PID != 0 {
		after, err := readUsage(procFS(), cfg.PID)
		if err != nil {
			return fmt.Errorf("the server exited during the run: %w", err)
		}
		res.Server = serverUse(server, after, res.Done, elapsed)
	}
	res.Limited = bottleneck(res)
	return nil
}

// ownCPU returns the CPU time of this process, or 0 if it is unavailable.
func ownCPU() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// collect copies the measurements from rec.
func (r *Result) collect(rec *recorder, elapsed time.Duration) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	h := &rec.latency
	r.Seconds = elapsed.Seconds()
	r.Done, r.Failed, r.Failures = h.n, rec.failed, rec.classes.list()
	r.Waited, r.Overflow, r.Short = rec.queued, rec.overflow, rec.short
	r.Rate = float64(h.n) / r.Seconds
	r.MiBRate = float64(rec.bytes) / r.Seconds / (1 << 20)
	r.Latency, r.Accept, r.Refused = h.latency(), rec.accept.latency(), rec.rejected.latency()
	if t := rec.timeline; t != nil {
		r.Gap, r.Groups = t.groups()
		r.Timeline, r.Cut = t.moments, t.dropped
	}
}

func (h *histogram) latency() Latency {
	ms := func(q float64) float64 { return float64(h.quantile(q)) / float64(time.Millisecond) }
	return Latency{ms(0.5), ms(0.95), ms(0.99), ms(0.999), ms(1)}
}

func serverUse(before, after usage, done int64, elapsed time.Duration) *ServerUse {
	n := float64(max(done, 1))
	cpu := after.cpu - before.cpu
	use := &ServerUse{
		CPUMicros: float64(cpu.Microseconds()) / n,
		CPUs:      float64(cpu) / float64(elapsed),
		Written:   -1,
		Resident:  after.resident, ResidentPerOp: float64(after.resident-before.resident) / n,
	}
	if before.written >= 0 && after.written >= 0 {
		use.Written = float64(after.written-before.written) / n
	}
	return use
}

// The generator is considered the bottleneck above these fractions of its maximum rate or CPU time.
const (
	ceilingShare = 0.8
	cpuShare     = 0.9
)

// bottleneck explains why the generator was the bottleneck, or returns "" if it was not.
func bottleneck(r *Result) string {
	switch {
	case r.Ceiling > 0 && r.Rate > ceilingShare*r.Ceiling:
		return fmt.Sprintf("the rate is over %.0f %% of the generator's maximum against a sink", ceilingShare*100)
	case r.Generator > cpuShare:
		return fmt.Sprintf("the generator used %.0f %% of its available CPU time", r.Generator*100)
	}
	return ""
}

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
