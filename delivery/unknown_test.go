package delivery_test

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// The first proposal times out and the second is rejected, but the first commits before the sender retries.
func TestResendMatchesAProposalThatCommitsLate(t *testing.T) {
	for _, rejection := range []covey.Kind{covey.Unavailable, covey.DiskFull} {
		t.Run(rejection.Error(), func(t *testing.T) {
			t.Parallel()
			f := setUp(t)
			var late storage.Command
			f.c.Fail(func(_ covey.ShardID, cmd storage.Command) error {
				if late != nil {
					return covey.Errorf(rejection, "rejected")
				}
				late = cmd
				return covey.Errorf(covey.Unknown, "timeout")
			})
			if err := f.deliver(t, text, "a").Outcomes[0]; covey.KindOf(err) != covey.Unknown {
				t.Errorf("first attempt: got %v, want an unknown outcome", err)
			}
			f.c.Fail(nil)
			if _, err := f.c.Propose(t.Context(), 1, late); err != nil {
				t.Fatal(err)
			}
			if err := f.deliver(t, text, "a").Outcomes[0]; err != nil {
				t.Fatal(err)
			}
			if n := len(f.inbox(t, 1, 1)); n != 1 {
				t.Errorf("got %d copies, want 1", n)
			}
		})
	}
}
