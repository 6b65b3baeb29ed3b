package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/transfer"
)

// restoreMemory is the memory budget of Restore, which sizes its caches.
const restoreMemory = 160 << 20

// RestoreOptions are the settings of Restore.
type RestoreOptions struct {
	Data     string                // a directory that is missing, empty, or holds an interrupted restore
	Shards   int                   // 0 for as many as in the backup
	Limits   LimitsConfig          // only DiskReserve, SegmentSize and CompactEvery are used
	DryRun   bool                  // check the options and change nothing
	Progress func(backup.Progress) // may be nil
}

// Restore creates the only node of a new cluster from a backup run, and leaves it stopped. Start
// rejects the data directory unless Restore has succeeded. Damage in the backup is not an error, and
// is listed in the report.
//
// Only the storage engine runs meanwhile. Nothing listens, sends mail, delivers queued messages,
// synchronizes accounts or purges them.
func Restore(ctx context.Context, src *backup.Reader, o RestoreOptions) (report restore.Report, err error) {
	cfg := DefaultConfig(o.Data, 0)
	cfg.Node.Hostname, cfg.Listen, cfg.Logger = "localhost", ListenConfig{}, slog.New(slog.DiscardHandler)
	cfg.Limits.Memory, cfg.Limits.DiskReserve, cfg.Limits.SegmentSize = restoreMemory, o.Limits.DiskReserve, o.Limits.SegmentSize
	// The mail is old already, and the disk may have been sized for it in compressed form.
	cfg.Limits.CompactEvery, cfg.Limits.CompressAfter = o.Limits.CompactEvery, Duration(time.Nanosecond)
	if cfg.Cluster.Shards = o.Shards; o.Shards == 0 {
		cfg.Cluster.Shards = src.Shards()
	}
	secrets, err := savedSecrets(src)
	if err == nil {
		err = cfg.validate()
	}
	if err == nil {
		err = folder.CheckRestorable(durable.OS(), o.Data)
	}
	if err != nil || o.DryRun {
		return report, err
	}
	n := &Node{
		charted: prometheus.NewRegistry(),
		cfg:     cfg, sys: System{}.withDefaults(), log: cfg.Logger, started: time.Now(), metrics: prometheus.NewRegistry(),
		table: route.NewTable(), memory: newBudgets(restoreMemory), restoring: true,
	}
	n.work, n.cancelWork = context.WithCancel(context.Background())
	if n.dataDir, err = folder.BeginRestore(n.sys.FS, o.Data, "Created by covey restore from backup run "+src.Info().ID+"."); err != nil {
		return report, err
	}
	defer n.dataDir.Close()
	if err = n.startForRestore(ctx, secrets); err == nil {
		e := &n.engine
		server := transfer.NewServer(transfer.ServerConfig{Shards: e.shards, Mailboxes: e.mailboxes, ProposeAll: e.shards.ProposeAll})
		report, err = restore.Cluster(ctx, src, restore.NewCluster{Directory: e.directory, Mail: transfer.NewClient(server.Serve)}, o.Progress)
	}
	if err := errors.Join(err, n.stopAfterRestore()); err != nil {
		return report, err
	}
	return report, n.dataDir.FinishRestore()
}

// savedSecrets returns the cluster secrets that the backup's DKIM keys are encrypted with.
func savedSecrets(src *backup.Reader) ([]peer.Secret, error) {
	const maxSecrets = 2 // during a rotation
	head, err := src.Head()
	if err != nil {
		return nil, err
	}
	var list []peer.Secret
	for _, s := range head.Secrets[:min(len(head.Secrets), maxSecrets)] {
		if len(s) == len(peer.Secret{}) {
			list = append(list, peer.Secret(s))
		}
	}
	if len(list) == 0 {
		return nil, covey.Errorf(covey.Corrupt, "the backup run has no cluster secret")
	}
	return list, nil
}

// startForRestore performs the steps of Start that create a cluster and run its Raft groups.
func (n *Node) startForRestore(ctx context.Context, secrets []peer.Secret) (err error) {
	if err := peer.WriteSecrets(n.sys.FS, n.dataDir.Path("cluster.secret"), secrets); err != nil {
		return err
	}
	if n.disk, err = openDisk(n.dataDir, n.sys.Free, n.cfg.Limits.DiskReserve, n.cfg.Logger); err != nil {
		return err
	}
	if err := n.dataDir.CountBoot(); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{repairHost{n}.openLedger, n.openLinks, n.enterCluster, n.openEngine, n.checkHistory, n.elect, n.bootstrap, n.startMember} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return n.startCompactor()
}

// stopAfterRestore is like shutdown, but keeps the data directory locked.
func (n *Node) stopAfterRestore() error {
	if n.member != nil {
		n.member.Stop()
	}
	n.cancelWork()
	n.background.Wait()
	err := n.engine.stop()
	if n.links != nil {
		n.links.Close()
	}
	return errors.Join(err, n.engine.close())
}

// Restored reports whether the node in a data directory was created from a backup.
func Restored(dir string) bool { return folder.Restored(durable.OS(), dir) }
