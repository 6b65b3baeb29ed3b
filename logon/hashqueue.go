package logon

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

var (
	// errAbandoned is the error for a login whose context ended before its turn. See finishAbandoned.
	errAbandoned = covey.Errorf(covey.Unavailable, "the client disconnected or timed out while waiting for its password check")

	errClosed = covey.Errorf(covey.Unavailable, "the server is shutting down")
)

// A hashQueue runs the hashing for logins in order of arrival, and leaves one processor to other
// work. The connection limits and maxAbandoned bound its length. Imports and password changes bypass
// it, and take turns in the Hasher with the few logins that it admits.
type hashQueue struct {
	slots     chan struct{}
	singleCPU bool
	ctx       context.Context // canceled by close
	close     context.CancelFunc
}

func newHashQueue(processors int) *hashQueue {
	ctx, cancel := context.WithCancel(context.Background())
	return &hashQueue{slots: make(chan struct{}, max(1, processors-1)), singleCPU: processors == 1, ctx: ctx, close: cancel}
}

func (q *hashQueue) closed() bool { return q.ctx.Err() != nil }

// run waits for a turn and calls hash, or returns errAbandoned or errClosed.
func (q *hashQueue) run(ctx context.Context, hash func() error) error {
	arrived := time.Now()
	select {
	case q.slots <- struct{}{}:
	case <-ctx.Done():
		return errAbandoned
	case <-q.ctx.Done():
		return errClosed
	}
	defer func() { <-q.slots }()
	began := time.Now()
	waited := began.Sub(arrived)
	err := hash()
	if err != nil && ctx.Err() != nil {
		return errAbandoned
	}
	if q.singleCPU { // no processor can be left free, so leave a third of the time while logins queue
		ctxtime.Sleep(ctx, min(waited, time.Since(began)/2))
	}
	return err
}
