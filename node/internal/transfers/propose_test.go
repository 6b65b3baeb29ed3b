package transfers

import (
	"testing"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

func TestCausesReachOnlyUpgradedClusters(t *testing.T) {
	cause := storage.Cause{Writer: 7}
	for level, want := range map[uint32]storage.Cause{feature.LevelPeople: {}, feature.LevelOffice: cause} {
		out := &storage.Outgoing{Recipients: []storage.Addressee{{Forward: storage.Forward{Cause: cause}}}}
		adaptToLevel([]storage.Command{storage.Deliver{}, storage.Deliver{Outgoing: out}}, level)
		if got := out.Recipients[0].Forward.Cause; got != want {
			t.Errorf("level %d: got %+v, want %+v", level, got, want)
		}
	}
}
