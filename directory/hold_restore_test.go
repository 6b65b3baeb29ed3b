package directory

import (
	"testing"

	"github.com/covey-mail/covey/internal/restorehold"
)

func TestHoldKeepsTheReasonOfARestore(t *testing.T) {
	t.Parallel()
	l := newLocal(t, 1, Level)
	hold := func(reason, want string) {
		t.Helper()
		err := l.HoldOutbound(t.Context(), reason)
		if got := l.OutboundHold(); err != nil || !got.Held || got.Reason != want {
			t.Errorf("hold for %q: got %+v, %v; want %q", reason, got, err, want)
		}
	}
	hold("maintenance", "maintenance")
	for _, restore := range []string{restorehold.FromRecovery, restorehold.FromSnapshot, restorehold.FromBackup} {
		hold(restore, restore)
		hold("maintenance", restore)
	}
	if _, err := l.ReleaseOutbound(t.Context()); err != nil {
		t.Fatal(err)
	}
	hold("maintenance", "maintenance")
	hold("an incident", "an incident")
}
