package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/secrets"
)

func secretOperations(svc *secrets.Service) []row {
	return []row{
		newRow(ops.SecretList, readsCluster, noRequest(svc.Secrets), nil),
		newRow(ops.SecretRotate, changesOther, func(ctx context.Context, _ admin.Empty) (admin.Secrets, error) {
			return svc.RotateSecret(ctx)
		}, nil),
	}
}
