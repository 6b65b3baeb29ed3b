package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/status"
)

func statusOperations(svc *status.Service) []row {
	return []row{
		newRow(ops.NodeStatus, readsCluster, svc.Status, nil),
		newRow(ops.NodeHealth, reads, noRequest(svc.Health), nil),
		newRow(ops.DiagnoseNode, readsCluster, svc.Diagnose, nil),
		newRow(ops.StatsHistory, reads, svc.History, nil),
		newRow(ops.NodeCheck, readsCluster, noRequest(svc.Check), nil),
	}
}
