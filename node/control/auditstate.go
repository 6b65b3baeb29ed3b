package control

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

const (
	// seriesTimeout is the longest pause between the requests of one series.
	seriesTimeout = 10 * time.Second

	// On each node, an admin other than an operator can add entryBurst entries at once, and then one per
	// entryInterval. The log keeps a fixed number of entries, so they could otherwise flush it quickly.
	entryBurst    = 5000
	entryInterval = 10 * time.Second

	// ownerEntryCost divides that allowance for users who share their own mailbox, because any user can.
	ownerEntryCost = 50
)

var errTooManyChanges = covey.Errorf(covey.Limit, "%w",
	covey.Bound("too many changes; try again later, and use an import to create many accounts"))

var errTooManyShares = covey.Errorf(covey.Limit, "%w", covey.Bound("too many changes; try again later"))

// auditState limits the number of entries that are added to the audit log. It joins the requests of a
// series in one entry, and rate-limits admins other than operators.
type auditState struct {
	mu       sync.Mutex
	series   map[seriesKey]*series
	refilled map[auditCaller]time.Time // when an admin has the whole burst again
}

type auditCaller struct{ who, via string }

// A seriesKey keeps concurrent commands apart, so that they do not end each other's series.
type seriesKey struct {
	auditCaller
	operation string
	request   string // only of searches and undos, of which an admin can run several at once
}

// A series is one command that the caller sends as many requests: a change to the queue of each
// shard, the polling of a node's move, the messages of an import, or the pages of a search or an undo.
type series struct {
	*auditCall

	// Guarded by auditState.mu. A command continues with the other shards after one has failed, so
	// only another request for a failed shard is a new command.
	used         time.Time
	failedShards []covey.ShardID

	start   sync.Once
	started error // from recording the request

	mu     sync.Mutex // guards the fields below, and is held while they are recorded
	ended  bool       // its outcome is known
	failed bool
}

// queueChangePrefix begins the audit log's name for an action on queued outbound messages.
const queueChangePrefix = "queue.mail."

// isSeries reports whether callers send an operation as a series of requests.
func isSeries(operation string) bool {
	return strings.HasPrefix(operation, queueChangePrefix) || operation == admin.MailSearch || operation == admin.MailUndo ||
		slices.Contains([]string{admin.NodeDrain, admin.NodeRemove, admin.NodeReplace, transferOperation}, operation)
}

// admit applies the rate limit to a call that needs a new entry.
func (a *auditState) admit(call *auditCall) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.admitLocked(call)
}

func (a *auditState) admitLocked(call *auditCall) error {
	cost := entryInterval
	switch call.caller.Role {
	case admin.DomainAdmin, admin.ReadOnly: // logins have entries too
	case admin.MailboxOwner:
		cost *= ownerEntryCost
	default:
		return nil
	}
	key := auditCaller{call.entry.Who, call.entry.Via}
	now := call.entry.Time
	refilled := a.refilled[key]
	if refilled.Before(now) {
		refilled = now
		maps.DeleteFunc(a.refilled, func(_ auditCaller, t time.Time) bool { return t.Before(now) })
	}
	refilled = refilled.Add(cost)
	if refilled.Sub(now) > entryBurst*entryInterval {
		if call.caller.Role == admin.MailboxOwner {
			return errTooManyShares
		}
		return errTooManyChanges
	}
	if a.refilled == nil {
		a.refilled = make(map[auditCaller]time.Time)
	}
	a.refilled[key] = refilled
	return nil
}

// join returns the series that a request continues, or a new one.
func (a *auditState) join(call *auditCall) (*series, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := seriesKey{auditCaller: auditCaller{call.entry.Who, call.entry.Via}, operation: call.entry.Operation}
	if isMailAccess(key.operation) {
		key.request = call.entry.Request
	}
	now := call.entry.Time
	maps.DeleteFunc(a.series, func(_ seriesKey, r *series) bool { return now.Sub(r.used) > seriesTimeout })
	r := a.series[key]
	if r == nil || call.first || !sameCommand(r.entry, call.entry) || slices.Contains(r.failedShards, call.shard) {
		if err := a.admitLocked(call); err != nil {
			return nil, err
		}
		if a.series == nil {
			a.series = make(map[seriesKey]*series)
		}
		r = &series{auditCall: call}
		a.series[key] = r
	}
	r.used = now
	return r, nil
}

// leave notes the end of a request of a series.
func (a *auditState) leave(r *series, call *auditCall, result error, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r.used = now
	if result != nil {
		r.failedShards = append(r.failedShards, call.shard)
	}
}

func sameCommand(a, b directory.AuditEntry) bool {
	a.Call = b.Call
	a.Time = b.Time
	return a == b
}
