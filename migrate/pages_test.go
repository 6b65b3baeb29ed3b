package migrate

import (
	"testing"

	"github.com/covey-mail/covey/internal/pagesize"
)

// TestSmallPages repeats tests so that their mail crosses the boundaries of pages and batches.
func TestSmallPages(t *testing.T) {
	pagesize.Set(t, 2)
	t.Run("PassesFollowTheSource", TestPassesFollowTheSource)
	t.Run("ChangedUIDValidity", TestChangedUIDValidity)
	t.Run("UserChangesSurviveAnotherImport", TestUserChangesSurviveAnotherImport)
	t.Run("HalfAFolderIsDeleted", TestHalfAFolderIsDeleted)
	t.Run("OnlyANewCopyProvesAMove", TestOnlyANewCopyProvesAMove)
	t.Run("MassDeletionNeedsTheFlag", TestMassDeletionNeedsTheFlag)
}
