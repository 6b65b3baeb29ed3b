package console

import (
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func showNearlyFull(v *request) error {
	list, err := call(v, ops.UserNearlyFull, admin.NearlyFullRequest{})
	if err != nil {
		return err
	}
	return v.show("accounts-nearly-full", "Nearly full accounts", list)
}
