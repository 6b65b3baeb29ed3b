package control

import (
	"context"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

// ErrRemoved is the reason why a node that was removed or replaced is not ready. The CLI
// recognizes its text, also from older nodes, so it must not be reworded.
var ErrRemoved = covey.Errorf(covey.Denied, "this node was removed from the cluster")

// Health reports whether the node is ready, as /readyz does.
func (s *Server) Health(context.Context) admin.Health {
	if err := s.cfg.Ready(); err != nil {
		return admin.Health{Reason: err.Error()}
	}
	return admin.Health{}
}

// Status describes this node and the cluster. Nodes that do not respond are described from what
// this node knows about them.
func (s *Server) Status(ctx context.Context, _ admin.Empty) (admin.Status, error) {
	status := admin.Status{
		Node: s.cfg.Folder.ID.String(), Version: s.cfg.Version, Hostname: s.cfg.Hostname, Started: s.cfg.Started,
		Ready: true, Data: s.cfg.Folder.Dir, DiskFree: int64(s.cfg.Load().DiskFree),
		Cluster: s.cfg.Folder.Self.Cluster, Listen: s.cfg.Listening(), AccountsProblem: s.cfg.Accounts.Problem(),
	}
	since, full := s.cfg.Full()
	if status.DiskFull = full; !since.IsZero() {
		status.DiskFullSince = &since
	}
	log := s.cfg.Log.Totals()
	status.LogBytes, status.Segments = log.Disk, log.Segments
	for _, d := range s.cfg.Directory.Domains() {
		status.Domains++
		status.Accounts += int64(d.Accounts)
	}
	if err := s.cfg.Ready(); err != nil {
		status.Ready, status.Reason = false, err.Error()
	}
	var pair pairView
	var querying sync.WaitGroup
	querying.Go(func() { pair = s.queryPair(ctx) })
	reports := s.fetchShards(ctx)
	querying.Wait()
	status.Shards = s.mergeShards(reports)
	status.Peers = s.describePeers(ctx, status.Shards, reports)
	status.Problems, status.Migrating = s.problems(status.Shards), s.migrating()
	status.Junk, status.FilterNotices, status.TimeZone = s.junkStatus(), s.filterNotices(), s.cfg.Directory.TimeZone()
	status.CompressionAdvice = s.compressionAdvice()
	status.ShardAdvice = shardAdvice(s.withoutStandbys(), s.cfg.Directory.Growth().Target())
	s.addRecoveryStatus(&status)
	if status.OutboundHold = s.outboundHold(); status.OutboundHold != nil {
		status.Problems = append(status.Problems, status.OutboundHold.Advice())
	}
	status.Backup = new(s.cfg.Backups.Status())
	status.Problems = append(status.Problems, status.Backup.Problems...)
	s.addStandbyStatus(&status, pair)
	s.addWarnings(&status, pair)
	s.addSendingStatus(&status)
	s.addBlockStatus(&status)
	s.addCopyStatus(ctx, &status)
	s.addConflictStatus(&status)
	addPostmasterWarning(&status)
	if s.cfg.Warnings != nil {
		for _, f := range s.cfg.Warnings() {
			status.Warnings, status.Problems = append(status.Warnings, f), append(status.Problems, f.Line())
		}
	}
	certificates, warnings := s.cfg.Certificates()
	status.Certificates, status.Problems = certificates, append(status.Problems, warnings...)
	for _, text := range s.Clocks() {
		status.Warnings = append(status.Warnings, admin.Finding{Check: "clock", Status: admin.FindingProblem, Message: text})
	}
	for _, text := range warnings {
		status.Warnings = append(status.Warnings, admin.Finding{Check: "certificate", Status: admin.FindingProblem, Message: text})
	}
	return status, nil
}

// migrating describes the migrating accounts, or returns nil if there are none.
func (s *Server) migrating() *admin.Migrating {
	const shown = 5
	total, first, _ := s.cfg.Directory.MigratingAccounts(shown) // the shard list reports a failed directory
	if total == 0 {
		return nil
	}
	m := &admin.Migrating{Accounts: total}
	for _, addr := range first {
		m.First = append(m.First, addr.String())
	}
	return m
}

// problems returns warnings about restores, full disks, clock skew and lagging
// nodes. Lagging nodes are listed in the order of their first shard.
func (s *Server) problems(shards []admin.Shard) (lines []string) {
	lines = s.restoreProblems(shards)
	if full := s.cfg.Member.Full(); full != "" {
		lines = append(lines, full)
	}
	if growing := s.cfg.Member.Growing(); growing != "" {
		lines = append(lines, growing)
	}
	lines = append(lines, s.Clocks()...)
	var lags []cluster.Lag
	for _, sh := range shards {
		for _, r := range sh.Replicas {
			id, err := covey.ParseNodeID(r.Node)
			if r.Behind == nil || err != nil || r.Standby { // see addStandbyStatus
				continue
			}
			i := slices.IndexFunc(lags, func(l cluster.Lag) bool { return l.Node == id })
			if i < 0 {
				i, lags = len(lags), append(lags, cluster.Lag{Node: id})
			}
			lags[i].Add(sh.ID, *r.Behind)
		}
	}
	for _, l := range lags {
		lines = append(lines, s.cfg.Member.Explain(l))
	}
	return lines
}

// describePeers describes the nodes of the cluster.
func (s *Server) describePeers(ctx context.Context, shards []admin.Shard, reports map[covey.NodeID][]admin.Shard) []admin.Peer {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	var loads map[covey.NodeID]membership.Load
	var usages map[covey.NodeID]*admin.DiskUsage
	var health map[covey.NodeID]admin.Health
	var loading sync.WaitGroup
	loading.Go(func() {
		health = peers.QueryOthers(ctx, s.peers, func(ctx context.Context, m directory.Node) (admin.Health, error) {
			if !s.cfg.Links.Connected(m.ID) {
				return admin.Health{}, peers.ErrSkipped
			}
			return healthMethod.Call(ctx, s.peers, m.ID, admin.Empty{})
		})
	})
	loading.Go(func() { usages = s.diskUsages(ctx) })
	loading.Go(func() { loads = s.cfg.Links.Loads(ctx) })
	names := s.peers.Hostnames(ctx)
	loading.Wait()
	peers := []admin.Peer{}
	for _, m := range s.cfg.Directory.Nodes() {
		p := admin.Peer{Node: m.ID.String(), Hostname: names[m.ID], Address: m.Peer, Zone: m.Zone, Version: m.Version, Role: m.State.String(), State: "unknown", Since: s.cfg.Started}
		if m.State == directory.Active && s.cfg.Directory.Standbys().Has(m.ID) {
			p.Role = "standby"
		}
		if m.ID == s.cfg.Folder.ID {
			load := s.cfg.Load()
			p.State, p.Since, p.DiskFree, p.LogBytes = membership.Alive.String(), s.cfg.Started, int64(load.DiskFree), int64(load.DiskUsed)
			p.Connections = int64(load.Connections)
			_, p.DiskFull = s.cfg.Full()
			if s.cfg.Links.Removed() {
				p.State = "removed"
			}
		} else if g, ok := s.cfg.Links.Gossiped(m.ID); ok {
			if load, ok := loads[m.ID]; ok {
				g.Load = load
			}
			p.State, p.Since, p.DiskFree, p.LogBytes = g.State.String(), g.Since, int64(g.Load.DiskFree), int64(g.Load.DiskUsed)
			p.Connections, p.DiskFull = int64(g.Load.Connections), s.cfg.Links.DiskFull(m.ID)
		}
		if since, refused := s.cfg.Links.Refused(m.ID); refused {
			p.State, p.Since = "refused", since
		}
		p.Disk = usages[m.ID]
		p.NotReady = health[m.ID].Reason
		p.Unresponsive = p.State == membership.Alive.String() && reports[m.ID] == nil
		if m.State == directory.Draining {
			p.Move, p.Removing = new(s.progressIn(m.ID, shards)), s.removals.has(m.ID)
		}
		for _, sh := range shards {
			if sh.Leader == p.Node {
				p.Leads++
			}
			if slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == p.Node }) {
				p.Replicas++
			}
		}
		peers = append(peers, p)
	}
	return peers
}

// nodeName formats a node ID, or returns "" for 0.
func nodeName(id covey.NodeID) string {
	if id == 0 {
		return ""
	}
	return id.String()
}

func nodeNames(ids []covey.NodeID) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	return names
}

// Check verifies the checksums and invariants of this node's data.
func (s *Server) Check(ctx context.Context) admin.CheckResult { return s.cfg.Check(ctx) }

// A Named is a node and its host name.
type Named = peers.Named

// Names returns the members whose host names are known, ordered by ID.
func (s *Server) Names(ctx context.Context) (list []Named) { return s.peers.Names(ctx) }

// Remember restores the host names that were saved from Names before a restart.
func (s *Server) Remember(list []Named) { s.peers.Remember(list) }

// Hostname returns a node's host name, or "" if it is unknown. It queries no other node.
func (s *Server) Hostname(id covey.NodeID) string {
	if id == s.cfg.Folder.ID {
		return s.cfg.Hostname
	}
	return s.peers.Cached()[id]
}

func (s *Server) nodeLabel(id covey.NodeID) string {
	return admin.NodeLabel(id.String(), s.Hostname(id))
}

// CachedHostnames returns the known host names of this node and the members. It queries no other node.
func (s *Server) CachedHostnames() []string { return s.peers.CachedHostnames() }
