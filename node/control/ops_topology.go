package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/topology"
)

func (s *Server) topologyOperations(svc *topology.Service) []row {
	return []row{
		newRow(ops.NodeDrain, changesOther, svc.DrainNode, nil),
		newRow(ops.NodeRemove, changesOther, s.finishing(ops.NodeRemove, svc.RemoveNode), nil),
		newRow(ops.NodeReplace, changesOther, s.finishing(ops.NodeReplace, svc.ReplaceNode), nil),
		newRow(ops.NodeGiveUp, changesOther, noResult(svc.GiveUpNode), nil),
		newRow(ops.NodeLoss, readsCluster, svc.NodeLoss, nil),
		newRow(ops.ClusterSwitch, changesOther, svc.SwitchPair, nil),
		newRow(ops.ClusterPair, changesOther, svc.FormPair, nil),
		newRow(ops.SwitchStatus, readsCluster, svc.SwitchStatus, nil),
		newRow(ops.ClusterFinalize, changesOther, svc.FinalizeUpgrade, nil),
		newRow(ops.ClusterRecover, changesOther, s.cfg.Recover, nil),
		newRow(ops.ClusterRenew, changesOther, noResult(svc.RenewValidity), nil),
		newRow(ops.ClusterRestored, changesOther, noResult(svc.MarkRestored), nil),
		newRow(ops.ShardRecreate, changesOther, noResult(svc.RecreateShard), nil),
	}
}

// finishing adds support for admin.NodeRequest.Finish to RemoveNode or ReplaceNode. The last
// call is made for the same caller, whose role is checked again.
func (s *Server) finishing(name ops.Op[admin.NodeRequest, admin.NodeMove], op topology.MoveFunc) topology.MoveFunc {
	return func(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
		caller := CallerOf(ctx)
		repeat := func(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
			return Run(WithCaller(ctx, caller), s, name, r)
		}
		return s.topology.StartRemoval(ctx, r, op, repeat)
	}
}
