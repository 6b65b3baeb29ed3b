package memory

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
)

func mustReserve(t *testing.T, b *Budget, n int64) *Reservation {
	t.Helper()
	r, err := b.Reserve(t.Context(), n)
	if err != nil {
		t.Fatalf("Reserve(%d): %v", n, err)
	}
	return r
}

// start runs f until it returns or blocks, and returns where its result arrives.
func start(f func() error) chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	synctest.Wait()
	return done
}

func startReserve(ctx context.Context, b *Budget, n int64) chan error {
	return start(func() error {
		_, err := b.Reserve(ctx, n)
		return err
	})
}

func TestSpentBudgetDefersNewWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100, time.Second)
		held := mustReserve(t, b, 80)
		if _, err := b.Reserve(t.Context(), 21); !errors.Is(err, ErrExhausted) || !errors.Is(err, covey.Unavailable) {
			t.Fatalf("got %v, want ErrExhausted of kind Unavailable", err)
		}
		held.Release()
		held.Release()
		if got, want := b.Stats(), (Stats{Limit: 100, Deferred: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestWaitersAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100, time.Second)
		held := mustReserve(t, b, 80)
		large, small := startReserve(t.Context(), b, 95), startReserve(t.Context(), b, 10)
		if len(small) > 0 {
			t.Fatal("a small request overtook a large one")
		}
		held.Release()
		if err := <-large; err != nil {
			t.Errorf("first in line: %v", err)
		}
		if err := <-small; !errors.Is(err, ErrExhausted) {
			t.Errorf("second in line: got %v, want ErrExhausted", err)
		}
	})
}

func TestCanceledWaiterLetsOthersPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100, time.Second)
		mustReserve(t, b, 80)
		ctx, cancel := context.WithCancel(t.Context())
		large, small := startReserve(ctx, b, 95), startReserve(t.Context(), b, 10)
		cancel()
		if l, s := <-large, <-small; !errors.Is(l, context.Canceled) || s != nil {
			t.Errorf("got %v and %v, want canceled and granted", l, s)
		}
	})
}

func TestStartedWorkGrowsAheadOfNewWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100, time.Second)
		first, second := mustReserve(t, b, 50), mustReserve(t, b, 50)
		fresh := startReserve(t.Context(), b, 40)
		grown := start(func() error { return first.Grow(t.Context(), 40) })
		second.ShrinkTo(10)
		if g, f := <-grown, <-fresh; g != nil || !errors.Is(f, ErrExhausted) {
			t.Errorf("got %v and %v, want granted and ErrExhausted", g, f)
		}
	})
}

func TestOversizedRequestRunsAlone(t *testing.T) {
	b := New(100, time.Second)
	r := mustReserve(t, b, 1000)
	if err := r.Grow(t.Context(), 1); err != nil || b.Stats().Used != 100 {
		t.Errorf("Grow: %v, with %+v; want the whole budget used", err, b.Stats())
	}
}

func TestNilBudgetIsUnlimited(t *testing.T) {
	r := mustReserve(t, nil, 1<<60)
	if err := r.Grow(t.Context(), 1<<60); err != nil {
		t.Error(err)
	}
	r.Release()
}

func TestGrowToHoldsNothingWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100, time.Second)
		first, second := mustReserve(t, b, 50), mustReserve(t, b, 50)
		grown := start(func() error {
			defer first.Release()
			return first.GrowTo(t.Context(), 80)
		})
		err := second.GrowTo(t.Context(), 80)
		second.Release()
		if err := errors.Join(err, <-grown); err != nil {
			t.Error(err)
		}
	})
}

func TestOptionalGrowthLeavesHalf(t *testing.T) {
	r := mustReserve(t, New(100, 0), 10)
	if !r.GrowIfAmple(40) || r.GrowIfAmple(1) || !r.TryGrowTo(100) {
		t.Errorf("want optional growth up to 50 and other growth up to 100; now %+v", r.budget.Stats())
	}
}
