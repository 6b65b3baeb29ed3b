package directory_test

import (
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestLeavingReplyEndsWhenTheSourceEnablesTheAccount(t *testing.T) {
	s := directorytest.New(t)
	directorytest.Add(t, s, "bob@example.org", "") // adds the domain
	for i, step := range []struct{ disabled, stamp, want bool }{
		{true, true, true}, {true, false, true}, {false, false, false}, {true, false, false}, {true, true, true},
	} {
		a, err := s.Sync(t.Context(), directory.External{Address: address(t, "ann@example.org"), Secret: cheap, Disabled: step.disabled})
		if err == nil && step.stamp {
			err = s.StampLeavingReply(t.Context(), a.ID)
		}
		if got := s.LeavingReplyApplies(a.ID); err != nil || got != step.want {
			t.Fatalf("step %d: applies %v, error %v", i, got, err)
		}
	}
}
