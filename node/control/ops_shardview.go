package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/shardview"
)

func shardOperations(svc *shardview.Service, digests *contents.Service) []row {
	return []row{
		newRow(ops.Compare, readsCluster, noRequest(svc.CompareReplicas), nil),
		newRow(ops.CompareContents, readsCluster, digests.Compare, nil),
	}
}
