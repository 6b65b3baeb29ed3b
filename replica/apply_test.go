package replica

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

func TestDiskFullAfterCommitWithinBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &recorder{commitOn: "marker"}
		s := startSingle(t, durable.OS(), t.TempDir(), Config{}, m)
		s.mustPropose(0, "first")

		// Proposals that arrive while the loop is busy form one batch.
		busy := make(busyLoop)
		s.host.events.put(busy)
		synctest.Wait()
		var batch []*proposal
		for _, cmd := range []string{"a", "marker", "b"} {
			p, err := s.host.submit(t.Context(), 0, []byte(cmd), proposalOptions{})
			if err != nil {
				t.Fatal(err)
			}
			batch = append(batch, p)
		}
		close(busy)

		for _, p := range batch[:2] {
			_, err := p.await(t.Context())
			wantKind(t, "command before the commit", err, covey.Unknown)
		}
		if got, err := batch[2].await(t.Context()); err != nil || got != result("b") {
			t.Errorf("command after the commit: got %v, error %v", got, err)
		}
		s.mustPropose(0, "last")
		if got := m.now().Commands; !slices.Equal(got, []string{"first", "a", "marker", "b", "last"}) {
			t.Errorf("applied %q, want each command once", got)
		}
		s.mustStop()
	})
}

// A busyLoop is an event that blocks the loop until it is closed.
type busyLoop chan struct{}

func (b busyLoop) handle(*loop) { <-b }
func (busyLoop) drop(*loop)     {}
