package mailbox_test

import (
	"testing"

	"github.com/covey-mail/covey/internal/pagesize"
)

// TestSmallPages repeats tests so that their mail crosses the boundaries of pages and batches.
func TestSmallPages(t *testing.T) {
	pagesize.Set(t, 2)
	t.Run("OnlyDeletionsByTheUserAreRetained", TestOnlyDeletionsByTheUserAreRetained)
}
