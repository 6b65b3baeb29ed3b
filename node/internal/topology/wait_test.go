package topology

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

func TestWaitForMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		two, one := []covey.ShardID{1, 2}, []covey.ShardID{2}
		steps := []*admin.NodeMove{
			{Shards: two, Waiting: "brief"}, {Shards: one, Waiting: "lasting"}, nil, {Shards: one, Waiting: "lasting"}, {Done: true},
		}
		calls := 0
		op := func(_ context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
			if r.AcceptLoss != (calls == 0) {
				t.Errorf("call %d: AcceptLoss is %v", calls, r.AcceptLoss)
			}
			m := steps[calls]
			if calls++; m == nil {
				return admin.NodeMove{}, covey.Errorf(covey.Unavailable, "election")
			}
			return *m, nil
		}
		var got []MoveUpdate
		m, err := WaitForMove(t.Context(), op, admin.NodeRequest{AcceptLoss: true}, func(u MoveUpdate) { got = append(got, u) })
		if d := cmp.Diff([]MoveUpdate{{Left: 2}, {Left: 1}, {Waiting: "lasting"}, {}}, got); d != "" || err != nil || !m.Done {
			t.Errorf("got %+v, %v; updates (-want +got):\n%s", m, err, d)
		}

		steps, calls = []*admin.NodeMove{nil}, 0
		if _, err := WaitForMove(t.Context(), op, admin.NodeRequest{AcceptLoss: true}, nil); !errors.Is(err, covey.Unavailable) {
			t.Errorf("an error before the move has started: %v, want Unavailable", err)
		}
	})
}
