package nodetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A repairRig is a cluster with one shard, whose first user has packed mail.
type repairRig struct {
	*Cluster
	t   *testing.T
	box fullInbox
}

func newRepairRig(t *testing.T, c *Cluster) repairRig {
	t.Helper()
	r := repairRig{Cluster: c, t: t, box: newFullInbox(t, c.nodes[0])}
	c.Settle()
	wantJobs(t, compact(t, c.nodes[0], admin.CompactRequest{}), len(c.nodes))
	return r
}

func (r repairRig) file(n *Node, id covey.ShardID) string {
	if id == covey.DirectoryShard {
		return filepath.Join(n.Config.Node.Data, "directory.db")
	}
	return shardFile(n, id)
}

// overwrite spoils a page of a database. Without page 1, the database cannot be opened.
func (r repairRig) overwrite(n *Node, id covey.ShardID, page int64) {
	r.t.Helper()
	fsys := durable.OS()
	if n.disk != nil {
		fsys = n.disk
	}
	f, err := fsys.Open(r.file(n, id), os.O_RDWR, 0)
	noError(r.t, err)
	_, err = f.WriteAt(make([]byte, 4096), (page-1)*4096)
	noError(r.t, errors.Join(err, f.Sync(), f.Close()))
}

// breakShard restarts a node with a database that it cannot open.
func (r repairRig) breakShard(n *Node, id covey.ShardID) {
	r.t.Helper()
	n.Stop()
	r.overwrite(n, id, 1)
	n.Start()
}

// breakPacks restarts a node with damage that stays dormant until the packs are read.
func (r repairRig) breakPacks(n *Node) {
	r.t.Helper()
	n.Stop()
	execute(r.t, r.file(n, r.box.shard), "UPDATE pack_data SET data = substr(data, 1, length(data) - 1)")
	n.Start()
}

func (r repairRig) find(n *Node) {
	r.t.Helper()
	if len(MustRun(r.t, n, ops.NodeCheck, admin.Empty{}).Problems) == 0 {
		r.t.Fatal("the check found nothing")
	}
}

// await waits until a node has a repair in the given state, whose detail contains the text.
func (r repairRig) await(n *Node, state, detail string) {
	r.t.Helper()
	r.WaitFor(fmt.Sprintf("node %d has a repair with %q and %q", n.number, state, detail), func() bool {
		select {
		case <-n.running().Failed():
			if err := awaitFailure(n); !errors.Is(err, node.ErrRestart) {
				r.t.Fatal(err)
			}
			n.Start()
		default:
		}
		return slices.ContainsFunc(n.Status().Repairs, func(p admin.Repair) bool {
			return p.Node == n.Name() && p.State == state && strings.Contains(p.Detail, detail)
		})
	})
}

// wantRepaired waits for a node's repair, and checks that all replicas have the mail.
func (r repairRig) wantRepaired(n *Node) {
	r.t.Helper()
	r.await(n, admin.RepairDone, "")
	r.Settle()
	r.box.wantUnchanged(r.t, n)
	for _, c := range MustRun(r.t, n, ops.CompareContents, admin.Empty{}) {
		unequal := slices.ContainsFunc(c.Replicas, func(p admin.ComparedReplica) bool { return p.Hash == "" || p.Differs })
		if unequal || len(c.Replicas) < min(len(r.nodes), 3) {
			r.t.Errorf("after the repair: %+v", c)
		}
	}
}

func (r repairRig) wantKept(n *Node) {
	r.t.Helper()
	if n.Logged("set a damaged database aside") {
		r.t.Fatalf("node %d has dropped its replica", n.number)
	}
}

// whenLogged calls f when a node first logs a message with the prefix, after its next start.
func whenLogged(n *Node, prefix string, f func()) {
	n.Config.Logger = slog.New(logTrigger{n.Config.Logger.Handler(), prefix, sync.OnceFunc(f)})
}

type logTrigger struct {
	slog.Handler
	prefix string
	fire   func()
}

func (h logTrigger) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, h.prefix) {
		h.fire()
	}
	return h.Handler.Handle(ctx, r)
}

func (h logTrigger) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logTrigger{h.Handler.WithAttrs(attrs), h.prefix, h.fire}
}
