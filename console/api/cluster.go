package api

import (
	"context"
	"net/http"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addCluster() {
	handle(s, route{pattern: "GET /cluster", id: "get_cluster", summary: "Show the status of the cluster", needs: admin.NodeStatus}, s.getCluster)
	handle(s, route{pattern: "GET /cluster/shards", id: "list_shards", summary: "List shards with their replicas; shard 0 is the directory", needs: admin.NodeStatus}, s.listShards)
	handle(s, route{pattern: "POST /cluster/finalize", id: "finalize_upgrade", summary: "Finalize an upgrade, which ends the way back to the previous version", needs: admin.ClusterFinalize}, s.finalizeUpgrade)
	handle(s, route{pattern: "PUT /cluster/outbound-hold", id: "hold_outbound", summary: "Hold all outbound mail, including mail that is queued later", needs: admin.QueueHold}, s.holdOutbound)
	handle(s, route{pattern: "DELETE /cluster/outbound-hold", id: "release_outbound", summary: "End the hold on all outbound mail", needs: admin.QueueHold}, s.releaseOutbound)
	handle(s, route{pattern: "GET /cluster/rebalance", id: "get_rebalance", summary: "Show the running or the latest rebalance", needs: admin.RebalanceStatus}, s.getRebalance)
	handle(s, route{pattern: "POST /cluster/rebalance", id: "start_rebalance", summary: "Start to even out the shards", needs: admin.RebalanceStart, status: http.StatusAccepted}, s.startRebalance)
	handle(s, route{pattern: "DELETE /cluster/rebalance", id: "stop_rebalance", summary: "Stop the rebalance", needs: admin.RebalanceStop}, s.stopRebalance)
	handle(s, route{pattern: "GET /cluster/rebalance/plan", id: "list_planned_moves", summary: "List the moves that a rebalance would make", needs: admin.RebalancePlan}, s.listPlannedMoves)
}

type cluster struct {
	ID                  string        `json:"id"`
	Node                string        `json:"node" doc:"The node that responded."`
	Ready               bool          `json:"ready" doc:"Whether that node is ready to serve mail."`
	Nodes               int           `json:"nodes"`
	NodesAlive          int           `json:"nodes_alive"`
	Level               uint32        `json:"level" doc:"The cluster level, which determines the features in use."`
	HeldBackBy          []string      `json:"held_back_by" doc:"The IDs of the nodes that support a lower level than another node."`
	Upgrade             *upgrade      `json:"upgrade,omitempty" doc:"Present until an upgrade is finalized."`
	Shards              int           `json:"shards" doc:"The number of mailbox shards."`
	ShardsWithoutLeader []uint32      `json:"shards_without_leader"`
	LostShards          []uint32      `json:"lost_shards"`
	Domains             int           `json:"domains"`
	Accounts            int64         `json:"accounts"`
	TimeZone            string        `json:"time_zone" doc:"The time zone of dates in Sieve scripts."`
	QueuedOutbound      int           `json:"queued_outbound"`
	QueuedLocal         int           `json:"queued_local"`
	OutboundHold        *outboundHold `json:"outbound_hold,omitempty" doc:"Present while all outbound mail is held."`
	Redundancy          *redundancy   `json:"redundancy,omitempty"`
	EarlyPurgeAt        time.Time     `json:"early_purge_at,omitzero" doc:"Present for a day after deleted mail was purged early for lack of disk space."`
	Problems            []string      `json:"problems" doc:"Warnings with advice, as in covey status."`
}

type redundancy struct {
	Replicas              int      `json:"replicas" doc:"The configured number of replicas of each mailbox shard."`
	Copies                int      `json:"copies" doc:"The number of up-to-date replicas of the mailbox shard that has the fewest."`
	ToleratedFailures     int      `json:"tolerated_failures" doc:"How many more nodes can fail while all mail stays available."`
	UnderReplicatedShards []uint32 `json:"under_replicated_shards" doc:"Empty in a cluster of one node."`
}

type outboundHold struct {
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
}

func (s *Server) getCluster(ctx context.Context, _ *noInput) (*response[cluster], error) {
	status, err := s.status(ctx)
	c := cluster{
		ID: status.Cluster, Node: status.Node, Ready: status.Ready, Nodes: len(status.Peers), Domains: status.Domains, Accounts: status.Accounts,
		ShardsWithoutLeader: []uint32{}, LostShards: shardNumbers(status.LostShards), Problems: orEmpty(status.Problems), TimeZone: status.TimeZone,
		Level: status.ClusterLevel, HeldBackBy: []string{}, Upgrade: (*upgrade)(status.Upgrade),
	}
	for _, p := range status.Peers {
		if p.State == "alive" {
			c.NodesAlive++
		}
		if p.HoldsBack {
			c.HeldBackBy = append(c.HeldBackBy, p.Node)
		}
	}
	for _, sh := range status.Shards {
		if sh.ID != covey.DirectoryShard {
			c.Shards++
		}
		if sh.Leader == "" {
			c.ShardsWithoutLeader = append(c.ShardsWithoutLeader, uint32(sh.ID))
		}
		c.QueuedOutbound += sh.Outgoing
		c.QueuedLocal += sh.Queued
	}
	if r := status.Redundancy; r != nil {
		c.Redundancy = &redundancy{r.Replicas, r.Copies, r.Failures, shardNumbers(r.Short)}
	}
	c.EarlyPurgeAt = valueOf(status.EarlyPurge).Time
	if h := status.OutboundHold; h != nil {
		c.OutboundHold = &outboundHold{Reason: h.Reason, Since: h.Since}
	}
	return respond(c, err)
}

type shard struct {
	ID             uint32    `json:"id"`
	Leader         string    `json:"leader,omitempty" doc:"A node's ID; absent if unknown."`
	Bytes          int64     `json:"bytes"`
	QueuedOutbound int       `json:"queued_outbound"`
	QueuedLocal    int       `json:"queued_local"`
	Replicas       []replica `json:"replicas"`
	Unverified     bool      `json:"unverified" doc:"The leader did not respond, so the state of the replicas is unknown."`
}

type replica struct {
	Node       string `json:"node"`
	Voter      bool   `json:"voter"`
	Lag        uint64 `json:"lag" doc:"The number of committed log entries that it lacks."`
	Responding bool   `json:"responding"`
	Copying    bool   `json:"copying" doc:"It is receiving a snapshot."`
	Stopped    bool   `json:"stopped"`
}

func shardOf(sh admin.Shard) shard {
	replicas := convert(sh.Replicas, func(r admin.Replica) replica {
		return replica{Node: r.Node, Voter: !r.Learner, Lag: r.Lag, Responding: !r.Silent, Copying: r.Copying, Stopped: r.Stopped}
	})
	return shard{ID: uint32(sh.ID), Leader: sh.Leader, Bytes: sh.LiveData, QueuedOutbound: sh.Outgoing, QueuedLocal: sh.Queued, Replicas: replicas, Unverified: sh.Unverified}
}

func (s *Server) listShards(ctx context.Context, in *Paging) (*response[page[shard]], error) {
	status, err := s.status(ctx)
	if err != nil {
		return nil, err
	}
	return pageOf(convert(status.Shards, shardOf), *in, func(sh shard) string { return numberKey(uint64(sh.ID)) })
}

type holdRequest struct {
	Reason string `json:"reason,omitempty" maxLength:"200"`
}

func (s *Server) holdOutbound(ctx context.Context, in *struct{ Body *holdRequest }) (*noContent, error) {
	return do(ctx, s, ops.QueueHold, admin.HoldRequest{Hold: true, Reason: valueOf(in.Body).Reason})
}

func (s *Server) releaseOutbound(ctx context.Context, _ *noInput) (*noContent, error) {
	return do(ctx, s, ops.QueueHold, admin.HoldRequest{})
}

type rebalance struct {
	State           string    `json:"state" enum:"idle,running,stopped,done,failed"`
	BytesPerSecond  int64     `json:"bytes_per_second" doc:"0 means no limit."`
	StartedAt       time.Time `json:"started_at,omitzero"`
	FinishedAt      time.Time `json:"finished_at,omitzero"`
	PlannedAccounts int64     `json:"planned_accounts"`
	PlannedBytes    int64     `json:"planned_bytes"`
	MovedAccounts   int64     `json:"moved_accounts"`
	MovedBytes      int64     `json:"moved_bytes"`
	FailedAccounts  int64     `json:"failed_accounts"`
	LastError       string    `json:"last_error,omitempty"`
	Waiting         string    `json:"waiting,omitempty" doc:"Why it makes no progress."`
}

func rebalanceOf(r admin.Rebalance) rebalance {
	return rebalance{
		State: string(r.State), BytesPerSecond: r.Rate, StartedAt: r.Started, FinishedAt: r.Finished, PlannedAccounts: r.Planned, PlannedBytes: r.PlannedBytes,
		MovedAccounts: r.Moved, MovedBytes: r.MovedBytes, FailedAccounts: r.Failed, LastError: r.Error, Waiting: r.Waiting,
	}
}

func (s *Server) getRebalance(ctx context.Context, _ *noInput) (*response[rebalance], error) {
	r, err := call(ctx, s, ops.RebalanceStatus, admin.Empty{})
	return respond(rebalanceOf(r), err)
}

type rebalanceRequest struct {
	BytesPerSecond *int64 `json:"bytes_per_second,omitempty" minimum:"0" doc:"0 means no limit."`
}

func (s *Server) startRebalance(ctx context.Context, in *struct{ Body *rebalanceRequest }) (*response[rebalance], error) {
	r, err := call(ctx, s, ops.RebalanceStart, admin.RebalanceRequest{Rate: valueOf(in.Body).BytesPerSecond})
	return respond(rebalanceOf(r), err)
}

func (s *Server) stopRebalance(ctx context.Context, _ *noInput) (*noContent, error) {
	return do(ctx, s, ops.RebalanceStop, admin.Empty{})
}

type plannedMove struct {
	Address   string `json:"address"`
	FromShard uint32 `json:"from_shard"`
	ToShard   uint32 `json:"to_shard"`
	Bytes     int64  `json:"bytes"`
}

func (s *Server) listPlannedMoves(ctx context.Context, in *Paging) (*response[page[plannedMove]], error) {
	plan, err := call(ctx, s, ops.RebalancePlan, admin.Empty{})
	if err != nil {
		return nil, err
	}
	moves := convert(plan.Moves, func(m admin.PlannedMove) plannedMove {
		return plannedMove{Address: m.Address, FromShard: uint32(m.From), ToShard: uint32(m.To), Bytes: m.Bytes}
	})
	result, err := pageOf(moves, *in, func(m plannedMove) string { return m.Address })
	if err == nil {
		result.Body.Incomplete = plan.Partial || plan.Planned > int64(len(moves))
	}
	return result, err
}
