package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/internal/backupadmin"
)

func backupOperations(svc *backupadmin.Service, b *backups.Service) []row {
	return []row{
		newRow(ops.RestoreAccount, changesDirectory, svc.RestoreAccount, nil),
		newRow(ops.UserExport, changesOther, svc.Export, nil),
		newRow(ops.BackupShow, readsCluster, noRequest(func(context.Context) admin.BackupStatus { return b.Status() }), nil),
		newRow(ops.BackupBegin, readsCluster, func(context.Context, admin.Empty) (admin.Done, error) {
			return admin.Done{}, b.Supported()
		}, nil),
		newRow(ops.BackupClusters, readsCluster, noRequest(svc.Clusters), nil),
		newRow(ops.BackupRuns, readsCluster, svc.BackupRuns, nil),
		newRow(ops.BackupRestore, changesOther, svc.RestoreMail, nil),
		newRow(ops.Undelete, changesOther, svc.Undelete, undeleteOwn),
		newRow(ops.BackupSet, changesDirectory, b.Set, nil),
		newRow(ops.BackupStart, changesDirectory, func(ctx context.Context, _ admin.Empty) (admin.BackupStatus, error) {
			return b.Request(ctx)
		}, nil),
		newRow(ops.BackupKeys, changesOther, func(context.Context, admin.Empty) (admin.BackupSecrets, error) {
			return b.Secrets()
		}, nil),
		newRow(ops.BackupReport, changesDirectory, noResult(b.Report), nil),
	}
}
