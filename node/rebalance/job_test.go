package rebalance

import (
	"context"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

// A slowParent never cancels its children. Every context is briefly in that state, because it wakes the
// goroutines that wait for it first.
type slowParent struct{ context.Context }

// Value hides the embedded context, so that package context uses AfterFunc.
func (slowParent) Value(any) any { return nil }

func (slowParent) AfterFunc(func()) (stop func() bool) { return func() bool { return true } }

func TestCanceledJobStartsNoMoreMoves(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	started := 0
	move := func(context.Context, Move, int64, func(int64)) error {
		started++
		cancel()
		return nil
	}
	j := newJob(Config{Move: move}, admin.Rebalance{Rate: 100})
	err := j.moveAll(slowParent{ctx}, make([]Move, 20))
	if started != 1 || err != nil {
		t.Errorf("got %d moves and %v, want only the move that was in flight", started, err)
	}
}
