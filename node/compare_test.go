package node

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A node alone has nothing to compare its replicas with.
func TestCompareAlone(t *testing.T) {
	t.Parallel()
	n := run(t, config(t.TempDir()))
	list := call(t, n, ops.Compare, admin.Empty{})
	if len(list) != 3 {
		t.Fatalf("%d shards were compared, want 3", len(list))
	}
	for i, c := range list {
		if c.Differ || len(c.Replicas) != 1 || c.Replicas[0].Error != "" || (c.Index > 0) != (i == 0) {
			t.Errorf("%+v", c)
		}
	}
}
