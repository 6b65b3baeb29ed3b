package mailbox

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
)

// A shard that does one command after the other has a thousand at once. Those that it
// had to begin with take long, but soon each is done before its sender would ask again.
func TestGateKeepsTriesShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{limit: initialInFlight}
		shard := make(chan struct{}, 1)
		start := time.Now()
		var all sync.WaitGroup
		for range 1000 {
			all.Go(func() {
				if err := g.enter(t.Context(), time.Hour); err != nil {
					t.Error(err)
					return
				}
				started := time.Now()
				shard <- struct{}{}
				<-time.After(50 * time.Millisecond)
				<-shard
				g.leave(started)
				if took := time.Since(started); took > attemptTimeout && started.Sub(start) > 5*time.Second {
					t.Errorf("a command let in after %v took %v", started.Sub(start), took)
				}
			})
		}
		all.Wait()
		if took := time.Since(start); took != 50*time.Second {
			t.Errorf("all took %v, want 50 s: the shard had nothing to do for a while", took)
		}
	})
}

// A shard that does many at once soon gets as many as there are.
func TestGateOpensForQuickShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{limit: minInFlight}
		var all sync.WaitGroup
		start := time.Now()
		for range 3000 {
			all.Go(func() {
				if err := g.enter(t.Context(), time.Hour); err != nil {
					t.Error(err)
					return
				}
				defer g.leave(time.Now())
				<-time.After(10 * time.Millisecond)
			})
		}
		all.Wait()
		if took := time.Since(start); g.limit != maxInFlight || took > 200*time.Millisecond {
			t.Errorf("%d let in at the end, after %v", g.limit, took)
		}
	})
}

func TestGateIsLeftInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{limit: 1}
		if err := g.enter(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		if err := g.enter(t.Context(), time.Second); !errors.Is(err, covey.Unavailable) {
			t.Errorf("after a second: %v, want Unavailable", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := g.enter(ctx, time.Hour); !errors.Is(err, covey.Unavailable) {
			t.Errorf("after the sender left: %v, want Unavailable", err)
		}
		g.leave(time.Now())
		if err := g.enter(t.Context(), 0); err != nil || g.inFlight != 1 || len(g.queue) != 0 {
			t.Errorf("%v, %d inside, %d wait; want nobody else there", err, g.inFlight, len(g.queue))
		}
	})
}
