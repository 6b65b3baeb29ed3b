package control

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/move"
)

// This file keeps the released methods that concern nodes and shards.
// They only forward to a service, and check no caller. A new operation needs no forwarder.

// Clocks returns one warning for each node whose clock differs from this node's.
func (s *Server) Clocks() []string {
	return s.status.Clocks()
}

// WatchClocks compares the nodes' clocks periodically until ctx is canceled.
func (s *Server) WatchClocks(ctx context.Context) {
	s.status.WatchClocks(ctx)
}

// Diagnose runs the checks of covey doctor that need no other server. The checks of the certificates,
// ports, clock and file system concern this node.
func (s *Server) Diagnose(ctx context.Context, r admin.Empty) (admin.Diagnosis, error) {
	return s.status.Diagnose(ctx, r)
}

// History adds up the recent statistics of all nodes that respond.
func (s *Server) History(ctx context.Context, r admin.HistoryRequest) (admin.History, error) {
	return s.status.History(ctx, r)
}

// Collectors returns the metrics of the cluster's redundancy.
func (s *Server) Collectors() []prometheus.Collector {
	return s.status.Collectors()
}

// Health reports whether the node is ready, as /readyz does.
func (s *Server) Health(ctx context.Context) admin.Health {
	return s.status.Health(ctx)
}

// Status describes this node and the cluster. Nodes that do not respond are described from what
// this node knows about them.
func (s *Server) Status(ctx context.Context, r admin.Empty) (admin.Status, error) {
	return s.status.Status(ctx, r)
}

// Check verifies the checksums and invariants of this node's data.
func (s *Server) Check(ctx context.Context) admin.CheckResult {
	return s.status.Check(ctx)
}

// CompareReplicas compares the state hashes of the replicas of every shard.
func (s *Server) CompareReplicas(ctx context.Context) []admin.Comparison {
	return s.view.CompareReplicas(ctx)
}

// Names returns the members whose host names are known, ordered by ID.
func (s *Server) Names(ctx context.Context) []Named {
	return s.peers.Names(ctx)
}

// Remember restores the host names that were saved from Names before a restart.
func (s *Server) Remember(list []Named) {
	s.peers.Remember(list)
}

// Hostname returns a node's host name, or "" if it is unknown. It queries no other node.
func (s *Server) Hostname(id covey.NodeID) string {
	return s.peers.Hostname(id)
}

// CachedHostnames returns the known host names of this node and the members. It queries no other node.
func (s *Server) CachedHostnames() []string {
	return s.peers.CachedHostnames()
}

// DrainNode starts moving all replicas off a node, which remains a member. It returns immediately
// with the progress so far; WaitForMove repeats the call until the move is done. With r.Undo, it
// lets the node hold replicas again. The main node of a pair becomes the standby, which keeps its replicas.
func (s *Server) DrainNode(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
	return s.topology.DrainNode(ctx, r)
}

// RemoveNode drains a node and removes it from the cluster once it holds no replicas. Like
// DrainNode, it must be repeated until it is done.
func (s *Server) RemoveNode(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
	return s.topology.RemoveNode(ctx, r)
}

// ReplaceNode moves the replicas of r.Node to r.By, and removes r.Node once it holds no replicas.
// Like DrainNode, it must be repeated until it is done.
func (s *Server) ReplaceNode(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
	return s.topology.ReplaceNode(ctx, r)
}

// FinishRemovals completes the removals that were requested with Finish, until ctx ends.
func (s *Server) FinishRemovals(ctx context.Context) {
	s.topology.FinishRemovals(ctx)
}

// NodeLoss returns the shards whose mail would be lost by removing an unreachable node.
func (s *Server) NodeLoss(ctx context.Context, r admin.NodeRequest) (admin.Loss, error) {
	return s.topology.NodeLoss(ctx, r)
}

// RenewValidity starts the renewal of every UIDVALIDITY. The shards' leaders finish it, even across
// restarts. If a renewal is already in progress, it is not started again.
func (s *Server) RenewValidity(ctx context.Context, r admin.RenewRequest) error {
	return s.topology.RenewValidity(ctx, r)
}

// MarkRestored prepares a new cluster for mail from a backup: it holds outbound mail, and begins an
// era so that no OBJECTID of the original cluster is assigned again.
func (s *Server) MarkRestored(ctx context.Context, r admin.Empty) error {
	return s.topology.MarkRestored(ctx, r)
}

// RecreateShard recreates, empty, a shard that had no survivor in a recovery. Its accounts are usable
// as soon as it returns, unless r.StayLost is set. It is safe to repeat after an interruption.
func (s *Server) RecreateShard(ctx context.Context, r admin.ShardRequest) error {
	return s.topology.RecreateShard(ctx, r)
}

// GiveUpNode makes a restore from backup stop waiting for a node that is permanently lost.
func (s *Server) GiveUpNode(ctx context.Context, r admin.NodeRequest) error {
	return s.topology.GiveUpNode(ctx, r)
}

// Mover returns a Mover for this node.
func (s *Server) Mover() *move.Mover {
	return s.moves.Mover()
}

// MoveUser moves an account to another shard, and returns when that is complete.
func (s *Server) MoveUser(ctx context.Context, r admin.MoveRequest) (admin.Move, error) {
	return s.moves.MoveUser(ctx, r)
}

// MoveProgress returns the progress of a MoveUser on this node. The name must be spelled as in its
// request.
func (s *Server) MoveProgress(ctx context.Context, name string) (admin.Move, error) {
	return s.moves.MoveProgress(ctx, name)
}

// RunRebalances does this node's share of every rebalance, until ctx ends.
func (s *Server) RunRebalances(ctx context.Context) {
	s.moves.RunRebalances(ctx)
}

// StartRebalance starts to even out the shards, or changes the rate of the running rebalance. The
// cluster continues without the caller, and after the failure of any node.
func (s *Server) StartRebalance(ctx context.Context, r admin.RebalanceRequest) (admin.Rebalance, error) {
	return s.moves.StartRebalance(ctx, r)
}

// StopRebalance stops the running rebalance, if there is one.
func (s *Server) StopRebalance(ctx context.Context, r admin.Empty) (admin.Rebalance, error) {
	return s.moves.StopRebalance(ctx, r)
}

// RebalanceStatus describes the running or the latest rebalance. It reads only local memory.
func (s *Server) RebalanceStatus(ctx context.Context) admin.Rebalance {
	return s.moves.RebalanceStatus(ctx)
}

// PlanRebalance returns the moves that a rebalance would make now.
func (s *Server) PlanRebalance(ctx context.Context, r admin.Empty) (admin.PlannedMoves, error) {
	return s.moves.PlanRebalance(ctx, r)
}

// RunCompactions runs this node's part of covey compact until ctx is canceled.
func (s *Server) RunCompactions(ctx context.Context) {
	s.compaction.Run(ctx)
}

// Secrets returns the fingerprints of the cluster secrets that each node uses.
func (s *Server) Secrets(ctx context.Context) []admin.Secrets {
	return s.secrets.Secrets(ctx)
}

// RotateSecret replaces the cluster secret on all nodes and returns the new fingerprint.
func (s *Server) RotateSecret(ctx context.Context) (admin.Secrets, error) {
	return s.secrets.RotateSecret(ctx)
}
