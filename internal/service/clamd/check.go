package clamd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/spool"
	"github.com/covey-mail/covey/internal/virus"
)

// Timeout limits the scan of one message and all its parts, including the wait for its turn. It leaves
// time to deliver the message within the minute that webmail and some mail clients wait.
const Timeout = 45 * time.Second

// maxScans limits concurrent requests, and so their buffers. clamd has ten threads by default.
const maxScans = 8

var errTimeout = fmt.Errorf("clamd gave no result within %v", Timeout)

// A localError is a failure of this node's memory or disk. Config.Pass does not apply to it.
type localError struct{ error }

// Config configures a Check.
type Config struct {
	Client   Client       // required
	Pass     bool         // accept a message that clamd did not scan, instead of deferring it
	SpoolDir string       // holds large messages while they arrive; default: the system's temporary directory
	Logger   *slog.Logger // optional
}

// A Check is an inbound.Check that fails with a *virus.Error for an infected message. It adds nothing
// to the verdict. It contacts clamd only when a message is complete, so that a slow sender occupies
// neither a connection to clamd nor one of the maxScans slots.
type Check struct {
	cfg     Config
	slots   chan struct{}
	failure atomic.Pointer[error] // see Failure
	scans   *prometheus.CounterVec
	seconds prometheus.Histogram

	unwrapping chan struct{} // held, after a slot, by the scan that is opening containers
	allowance  int64         // expansionAllowance
}

// The values of the label "result".
const (
	resultClean     = "clean"
	resultVirus     = "virus"
	resultOverLimit = "over_limit"
	resultFailed    = "failed"
)

// NewCheck returns a Check. It does no I/O.
func NewCheck(cfg Config) *Check {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	c := &Check{
		cfg: cfg, slots: make(chan struct{}, maxScans), unwrapping: make(chan struct{}, 1), allowance: expansionAllowance,
		scans: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_inbound_clamd_scans_total", Help: "Messages given to clamd, by result: clean, virus, over_limit or failed.",
		}, []string{"result"}),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "covey_inbound_clamd_seconds", Help: "Time spent waiting for clamd after the end of a message.",
			Buckets: []float64{0.01, 0.1, 0.5, 2, 10, 30},
		}),
	}
	for _, result := range []string{resultClean, resultVirus, resultOverLimit, resultFailed} {
		c.scans.WithLabelValues(result) // an alert on the rate would miss the first increment of a new series
	}
	return c
}

// Collectors returns the Check's metrics, which should be registered once.
func (c *Check) Collectors() []prometheus.Collector {
	return []prometheus.Collector{c.scans, c.seconds}
}

// Failure returns the error of the latest scan if clamd did not work then, and otherwise nil.
func (c *Check) Failure() error {
	if err := c.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Recheck is like Failure, but after a failure it first scans a short message, so that an idle node
// notices that clamd is back. It waits for at most a second.
func (c *Check) Recheck(ctx context.Context) error {
	if failure := c.failure.Load(); failure != nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if c.cfg.Client.Scan(ctx, strings.NewReader("Subject: Test\r\n\r\ntest\r\n")) == nil {
			c.failure.CompareAndSwap(failure, nil)
		}
	}
	return c.Failure()
}

// Begin implements inbound.Check.
func (c *Check) Begin(ctx context.Context, e *inbound.Envelope) inbound.Scan {
	s := &scan{c: c, envelope: e, ctx: ctx, message: spool.Spool{Dir: c.cfg.SpoolDir}}
	context.AfterFunc(ctx, s.message.Close)
	return s
}

// A scan collects one message, and then makes one request for all of it and one for each part.
type scan struct {
	c        *Check
	envelope *inbound.Envelope
	ctx      context.Context // of the transaction
	message  spool.Spool
	started  bool
	err      error // why the message is incomplete
}

// Write implements inbound.Scan.
func (s *scan) Write(p []byte) {
	if !s.started {
		s.started, s.err = true, s.envelope.Reserve(spool.Memory)
	}
	if s.err == nil {
		s.err = s.message.Append(p)
	}
}

// Finish implements inbound.Scan. It waits for Timeout, and not for the deadline of the DNS lookups.
func (s *scan) Finish(context.Context, *inbound.Verdict) error {
	defer s.message.Close()
	if s.err != nil { // Pass does not apply, because clamd is not at fault
		return covey.Errorf(covey.Unavailable, "spool the message for clamd: %w", s.err)
	}
	err := s.run()
	if s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	if local, ok := errors.AsType[localError](err); ok {
		return covey.Errorf(covey.Unavailable, "decode the message for clamd: %w", local.error)
	}
	result := resultOf(err)
	s.c.scans.WithLabelValues(result).Inc()
	if result == resultFailed {
		s.c.failure.Store(new(err))
		err = fmt.Errorf("%w: %v", virus.ErrScannerDown, err)
	} else {
		s.c.failure.Store(nil)
	}
	switch {
	case result == resultClean, result == resultVirus:
		return err
	case !s.c.cfg.Pass:
		return covey.Errorf(covey.Unavailable, "%w", err)
	}
	s.c.cfg.Logger.Warn("not scanned for viruses", "delivery", s.envelope.ID, "from", s.envelope.From.String(), "err", err)
	return nil
}

// run waits for a slot, and then has clamd scan the raw message and its parts.
func (s *scan) run() error {
	defer prometheus.NewTimer(s.c.seconds).ObserveDuration()
	ctx, cancel := context.WithTimeoutCause(s.ctx, Timeout, errTimeout)
	defer cancel()
	select {
	case s.c.slots <- struct{}{}:
		defer func() { <-s.c.slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	raw, size := s.message.Reader()
	if err := s.c.cfg.Client.Scan(ctx, raw); err != nil {
		return err
	}
	return s.scanParts(ctx, size)
}

func resultOf(err error) string {
	switch {
	case err == nil:
		return resultClean
	case errors.As(err, new(*virus.Error)):
		return resultVirus
	case errors.Is(err, virus.ErrOverLimit):
		return resultOverLimit
	}
	return resultFailed
}
