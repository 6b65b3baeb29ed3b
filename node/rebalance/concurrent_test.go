package rebalance

import (
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
)

func TestStartKeepsConcurrentRate(t *testing.T) {
	t.Parallel()
	dir, proposer := directorytest.Open(t)
	s := New(Config{Directory: dir})
	proposer.Before(func() {
		if _, err := s.Start(t.Context(), admin.RebalanceRequest{Rate: new(int64(7))}); err != nil {
			t.Error(err)
		}
	})
	if r, err := s.Start(t.Context(), admin.RebalanceRequest{}); err != nil || r.Rate != 7 {
		t.Errorf("Start = %+v, %v; want the rate 7", r, err)
	}
}
