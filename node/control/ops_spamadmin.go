package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/spamadmin"
)

func spamOperations(svc *spamadmin.Service) []row {
	return []row{
		newRow(ops.SpamStatus, reads, noRequest(svc.SpamStatus), nil),
		newRow(ops.SpamTrain, changesOther, byName(svc.TrainSpam), nil),
		newRow(ops.SpamLearn, changesOther, svc.LearnSpam, nil),
		newRow(ops.SpamReset, changesOther, svc.ResetSpam, nil),
		newRow(ops.JunkList, reads, byName(svc.JunkEntries), checking[[]admin.JunkEntry](accountOnly((*scope).account), nameOf)),
		newRow(ops.JunkSetList, changesOther, noResult(svc.SetJunkList),
			checking[admin.Done](accountOnly((*scope).changeAccount), junkListName)),
		newRow(ops.JunkFiling, changesOther, svc.JunkFiling, checking[admin.JunkFilingStatus]((*scope).changeAccount, filingName)),
		newRow(ops.JunkExceptions, reads, byName(svc.JunkExceptions),
			checking[[]admin.JunkException](accountOnly((*scope).account), nameOf)),
		newRow(ops.JunkExempt, changesOther, noResult(svc.Exempt), checking[admin.Done](accountOnly((*scope).changeAccount), exceptionName)),
		newRow(ops.JunkUnexempt, changesOther, noResult(svc.Unexempt),
			checking[admin.Done](accountOnly((*scope).changeAccount), exceptionName)),
	}
}

func exceptionName(r admin.JunkException) string { return r.Name }

// accountOnly extends a check to deny the empty name, which stands for the whole cluster.
func accountOnly(next check) check {
	return func(d *scope, ctx context.Context, name string) error {
		if name == "" {
			return errNotAllowed
		}
		return next(d, ctx, name)
	}
}

func junkListName(r admin.JunkListRequest) string { return r.Name }

func filingName(r admin.JunkFilingRequest) string { return r.Name }
