package backup

import (
	"testing"

	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// TestSmallPages repeats tests so that their mail crosses the boundaries of pages and batches.
func TestSmallPages(t *testing.T) {
	servertest.TakesLong(t)
	pagesize.Set(t, 2)
	t.Run("RandomHistory", TestRandomHistory)
	t.Run("EveryRecordKindIsBackedUp", TestEveryRecordKindIsBackedUp)
}
