package bench

import (
	"context"
	"errors"
	"sync"
	"time"
)

// A requestKind is a kind of request with its own response time limit.
type requestKind int

const (
	smtpConnect requestKind = iota
	smtpData
	popConnect
	popStatus
	popRetrieve
	popDelete
	imapConnect
	imapCommand
	imapFetch
	login
	delivery
	smtpLogin
	numRequestKinds
)

// Response time limits. Data transfers get extra time, assuming half of the modem speed.
const (
	replyLimit    = 5 * time.Second
	deliveryLimit = time.Minute
	transferRate  = modemRate / 2
)

const (
	replyWithin    = "5 s"
	transferWithin = "5 s + size at 3 kB/s"
)

// requestRows lists the result rows in order. Rows for POP3 or IMAP appear only if the profile
// uses that protocol.
var requestRows = [numRequestKinds]struct {
	name, limit string
	reads       Protocol
	needed      float64
}{
	smtpConnect: {"SMTP connect", replyWithin, "", requiredPercent},
	smtpData:    {"SMTP data", transferWithin, "", requiredPercent},
	popConnect:  {"POP connect", replyWithin, POP3, requiredPercent},
	popStatus:   {"POP status", replyWithin, POP3, requiredPercent},
	popRetrieve: {"POP retrieve", transferWithin, POP3, requiredPercent},
	popDelete:   {"POP delete", replyWithin, POP3, requiredPercent},
	imapConnect: {"IMAP connect", replyWithin, IMAP, requiredPercent},
	imapCommand: {"IMAP command", replyWithin, IMAP, requiredPercent},
	imapFetch:   {"IMAP fetch body", transferWithin, IMAP, requiredPercent},
	login:       {loginRow, replyWithin, "", requiredPercent},
	delivery:    {"delivery time", "60 s", "", requiredPercent},
	smtpLogin:   {"SMTP login", replyWithin, "", requiredPercent},
}

func limitOf(f requestKind, size int64) time.Duration {
	switch f {
	case delivery:
		return deliveryLimit
	case smtpData, popRetrieve, imapFetch:
		return replyLimit + time.Duration(size)*time.Second/transferRate
	}
	return replyLimit
}

// A mixRecorder collects the measurements of one load. It is safe for concurrent use.
type mixRecorder struct {
	mu              sync.Mutex // guards the following fields
	seen            [numRequestKinds]observed
	done            int64 // measured sessions that succeeded
	failed          int64
	notStarted      int64 // failed sessions that the generator could not start
	interrupted     int64
	all             int64
	allFailed       int64
	classes         classes
	connectFailures map[string]int64 // failed connection attempts by address, if there are several addresses
	failedAt        map[string]int64 // failed sessions by server address
	begin           time.Time
	intervals       []MixMoment // intervals of equal length
}

// maxIntervals is the maximum number of timeline intervals. Each lasts at least one second.
const maxIntervals = 120

func newMixRecorder(begin time.Time, duration time.Duration) *mixRecorder {
	r := &mixRecorder{classes: make(classes), connectFailures: make(map[string]int64), failedAt: make(map[string]int64), begin: begin}
	if n := min(int(duration/time.Second), maxIntervals); n > 0 {
		r.intervals = make([]MixMoment, n)
		for i := range r.intervals {
			r.intervals[i].Seconds = duration.Seconds() / float64(n)
		}
	}
	return r
}

// currentIntervalLocked returns the current interval, or the last one if the load has ended.
func (r *mixRecorder) currentIntervalLocked() *MixMoment {
	if len(r.intervals) == 0 {
		return new(MixMoment)
	}
	i := int(time.Since(r.begin).Seconds() / r.intervals[0].Seconds)
	return &r.intervals[min(max(i, 0), len(r.intervals)-1)]
}

// observed holds the response times of one kind of request.
type observed struct {
	n      int64
	within int64     // responses within the limit
	took   histogram // latencies; fast failures are excluded, because they would improve the results
}

// observe records one request. size is the size of the message transferred, if any. An interrupted
// request counts only if it was already late. A request that never reached the server is ignored.
func (r *mixRecorder) observe(f requestKind, took time.Duration, size int64, err error) {
	limit := limitOf(f, size)
	if isInterrupt(err) && took <= limit || notStarted(err) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen[f].n++
	if err == nil || took > limit {
		r.seen[f].took.add(took)
	}
	if err == nil && took <= limit {
		r.seen[f].within++
	} else if err == nil {
		r.currentIntervalLocked().Late++
	}
}

// Errors for sessions that were still running when their context ended. errNotDone, for a session
// that ran long past the end of the load step, counts against the server; errInterrupted does not.
var (
	errInterrupted = errors.New("interrupted")
	errNotDone     = rejected("end", "still running after the grace period")
)

func isInterrupt(err error) bool { return errors.Is(err, errInterrupted) }

// replaceIfCanceled returns err, unless ctx has ended, in which case it replaces err with the reason.
func replaceIfCanceled(ctx context.Context, err error) error {
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case errors.Is(context.Cause(ctx), errNotDone):
		return errNotDone
	}
	return errInterrupted
}

// session records a finished session.
func (r *mixRecorder) session(measured bool, took time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all++
	switch {
	case err == nil:
		r.currentIntervalLocked().Done++
	case !isInterrupt(err):
		r.allFailed++
		r.currentIntervalLocked().Failed++
	}
	switch {
	case !measured:
	case isInterrupt(err):
		r.interrupted++
	case err != nil:
		r.failed++
		r.classes.add(err, took)
		if notStarted(err) {
			r.notStarted++
		}
	default:
		r.done++
	}
}

func (r *mixRecorder) addConnectFailure(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connectFailures[addr]++
}

func (r *mixRecorder) addFailedAt(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failedAt[addr]++
}

func (r *mixRecorder) counts() (done, failed int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all - r.allFailed, r.allFailed
}
