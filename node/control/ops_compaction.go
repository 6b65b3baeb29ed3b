package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/compaction"
)

func compactionOperations(svc *compaction.Service) []row {
	return []row{
		newRow(ops.CompactStart, changesOther, svc.Start, nil),
		newRow(ops.CompactStop, changesOther, svc.Stop, nil),
		newRow(ops.CompactStatus, readsCluster, svc.Status, nil),
	}
}
