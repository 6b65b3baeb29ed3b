package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/hostmail"
)

func hostMailOperations(svc *hostmail.Service) []row {
	return []row{
		newRow(ops.HostMailEnable, changesOther, byName(svc.Enable), nil),
		newRow(ops.HostMailDisable, changesDirectory, noResult(svc.Disable), nil),
	}
}
