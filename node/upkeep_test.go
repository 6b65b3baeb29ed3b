package node

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/sqlitefile"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// ownPeer returns what a single node reports about itself.
func ownPeer(t *testing.T, n *Node) admin.Peer {
	t.Helper()
	return call(t, n, ops.NodeStatus, admin.Empty{}).Peers[0]
}

// addFreePages appends pages to a closed database that no query reads.
func addFreePages(t *testing.T, path string, bytes int) {
	t.Helper()
	conn, err := sqlitefile.Open(path, "")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, sql := range []string{fmt.Sprintf("CREATE TABLE padding AS SELECT zeroblob(%d)", bytes), "DROP TABLE padding"} {
		if err := sqlitex.ExecuteTransient(conn, sql, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCheckVerifiesUnreadPages(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	cfg := config(t.TempDir())
	n := withUsers(t, cfg)
	servertest.WaitFor(t, "the databases are converted", func() bool {
		return ownPeer(t, n).WithoutChecksums == 0 && !n.engine.databases.HasOldLayout(1)
	})
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{n.dataDir.Path("directory.db"), n.dataDir.ShardPath(1)} {
		addFreePages(t, path, 1<<20)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b[len(b)-1<<19] ^= 1
		writeFile(t, string(b), path)
	}
	offline, err := Check(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	for _, got := range [][]string{offline.Problems, n.check(t.Context()).Problems} {
		if len(got) != 2 || !strings.HasPrefix(got[0], "directory: ") || !strings.HasPrefix(got[1], "shard 1: ") {
			t.Errorf("got %q, want a problem in each damaged database", got)
		}
	}
	for id, want := range []bool{true, true, false} {
		if got := n.engine.findings.Damaged(covey.ShardID(id)); got != want {
			t.Errorf("shard %d counts as damaged: %t, want %t", id, got, want)
		}
	}
}

func TestCompactAddsChecksumsToLargeDatabase(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	dir := unpack(t, "testdata/released/5507605d.tar.gz")
	addFreePages(t, dir+"/directory.db", 33<<20)
	cfg := config(dir)
	cfg.Cluster.Shards = 4
	n := run(t, cfg)
	call(t, n, ops.ClusterFinalize, admin.Empty{})
	servertest.WaitFor(t, "status asks for a compaction", func() bool {
		p := ownPeer(t, n)
		return p.WithoutChecksums == 1 && strings.Contains(p.ChecksumsDetail, "covey compact")
	})
	call(t, n, ops.CompactStart, admin.CompactRequest{})
	servertest.WaitFor(t, "the directory has checksums", func() bool { return ownPeer(t, n).WithoutChecksums == 0 })
	if err := n.readyErr(); err != nil {
		t.Error(err)
	}
	checkReleasedMail(t, n, "testdata/released/5507605d.json", "after the conversion")
}
