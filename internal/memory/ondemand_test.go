package memory

import (
	"errors"
	"testing"
)

func TestPortionCapsReservations(t *testing.T) {
	b := New(100, 0)
	p := b.Portion(4)
	first, second := p.OnDemand(1000), p.OnDemand(1)
	for range 2 {
		if err := Demand(first.Attach(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	if err := second.Reserve(t.Context()); !errors.Is(err, ErrExhausted) {
		t.Errorf("beyond the portion: %v, want ErrExhausted", err)
	}
	if got, want := b.Stats(), (Stats{Limit: 100, Used: 25, Deferred: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	first.Release()
	if err := second.Reserve(t.Context()); err != nil || b.Stats().Used != 1 {
		t.Errorf("after a release: %v, %+v", err, b.Stats())
	}
}
