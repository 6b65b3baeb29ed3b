package node

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/node/internal/repair"
	"github.com/covey-mail/covey/storage"
)

// A repairHost connects package repair to a node.
type repairHost struct{ n *Node }

func (h repairHost) openLedger(context.Context) error {
	n := h.n
	n.engine.findings = repair.OpenLedger(n.dataDir, n.log)
	n.metrics.MustRegister(n.engine.findings.Collectors()...)
	if h.restoring() {
		return h.startup().Cancel()
	}
	return h.startup().Prepare()
}

// restoring reports whether a recovery or restore is in progress, in which the other replicas may be older.
func (h repairHost) restoring() bool { return h.n.plan != nil || h.n.cfg.Cluster.AcceptOlderDisks }

func (h repairHost) startup() repair.Startup {
	n := h.n
	return repair.Startup{Ledger: n.engine.findings, Damage: n.sys.directoryDamage, Join: n.cfg.Cluster.Join, Waiting: n.startup.report}
}

// canRetryStart reports whether a start has failed on a directory that the next attempt can replace.
func (h repairHost) canRetryStart(err error) bool {
	n := h.n
	ordinary := !h.restoring() && n.sys.directoryDamage == nil
	return damage.Is(err) && ordinary && n.engine.findings != nil && h.startup().Possible()
}

func (h repairHost) newService() *repair.Service {
	n := h.n
	e := &n.engine
	return repair.New(repair.Config{
		Self: n.dataDir.ID, Ledger: e.findings, Links: n.links, Host: e.host, Replicas: e.replicas, Directory: e.directory, Logger: n.log,
		AcceptsOlderDisks: n.cfg.Cluster.AcceptOlderDisks,
		Check:             h.check,
		Restart:           func() { n.abort(restartToRepair{}) },
	})
}

// restartToRepair is ErrRestart with another reason.
type restartToRepair struct{}

func (restartToRepair) Error() string {
	return "the node must restart to replace its damaged directory"
}
func (restartToRepair) Unwrap() error { return ErrRestart }

// unusable reports whether this node's replica of a shard is damaged or has yet to be copied again, and
// another node is meant to answer for it.
func (h repairHost) unusable(id covey.ShardID) bool {
	if !h.n.engine.findings.Unusable(id) {
		return false
	}
	leader, _ := h.n.table.Known(id)
	return leader != h.n.dataDir.ID
}

// check implements repair.Config.Check.
func (h repairHost) check(ctx context.Context, id covey.ShardID) error {
	if err := h.checkPages(ctx, id); err != nil {
		return err
	}
	if id == covey.DirectoryShard {
		return nil
	}
	return h.checkBodies(ctx, id)
}

func (h repairHost) checkPages(ctx context.Context, id covey.ShardID) error {
	e := &h.n.engine
	if err := e.databases.Verify(ctx, id); err != nil {
		e.findings.Report(id, err)
		return err
	}
	checksummed, err := e.databases.Checksummed(id)
	if err != nil || checksummed {
		return err
	}
	// Without checksums, only the invariants can reveal a bad page.
	found, err := e.databases.CheckThrottled(ctx, id)
	if len(found) > 0 {
		return found[0]
	}
	return err
}

// checkBodies returns nil if all bodies of a shard are intact. It repairs those that are not, while the
// damaged replica can still supply them, so that the next check passes.
func (h repairHost) checkBodies(ctx context.Context, id covey.ShardID) error {
	e := &h.n.engine
	st, ok := e.replicas.Get(id)
	if !ok {
		return covey.Errorf(covey.NotFound, "the node has no replica of shard %d", id)
	}
	bad := storage.CheckBodies(ctx, st, e.log)
	for _, err := range bad {
		if body, ok := errors.AsType[*storage.BodyError](err); ok {
			e.scrubber.Suspect(id, body.Body)
		}
	}
	if len(bad) > 0 {
		return bad[0]
	}
	return nil
}
