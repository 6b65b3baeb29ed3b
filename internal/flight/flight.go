// Package flight suppresses duplicate concurrent calls (singleflight): one caller does the work,
// and the others wait for its result. Results are not cached.
package flight

import (
	"context"
	"sync"
)

// A Group tracks the calls in flight by key. The zero Group is ready for concurrent use. It never
// holds more keys than there are callers.
type Group[K comparable, V any] struct {
	mu    sync.Mutex // guards calls
	calls map[K]*call[V]
}

// A call is one run of a function. Its other fields may be read only after done is closed.
type call[V any] struct {
	done      chan struct{}
	value     V
	err       error
	abandoned bool // the caller that ran fn gave up, so a waiting caller must run its own
}

// Do calls fn and returns its result. If a call with the same key is in flight, Do waits for that
// result instead, so callers may share a value and must not modify it. fn must honor ctx. If the
// running call fails because its caller's ctx is done, a waiting caller runs its own fn.
func (g *Group[K, V]) Do(ctx context.Context, k K, fn func() (V, error)) (V, error) {
	for {
		c, owner := g.join(k)
		if owner {
			return g.run(ctx, k, c, fn)
		}
		select {
		case <-c.done:
			if !c.abandoned {
				return c.value, c.err
			}
		case <-ctx.Done():
			var zero V
			return zero, ctx.Err()
		}
	}
}

// join returns the call for a key, and whether the caller must run it.
func (g *Group[K, V]) join(k K) (c *call[V], owner bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c, ok := g.calls[k]; ok {
		return c, false
	}
	if g.calls == nil {
		g.calls = make(map[K]*call[V])
	}
	c = &call[V]{done: make(chan struct{}), abandoned: true} // stays true if fn panics
	g.calls[k] = c
	return c, true
}

func (g *Group[K, V]) run(ctx context.Context, k K, c *call[V], fn func() (V, error)) (V, error) {
	defer func() {
		g.mu.Lock()
		delete(g.calls, k)
		g.mu.Unlock()
		close(c.done)
	}()
	c.value, c.err = fn()
	c.abandoned = c.err != nil && ctx.Err() != nil
	return c.value, c.err
}
