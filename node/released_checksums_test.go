package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

func TestReleasedDatabasesGetChecksums(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	archives, err := filepath.Glob("testdata/released/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("released data directories: %d, %v", len(archives), err)
	}
	for _, path := range archives {
		name := strings.TrimSuffix(path, ".tar.gz")
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			testReleasedChecksums(t, name)
		})
	}
}

func testReleasedChecksums(t *testing.T, name string) {
	cfg := config(unpack(t, name+".tar.gz"))
	cfg.Cluster.Shards = 4
	cfg.Cluster.Finalize = "manual"
	n := run(t, cfg)
	before := inboxMetadata(t, n)
	call(t, n, ops.ClusterFinalize, admin.Empty{})
	servertest.WaitFor(t, "all databases have checksums", func() bool { return ownPeer(t, n).WithoutChecksums == 0 })
	checkReleasedMail(t, n, name+".json", "after the conversion")
	databases := n.erasables()
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, db := range databases {
		const reservedBytes = 20 // its offset in SQLite's header
		if b, err := os.ReadFile(db.path); err != nil || b[reservedBytes] == 0 {
			t.Errorf("%s has no checksums; error %v", db.path, err)
		}
	}
	if res, err := Check(t.Context(), cfg); err != nil || len(res.Problems) > 0 {
		t.Errorf("the check found %q, error %v", res.Problems, err)
	}
	n = run(t, cfg)
	checkReleasedMail(t, n, name+".json", "after a restart")
	if diff := cmp.Diff(before, inboxMetadata(t, n)); diff != "" {
		t.Errorf("after a restart (-want +got):\n%s", diff)
	}
}
