package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type userBulkCmd struct {
	dataFlags
	Action    string   `arg:"" help:"What to do: disable, enable, logout, quota or remove." enum:"disable,enable,logout,quota,remove"`
	Addresses []string `arg:"" name:"address" help:"Account addresses."`
	Quota     *quota   `help:"For the quota action: the storage quota, such as 2GiB or 500M; 0 for no limit, -1 for the default." placeholder:"SIZE"`
	Yes       bool     `help:"Do not ask for confirmation before removing accounts. Implied if standard input is not a terminal."`
}

func (c *userBulkCmd) Run(ctx context.Context, io stdio) error {
	action := admin.BulkAction(c.Action)
	if (action == admin.BulkQuota) != (c.Quota != nil) {
		return usageError("the quota action requires --quota, and other actions do not accept it")
	}
	warnQuota(io, c.Quota)
	if action == admin.BulkRemove && !c.Yes && io.interactive() {
		text := fmt.Sprintf("This will remove %s. Their mail is deleted permanently after the time set with covey cluster set --keep-deleted.", plural(len(c.Addresses), "account"))
		if err := io.confirm(ctx, text); err != nil {
			return err
		}
	}
	var outcomes []admin.BulkOutcome
	var err error
	for batch := range slices.Chunk(c.Addresses, admin.MaxBulk) {
		req := admin.BulkRequest{Action: action, Quota: (*int64)(c.Quota)}
		for _, address := range batch {
			req.Accounts = append(req.Accounts, admin.BulkAccount{Address: address})
		}
		var part []admin.BulkOutcome
		if part, err = call(ctx, c.dataFlags, ops.UserBulk, req); err != nil {
			break // the earlier batches are still reported
		}
		outcomes = append(outcomes, part...)
	}
	if len(outcomes) == 0 {
		return err
	}
	return cmp.Or(err, c.report(io, outcomes))
}

// report prints the outcomes, and returns an error if any is a failure.
func (c *userBulkCmd) report(io stdio, outcomes []admin.BulkOutcome) (err error) {
	rows, failed := make([][]string, len(outcomes)), 0
	for i, o := range outcomes {
		if rows[i] = []string{o.Address, "done", orDash(cmp.Or(o.Error, o.Warning))}; !o.OK {
			rows[i][1] = "failed"
			failed++
		}
	}
	if c.JSON {
		err = io.json(outcomes)
	} else {
		err = io.table("address result details", rows)
	}
	if err == nil && failed > 0 {
		err = fmt.Errorf("%d of %s failed", failed, plural(len(outcomes), "account"))
	}
	return err
}
