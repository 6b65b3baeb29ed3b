package logon

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/serve"
)

const (
	// queueTimeout limits the wait of a login whose context has no earlier deadline.
	queueTimeout = 3 * time.Minute

	// hangUpGrace is how long a client may wait after closing its side of the connection. A script
	// may do that after its last command, and still expect the replies.
	hangUpGrace = 5 * time.Second
)

// errAbandoned is the error for a login that left the queue before its turn. It counts as a guess,
// because the client has learned that its password is not the cached one.
var errAbandoned = covey.Errorf(covey.Unavailable, "the client disconnected or timed out while waiting for its password check")

// A hashQueue runs the hashing for logins in order of arrival, and leaves one processor to other
// work. The connection limits bound its length. Imports and password changes bypass it, and take
// turns in the Hasher with the few logins that it admits.
type hashQueue struct {
	slots     chan struct{}
	singleCPU bool
	hungUp    func(context.Context) bool
}

func newHashQueue(processors int) *hashQueue {
	return &hashQueue{slots: make(chan struct{}, max(1, processors-1)), singleCPU: processors == 1, hungUp: serve.HungUp}
}

// run waits for a turn and calls hash, or returns errAbandoned.
func (q *hashQueue) run(ctx context.Context, hash func() error) error {
	arrived := time.Now()
	select {
	case q.slots <- struct{}{}:
	case <-ctx.Done():
		return errAbandoned
	case <-time.After(queueTimeout):
		return errAbandoned
	}
	defer func() { <-q.slots }()
	began := time.Now()
	waited := began.Sub(arrived)
	if waited >= hangUpGrace && q.hungUp(ctx) {
		return errAbandoned
	}
	err := hash()
	if err != nil && ctx.Err() != nil {
		return errAbandoned
	}
	if q.singleCPU { // no processor can be left free, so leave a third of the time while logins queue
		ctxtime.Sleep(ctx, min(waited, time.Since(began)/2))
	}
	return err
}
