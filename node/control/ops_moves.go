package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/moves"
)

func moveOperations(svc *moves.Service) []row {
	return []row{
		newRow(ops.UserMove, changesOther, svc.MoveUser, nil),
		newRow(ops.UserMoving, readsCluster, byName(svc.MoveProgress), nil),
		newRow(ops.RebalancePlan, readsCluster, svc.PlanRebalance, nil),
		newRow(ops.RebalanceStatus, readsCluster, noRequest(svc.RebalanceStatus), nil),
		newRow(ops.RebalanceStart, changesOther, svc.StartRebalance, nil),
		newRow(ops.RebalanceStop, changesOther, svc.StopRebalance, nil),
	}
}
