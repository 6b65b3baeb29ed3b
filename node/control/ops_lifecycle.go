package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/lifecycle"
)

func lifecycleOperations(svc *lifecycle.Service) []row {
	return []row{
		newRow(ops.UserRemove, changesDirectory, byName(svc.Remove), checking[admin.Removed]((*scope).changeAccount, nameOf)),
		newRow(ops.UserPurge, changesDirectory, byName(svc.Purge), checking[admin.Removed]((*scope).changeMail, nameOf)),
	}
}
