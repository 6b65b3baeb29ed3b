package node

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
)

// Whom the node told to try again it knows after a start, and after one with a damaged file it
// serves all the same.
func TestRetriesOutliveTheNode(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	n := run(t, cfg)
	want := []delivery.Retry{{ID: covey.DeliveryID{Node: n.dataDir.ID, Boot: 0, Seq: 7}, Shards: []covey.ShardID{1, 2}}}
	n.delivery.Restore(want)
	path := n.dataDir.Path(retriesName)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	if diff := cmp.Diff(want, n.delivery.Retries()); diff != "" {
		t.Errorf("after a start (-want +got):\n%s", diff)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(`[{"ID"`), 0o600); err != nil {
		t.Fatal(err)
	}
	if left := run(t, cfg).delivery.Retries(); len(left) > 0 {
		t.Errorf("a damaged file says %+v", left)
	}
}
