package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// listNearlyFull prints the accounts for --nearly-full.
func (c *userListCmd) listNearlyFull(ctx context.Context, io stdio) error {
	if c.Search != nil || c.Removed || c.Invited || c.order() != nil {
		return usageError("--nearly-full cannot be used with --search, --removed, --invited or --sort")
	}
	var req admin.NearlyFullRequest
	if c.Prefix != "" {
		req.Domains = []string{strings.TrimPrefix(c.Prefix, "@")}
	}
	list, err := call(ctx, c.dataFlags, ops.UserNearlyFull, req)
	if err != nil {
		return err
	}
	if list.Incomplete {
		io.warn("accounts may be missing, because a shard is unreachable or has not been checked completely")
	}
	if list.Total > len(list.Accounts) {
		io.warn("these are the fullest %d of %d accounts; covey user list shows the usage of all", len(list.Accounts), list.Total)
	}
	if c.JSON {
		return io.json(list.Accounts)
	}
	var rows [][]string
	for _, a := range list.Accounts {
		rows = append(rows, []string{a.Address, formatSize(a.Bytes), settings.FormatQuota(a.Quota), fmt.Sprintf("%d%%", a.Percent)})
	}
	return io.table("address size quota used", rows)
}

// nearlyFullText describes the nearly full accounts for covey status.
func nearlyFullText(list admin.NearlyFull) string {
	var fullest []string
	for _, a := range list.Accounts {
		fullest = append(fullest, fmt.Sprintf("%s %d%%", a.Address, a.Percent))
	}
	names := strings.Join(fullest, ", ")
	if more := list.Total - len(fullest); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("quota: %s full or nearly full (%s): see `covey user list --nearly-full`", plural(list.Total, "account"), names)
}
