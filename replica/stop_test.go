package replica

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

func TestStopAffectsOneGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSingle(t, durabletest.NewDisk(), "/log", Config{}, &recorder{}, &recorder{})
		s.mustPropose(0, "before")
		reason := errors.New("bad page")
		if err := errors.Join(s.host.Stop(t.Context(), 0, reason), s.host.AddStopped(2, reason)); err != nil {
			t.Fatal(err)
		}
		for _, id := range []covey.ShardID{2, 0} {
			if got := s.host.Status()[id]; !errors.Is(got.Fault, reason) || got.Leader != 0 {
				t.Errorf("got %+v, want a stopped group", got)
			}
			wantKind(t, "propose", s.propose(id, "after"), covey.Unavailable)
			wantKind(t, "read", s.host.ReadIndex(t.Context(), id), covey.Unavailable)
			wantKind(t, "checkpoint", s.host.Checkpoint(t.Context(), id), covey.Unavailable)
			if err := s.host.Remove(t.Context(), id); err != nil {
				t.Fatal(err)
			}
		}
		s.mustPropose(1, "unaffected")
	})
}
