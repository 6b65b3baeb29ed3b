package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
)

// A MixOutage reports what users noticed after a node was killed.
type MixOutage struct {
	At          float64        `json:"killed_at_seconds"`        // from the start of the load step
	Interrupted int64          `json:"interrupted_sessions"`     // sessions that got an error or lost their connection
	NotBack     int64          `json:"clients_not_back"`         // those that were not served again within a minute
	Longest     float64        `json:"longest_downtime_seconds"` // the longest time that a client was without service
	Missing     int64          `json:"acknowledged_missing"`     // local and remote recipients who lack an accepted message; -1 if not counted
	Errors      []FailureClass `json:"errors,omitempty"`         // the first error of each interrupted session
}

const (
	downtimeLimit  = time.Minute // for each client
	reconnectDelay = time.Second // the mean; clients add jitter
)

// Names of the rows that only a load with an outage has.
const (
	backRow = "clients back"
	keptRow = "acknowledged mail"
)

// An outage records the effects of killing a node in one load step. The zero value means that no
// node has been killed. It is safe for concurrent use.
type outage struct {
	mu       sync.Mutex // guards the following fields
	killedAt time.Time
	downtime observed // one sample per interrupted session
	errors   classes
	stall    time.Duration // the longest wait for the server that ended without an error
}

func (o *outage) start() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.killedAt = time.Now()
	o.errors = make(classes)
}

// began returns the time of the kill, or the zero time.
func (o *outage) began() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.killedAt
}

// affects reports whether the kill may have affected a session or request that started at began.
func (o *outage) affects(began time.Time) bool {
	killedAt := o.began()
	return !killedAt.IsZero() && began.Before(killedAt.Add(downtimeLimit))
}

// excused reports whether err may be a consequence of the kill.
func (v *mixSession) excused(err error) bool {
	return err != nil && !notStarted(err) && !isInterrupt(err) && (v.retrying || v.outage.affects(v.planned))
}

// addWait records a successful read or write that started at began.
func (v *mixSession) addWait(began time.Time) {
	if v.idling || !v.outage.affects(began) {
		return
	}
	v.outage.mu.Lock()
	defer v.outage.mu.Unlock()
	v.outage.stall = max(v.outage.stall, time.Since(began))
}

// add records an interrupted session, given the results of its first and last attempts.
func (o *outage) add(first, last error, downtime time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.errors.add(first, downtime)
	o.downtime.n++
	o.downtime.took.add(downtime)
	if last == nil && downtime <= downtimeLimit {
		o.downtime.within++
	}
}

// killNode kills the first node after a third of the measurement.
func (p *period) killNode() {
	at := p.begin.Add(p.cfg.Warmup + p.cfg.Measure/3)
	if !ctxtime.Sleep(p.runCtx, time.Until(at)) {
		return
	}
	if len(p.meters) > 0 {
		p.meters[0].stop(p.runCtx)
	}
	p.outage.start()
	p.reviveNode = p.cfg.Kill()
}

// A downtime adds up the periods in which one client is without service.
type downtime struct {
	since time.Time // start of the current period; zero while the client is being served
	total time.Duration
}

// start begins a period, unless one has already begun.
func (d *downtime) start(at time.Time) {
	if d.since.IsZero() {
		d.since = at
	}
}

// end ends the current period, if any.
func (d *downtime) end() {
	if !d.since.IsZero() {
		d.total += time.Since(d.since)
		d.since = time.Time{}
	}
}

// reconnecting calls attempt. After a node has been killed, it retries a failed attempt as a real
// client does. The attempt calls v.down.end once the server is serving it, so that transfers over a
// modem do not count as downtime.
func (v *mixSession) reconnecting(ctx context.Context, attempt func() error) error {
	first := replaceIfCanceled(ctx, attempt())
	if !v.excused(first) {
		return first
	}
	v.retrying = true
	kind := v.lastKind
	measured := v.inWindow
	err := first
	for err != nil {
		v.down.start(time.Now())
		if !retryable(err) || v.down.total+time.Since(v.down.since) > downtimeLimit {
			break
		}
		delay := reconnectDelay/2 + time.Duration(v.rng.Int64N(int64(reconnectDelay)))
		if !ctxtime.Sleep(ctx, delay) {
			break
		}
		v.planned = time.Now()
		err = attempt()
	}
	v.down.end()
	err = replaceIfCanceled(ctx, err)
	if !isInterrupt(err) {
		v.outage.add(first, err, v.down.total)
	}
	if measured { // the interrupted request took as long as all its retries
		v.rec.observe(kind, v.down.total, 0, err)
	}
	return err
}

// retryable reports whether a client can still be back in time after err. A 5xx reply bounces the
// message, and a timeout has already taken a minute.
func retryable(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && !strings.HasPrefix(f.reply, "5") && !errors.Is(err, os.ErrDeadlineExceeded)
}

// awaitOutbound waits for the accepted outbound mail, for as long as some of it keeps arriving.
func (p *period) awaitOutbound(ctx context.Context) {
	var before int64
	progress := time.Now()
	for time.Since(progress) < p.settleTimeout {
		accepted, arrived := p.remote.finalCounts()
		if arrived > before {
			before = arrived
			progress = time.Now()
		}
		if arrived == accepted || !ctxtime.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// judgeOutage adds the outage to l and replaces its verdict. All sessions must have ended. Time
// limits are dropped, because the share of late replies would depend on the length of the
// measurement. A capacity search keeps them, because it needs them to detect an overload.
func (p *period) judgeOutage(l *MixLoad, lost int64) {
	down := &p.outage.downtime
	back := MixRow{Name: backRow, Limit: "60 s", Needed: 100, Count: down.n, Latency: down.took.latency()}
	back.evaluate(down.within)
	l.Outage = &MixOutage{
		At: p.outage.began().Sub(p.begin).Seconds(), Interrupted: down.n, NotBack: down.n - down.within,
		Longest: max(back.Latency.Max/1000, p.outage.stall.Seconds()), Missing: uncounted, Errors: p.outage.errors.list(),
	}
	for i := range l.Outage.Errors {
		l.Outage.Errors[i].Hint = "" // the cause is known
	}
	kept := MixRow{Name: keptRow, Limit: "none missing", Needed: 100}
	if lost != uncounted {
		accepted, arrived := p.remote.finalCounts()
		l.Outage.Missing = lost + accepted - arrived
		kept.Count = p.mail.recipients.Load() + accepted
		kept.evaluate(kept.Count - l.Outage.Missing)
	}
	l.Pass = back.Pass && kept.Pass
	probes := &p.rec.seen[delivery]
	l.Own = l.Own && l.Pass && probes.within == probes.n
	for i := range l.Rows {
		row := &l.Rows[i]
		if row.Name == requestRows[delivery].name { // a probe detects a loss that a duplicate hides from the count
			row.Needed = 100
			row.evaluate(probes.within)
		}
		if row.Needed == requiredPercent && !p.cfg.Capacity {
			row.Needed = 0
			row.Pass = true
		}
		l.Pass = l.Pass && row.Pass
	}
	l.Rows = append(l.Rows, back, kept)
}

func (o *MixOutage) remarks() []string {
	missing := fmt.Sprint(o.Missing)
	if o.Missing == uncounted {
		missing = "not counted"
	}
	list := []string{
		fmt.Sprintf("node 1 was killed %.0f s after the warm-up began: %d sessions were interrupted, and %d of these clients were not back within a minute", o.At, o.Interrupted, o.NotBack),
		fmt.Sprintf("longest time without service: %.1f s; acknowledged messages missing: %s", o.Longest, missing),
	}
	for _, e := range o.Errors {
		list = append(list, fmt.Sprintf("interrupted: %d × %s", e.Count, e.What))
	}
	return list
}
