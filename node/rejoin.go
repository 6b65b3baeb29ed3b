package node

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/node/internal/rejoin"
	"github.com/covey-mail/covey/node/recovery"
	"github.com/covey-mail/covey/storage"
)

// RejoinOptions are the settings of Rejoin. The zero value is valid.
type RejoinOptions struct {
	IgnoreSpace bool   // join even if the disk seems too small for a copy of the cluster's mail
	System      System // only FS and Free are used
}

// Rejoin turns a stopped node whose history has parted from its cluster's into a new node that joins at
// its next start. It moves the old data aside, and merges the mail that was stored there after the
// fork. It can be repeated, also after it has succeeded. It returns ErrLocked if the node is
// running. The report is valid even if there is an error.
func Rejoin(ctx context.Context, cfg Config, o RejoinOptions) (report admin.RejoinReport, err error) {
	j := rejoiner{cfg, o.System.withDefaults()}
	if !folder.Rejoining(j.sys.FS, cfg.Node.Data) {
		if err := j.begin(ctx); err != nil {
			return report, err
		}
	}
	r, err := folder.OpenRejoin(j.sys.FS, cfg.Node.Data)
	if err != nil {
		return report, err
	}
	defer r.Close()
	if err := r.MoveAside(); err != nil {
		return report, err
	}
	// The operator may have moved the old data to another disk, to make space.
	if _, err := j.sys.FS.Stat(r.OldDir()); !errors.Is(err, os.ErrNotExist) {
		var needed int64
		if report, needed, err = j.merge(ctx, r); err != nil {
			return report, fmt.Errorf("%w; run the command again to continue", err)
		}
		if err := r.SetMerged(needed); err != nil {
			return report, err
		}
	}
	if r.Finished {
		return report, nil
	}
	if !o.IgnoreSpace {
		if err := j.checkSpace(r); err != nil {
			return report, err
		}
	}
	return report, r.Finish()
}

// A rejoiner holds the arguments of Rejoin.
type rejoiner struct {
	cfg Config
	sys System
}

// begin starts a rejoin if the cluster confirms that this node has parted from it. It does nothing
// if the node is the result of an earlier rejoin.
func (j rejoiner) begin(ctx context.Context) (err error) {
	rejoined := folder.Rejoined(j.sys.FS, j.cfg.Node.Data)
	old, err := OpenStopped(ctx, j.cfg.Node.Data)
	if errors.Is(err, covey.NotFound) && rejoined { // it has not been started since
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	net, err := j.dialAs(old.folder)
	if err != nil {
		return err
	}
	defer net.Close()
	var addrs []string
	for _, id := range old.directory.Ever() { // this node may have removed its standby during the partition
		if m, _ := old.directory.Node(id); id != old.folder.ID && m.Peer != "" {
			addrs = append(addrs, m.Peer)
		}
	}
	self, err := rejoinCaller(old.folder)
	if err != nil {
		return err
	}
	c, from, err := j.connect(ctx, net, self, append(addrs, old.folder.Self.Peers...))
	parted := self.HasConflict() || c != nil && c.Parted()
	switch same := from.Cluster == self.Former && !parted; {
	case same && rejoin.IsMain(old.directory, old.folder.ID):
		return covey.Errorf(covey.Invalid, "there has been no takeover: this node is the main node of its cluster, so just start it")
	case same && rejoined:
		return nil
	case same:
		return covey.Errorf(covey.Invalid, "there has been no takeover: node %s at %s is still in this node's cluster, so just start this node", from.Node, from.Addr)
	case errors.Is(err, covey.NotFound):
		return covey.Errorf(covey.Invalid, "%v, and nothing was changed. If it runs an older version, upgrade it and try again. "+
			"Otherwise this node must be emptied and joined as a new node; before that, covey export can read its mail while it is stopped", err)
	case err != nil && self.Blames(old.directory.Standbys().Pair.Main):
		return covey.Errorf(covey.Invalid, "the disk of the main node was rolled back, and nothing was changed here: run covey cluster takeover on this node, and then covey cluster rejoin on the main node")
	case err != nil:
		return fmt.Errorf("%w; nothing was changed", err)
	}
	// The exclusion moves with the old data, so that it cannot be started there either.
	if err := (&recovery.Exclusion{Node: from.Node.String(), Cluster: from.Cluster.String(), Takeover: true}).Save(old.folder); err != nil {
		return err
	}
	return old.folder.BeginRejoin([]string{from.Addr})
}

func rejoinCaller(f *folder.Folder) (rejoin.Caller, error) {
	former, err := f.Cluster()
	if err != nil {
		return rejoin.Caller{}, err
	}
	record, err := lineage.Load(f)
	return rejoin.Caller{Record: record, Former: former}, err
}

// dialAs returns a peer network that makes join calls with a stopped node's key. It names no cluster,
// because a node of another cluster would reject the calls.
func (j rejoiner) dialAs(f *folder.Folder) (*peer.Net, error) {
	outsider := *f
	outsider.Self.Cluster = ""
	secretFile := cmp.Or(j.cfg.Cluster.SecretFile, filepath.Join(j.cfg.Node.Data, "cluster.secret"))
	return dialOnly(&outsider, secretFile, func(covey.NodeID) (ed25519.PublicKey, bool) { return nil, false })
}

// connect finds the cluster to merge into, at the configured join addresses or the given ones. Even on
// error, best and from describe a node that responded, if any did. The error is covey.NotFound if a node
// responded that it does not know the caller's cluster.
func (j rejoiner) connect(ctx context.Context, net *peer.Net, self rejoin.Caller, addrs []string) (best *rejoin.Cluster, from peer.Remote, err error) {
	var errs []error
	var unknown string // address of a node that knows of no such takeover
	addrs = slices.Concat(j.cfg.Cluster.Join, addrs)
	for i, addr := range addrs {
		if slices.Contains(addrs[:i], addr) {
			continue
		}
		_, remote, _ := net.CallAddr(ctx, addr, cluster.MethodHello, nil) // the certificate is enough
		remote.Addr = addr
		if remote.Node != 0 && best == nil {
			from = remote
		}
		c, err := rejoin.Connect(ctx, self, remote.Node, func(ctx context.Context, request []byte) ([]byte, error) {
			reply, _, err := net.CallAddr(ctx, addr, cluster.MethodRejoin, request)
			return reply, err
		})
		switch {
		case errors.Is(err, covey.NotFound):
			unknown = addr
		case lineage.IsOlderVersion(err): // its own advice is to empty this disk
			errs = append(errs, fmt.Errorf("%s: that node is still starting, or runs a version that cannot merge a rolled-back disk and must be upgraded first", addr))
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
		case !c.Same && !c.Stalled:
			return c, remote, nil
		case best == nil || c.Better(best):
			best, from = c, remote
		}
	}
	if best != nil {
		return best, from, best.Refusal(from.Addr)
	}
	if unknown != "" { // the addresses that did not respond do not matter
		return nil, from, covey.Errorf(covey.NotFound, "the cluster at %s has no record of a takeover from this node", unknown)
	}
	if len(errs) == 0 {
		return nil, from, covey.Errorf(covey.Invalid, "this node knows no other node: specify the node that took over with --join")
	}
	return nil, from, fmt.Errorf("no node confirms a takeover (the node that took over must be running; --join and --secret-file specify its address and secret): %w", errors.Join(errs...))
}

// merge adds the old node's new mail to the cluster, and returns the size of the cluster's replicas.
func (j rejoiner) merge(ctx context.Context, r *folder.Rejoin) (report admin.RejoinReport, size int64, err error) {
	defer func() { report.OldData = r.OldDir() }()
	old, err := OpenStopped(ctx, r.OldDir())
	if err != nil {
		return report, 0, err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	net, err := j.dialAs(old.folder)
	if err != nil {
		return report, 0, err
	}
	defer net.Close()
	self, err := rejoinCaller(old.folder)
	if err != nil {
		return report, 0, err
	}
	c, from, err := j.connect(ctx, net, self, r.Peers)
	if err != nil {
		return report, 0, err
	}
	r.Peers = []string{from.Addr}
	report, err = rejoin.Merge(ctx, rejoin.OldNode{
		FS: j.sys.FS, Dir: r.OldDir(), Log: old.log, Directory: old.directory, Shards: old.folder.HighestShard(old.log.Groups()), Mail: old.mail(),
		Open: func(ctx context.Context, id covey.ShardID) (storage.State, error) {
			old.discardShards() // one copy at a time, because TMPDIR may be small
			return old.openShard(ctx, id)
		},
	}, c)
	if c.Absent != 0 && !r.Finished { // otherwise it is probably the new node, which is stopped for this run
		report.Absent, report.AbsentStandby = c.Absent.String(), c.AbsentStandby
	}
	return report, c.Bytes, err
}

func (j rejoiner) checkSpace(r *folder.Rejoin) error {
	free, err := j.sys.Free(j.cfg.Node.Data)
	if err != nil || free >= r.Needed {
		return err
	}
	return covey.Errorf(covey.DiskFull, "the merge is done, but a standby needs about %s of disk space and only %s is free: free some space, or move %s to another disk, and run the command again (--force skips this check)",
		bytesize.Format(r.Needed), bytesize.Format(free), r.OldDir())
}

// serveRejoin lets an excluded or rolled-back node merge its mail through this node.
func (n *Node) serveRejoin() {
	s := rejoin.Server{Directory: n.engine.directory, Transfer: n.control.Transfer, DiskUsed: n.replicaBytes, Logger: n.log}
	s.Folder, s.Log, s.Host = n.dataDir, n.engine.log, n.engine.host
	s.Connected = n.links.Connected
	s.Rejoined = n.links.Lineage().Forget
	s.Remove = func(ctx context.Context, id covey.NodeID) error {
		_, err := control.WaitForMove(ctx, n.control.RemoveNode, admin.NodeRequest{Node: id.String()}, func(control.MoveUpdate) {})
		return err
	}
	n.links.HandleJoin(cluster.MethodRejoin, s.Serve)
}

// replicaBytes estimates the disk space that a copy of this node's replicas needs. Each shard arrives
// uncompressed, and stays so if compression has been turned off.
func (n *Node) replicaBytes() int64 {
	log := n.engine.log.Totals()
	size := log.Size
	if n.engine.directory.Compression() {
		var largest int64
		for _, st := range n.engine.replicas.Copy() {
			live, _ := st.LiveTotal() // a failed shard cannot be copied
			largest = max(largest, live.Bytes)
		}
		size = min(size, log.Disk+largest)
	}
	return size + n.databaseBytes()
}
