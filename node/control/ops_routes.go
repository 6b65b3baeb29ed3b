package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/routes"
)

func routeOperations(svc *routes.Service) []row {
	return []row{
		newRow(ops.RouteAdd, changesDirectory, svc.Add, nil),
		newRow(ops.RouteList, readsCluster, noRequest(svc.List), nil),
		newRow(ops.RouteRemove, changesDirectory, svc.Remove, nil),
		newRow(ops.RouteTest, readsCluster, svc.Test, nil),
	}
}
