package restore

import (
	"testing"

	"github.com/covey-mail/covey/internal/pagesize"
)

// TestSmallPages repeats tests so that their mail crosses the boundaries of pages and batches.
func TestSmallPages(t *testing.T) {
	pagesize.Set(t, 2)
	t.Run("MergeAccount", TestMergeAccount)
	t.Run("MergeFilters", TestMergeFilters)
	t.Run("MergeRestoresUndeliveredMail", TestMergeRestoresUndeliveredMail)
	t.Run("MergeRestoresOutboundMailOnce", TestMergeRestoresOutboundMailOnce)
	t.Run("ClusterKeepsEverything", TestClusterKeepsEverything)
	t.Run("ClusterQueues", TestClusterQueues)
}
