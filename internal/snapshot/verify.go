package snapshot

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
)

// verifyTimeout limits how long the last chunk waits for Copy.Verify. It is below the receiver's timeout
// for a chunk, so that a huge database can still be sent. The receiver runs the same checks.
const verifyTimeout = 20 * time.Second

// A verification checks the sender's copy while it is being sent. A receiver that rejects a snapshot
// cannot tell whose fault that is, so the sender must find its own damage.
type verification struct {
	cancel context.CancelFunc
	done   chan struct{}
	found  error // the damage, if any; valid once done is closed
}

func startVerification(c Copy) *verification {
	ctx, cancel := context.WithCancel(context.Background())
	v := &verification{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(v.done)
		if err := c.verify(ctx); damage.Is(err) {
			v.found = err
			c.Damaged(err)
		}
	}()
	return v
}

func (c *Copy) verify(ctx context.Context) error {
	if _, err := c.File.Checksum(); err != nil { // copying verifies the pages
		return err
	}
	return c.Verify(ctx)
}

// finding returns the damage that has been found so far.
func (v *verification) finding() error {
	select {
	case <-v.done:
		return v.found
	default:
		return nil
	}
}

func (v *verification) wait() {
	select {
	case <-v.done:
	case <-time.After(verifyTimeout):
	}
}

// stop must be called after the copying has been stopped.
func (v *verification) stop() {
	v.cancel()
	<-v.done
}

// unmarked removes the damage mark from an error about a received snapshot, which proves nothing about
// this node's own database.
func unmarked(err error) error {
	if damage.Is(err) {
		return covey.Errorf(covey.Corrupt, "%v", err)
	}
	return err
}
