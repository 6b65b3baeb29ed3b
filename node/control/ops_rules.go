package control

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/internal/mailrules"
)

func ruleOperations(svc *mailrules.Service) []row {
	return []row{
		newRow(ops.RuleAdd, changesDirectory, svc.Add, nil),
		newRow(ops.RuleList, readsCluster, svc.List, nil),
		newRow(ops.RuleRemove, changesDirectory, svc.Remove, nil),
		newRow(ops.RuleTest, readsCluster, svc.Test, nil),
	}
}
