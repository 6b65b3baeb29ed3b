package status

import (
	"context"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/upkeep"
)

// describePeers describes the nodes of the cluster, and their failing jobs.
func (s *Service) describePeers(ctx context.Context, shards []admin.Shard, reports map[covey.NodeID][]admin.Shard) (_ []admin.Peer, jobs []admin.Finding) {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	var loads map[covey.NodeID]membership.Load
	var usages map[covey.NodeID]*admin.DiskUsage
	var health map[covey.NodeID]peerHealth
	var loading sync.WaitGroup
	loading.Go(func() {
		health = peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, m directory.Node) (peerHealth, error) {
			if !s.cfg.Links.Connected(m.ID) {
				return peerHealth{}, peers.ErrSkipped
			}
			return healthMethod.Call(ctx, s.cfg.Peers, m.ID, admin.Empty{})
		})
	})
	loading.Go(func() { usages = s.diskUsages(ctx) })
	loading.Go(func() { loads = s.cfg.Links.Loads(ctx) })
	names := s.cfg.Peers.Hostnames(ctx)
	loading.Wait()
	peers := []admin.Peer{}
	for _, m := range s.cfg.Directory.Nodes() {
		p := admin.Peer{
			Node:     m.ID.String(),
			Hostname: names[m.ID],
			Address:  m.Peer,
			Zone:     m.Zone,
			Version:  m.Version,
			Role:     m.State.String(),
			State:    "unknown",
			Since:    s.cfg.Started,

			LacksJoin: health[m.ID].LacksJoin,
			Packing:   health[m.ID].Packing,
		}
		if m.State == directory.Active && s.cfg.Directory.Standbys().Has(m.ID) {
			p.Role = "standby"
		}
		databases := health[m.ID].Upkeep
		if m.ID == s.cfg.Self {
			databases = s.cfg.Upkeep.Report()
			jobs = append(jobs, jobFindings(p, s.failingJobs())...)
			load := s.cfg.Load()
			p.LacksJoin = s.cfg.Settings.LacksJoin
			p.Packing = s.cfg.Packing()
			p.State = membership.Alive.String()
			p.Since = s.cfg.Started
			p.DiskFree = int64(load.DiskFree)
			p.LogBytes = int64(load.DiskUsed)
			p.Connections = int64(load.Connections)
			_, p.DiskFull = s.cfg.Full()
			if s.cfg.Links.Removed() {
				p.State = "removed"
			}
		} else if g, ok := s.cfg.Links.Gossiped(m.ID); ok {
			if load, ok := loads[m.ID]; ok {
				g.Load = load
			}
			p.State = g.State.String()
			p.Since = g.Since
			p.DiskFree = int64(g.Load.DiskFree)
			p.LogBytes = int64(g.Load.DiskUsed)
			p.Connections = int64(g.Load.Connections)
			p.DiskFull = s.cfg.Links.DiskFull(m.ID)
		}
		if since, refused := s.cfg.Links.Refused(m.ID); refused {
			p.State = "refused"
			p.Since = since
		}
		jobs = append(jobs, jobFindings(p, health[m.ID].FailingJobs)...)
		jobs = append(jobs, upkeepFindings(p, databases)...)
		p.WithoutChecksums = databases.WithoutChecksums
		p.ChecksumsDetail = databases.ChecksumsDetail
		p.Disk = usages[m.ID]
		p.NotReady = health[m.ID].Reason
		p.Unresponsive = p.State == membership.Alive.String() && reports[m.ID] == nil
		if m.State == directory.Draining {
			p.Move = new(s.cfg.Topology.ProgressIn(m.ID, shards))
			p.Removing = s.cfg.Topology.Removing(m.ID)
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
	return peers, jobs
}

// A peerHealth is what a node reports about itself to the others. Older versions send only the Health.
type peerHealth struct {
	admin.Health
	LacksJoin   bool              `json:"lacks_join,omitempty"`
	FailingJobs map[string]string `json:"failing_jobs,omitempty"`
	Packing     *admin.Packing    `json:"packing,omitempty"`
	Upkeep      upkeep.Report     `json:"upkeep,omitzero"`
}

func (s *Service) serveHealth(ctx context.Context, _ admin.Empty) (peerHealth, error) {
	return peerHealth{Health: s.Health(ctx), LacksJoin: s.cfg.Settings.LacksJoin, FailingJobs: s.failingJobs(), Packing: s.cfg.Packing(), Upkeep: s.cfg.Upkeep.Report()}, nil
}
