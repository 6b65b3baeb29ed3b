package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/maillog"
)

// ErrLocked is returned if another process is using the data directory.
var ErrLocked = folder.ErrLocked

// Runs reports whether a process has the data directory open.
func Runs(dir string) bool { return folder.Runs(dir) }

func (n *Node) openDataDir(context.Context) (err error) {
	if n.dataDir, err = folder.Open(n.sys.FS, n.cfg.Node.Data); err != nil {
		return err
	}
	n.log = n.log.With("node", n.dataDir.ID.String())
	n.cfg.Logger = n.cfg.Logger.With("node", n.dataDir.ID.String())
	if n.disk, err = openDisk(n.dataDir, n.sys.Free, n.cfg.Limits.DiskReserve, n.cfg.Logger); err != nil {
		return err
	}
	if err = n.dataDir.CountBoot(); err != nil {
		return err
	}
	n.openMailLog()
	n.certs, err = openCerts(n.dataDir, n.cfg, n.log)
	return err
}

// openMailLog starts saving log lines about mail, for covey trace.
func (n *Node) openMailLog() {
	n.mailLog = maillog.New(maillog.Config{Dir: n.dataDir.Dir, FS: n.sys.FS, Room: n.disk.checkSpace})
	n.metrics.MustRegister(n.mailLog.Collectors()...)
	n.cfg.Logger = slog.New(n.mailLog.Handler(n.cfg.Logger.Handler()))
}

func (n *Node) openLinks(context.Context) (err error) {
	c := n.cfg
	n.links, err = cluster.Open(cluster.Config{
		Folder: n.dataDir, Table: n.table, Version: c.Version, Level: n.sys.Level, Zone: c.Node.Zone, Advertise: c.Node.Advertise,
		Peer: c.Listen.Peer, Gossip: c.Listen.Gossip,
		SecretFile: c.Cluster.SecretFile, Join: c.Cluster.Join, Init: c.Cluster.Init, Shards: c.Cluster.Shards, AcceptOlderDisks: c.Cluster.AcceptOlderDisks,
		Dial: n.sys.Dial, Transport: n.sys.Gossip, Lookup: n.sys.Lookup, Outbound: n.sys.Outbound,
		Logger: c.Logger, Metrics: n.metrics,
	})
	return withListenHint(err)
}

func (n *Node) enterCluster(ctx context.Context) error { return n.links.Enter(ctx) }

// elect waits until this node's groups have leaders, where that is possible.
func (n *Node) elect(ctx context.Context) error {
	n.member.Seek()
	return n.member.Elect(ctx)
}

func (n *Node) startGossip(ctx context.Context) error {
	return withListenHint(n.member.StartGossip(ctx))
}

func (n *Node) startMember(ctx context.Context) error {
	n.member.Start(ctx)
	return nil
}

// withListenHint adds advice to an error from opening a listener.
func withListenHint(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w%s", err, listenHint(err))
}

// withCorruptionHint adds advice to an error about corrupt data.
func withCorruptionHint(err error) error {
	if errors.Is(err, covey.Corrupt) {
		return fmt.Errorf("%w: do not modify the data directory; run covey check on it and see \"A check found corruption\" in docs/troubleshooting.md", err)
	}
	return err
}
