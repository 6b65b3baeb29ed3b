package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/admin/audittext"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type auditCmd struct {
	dataFlags
	Target    string  `arg:"" optional:"" help:"Show only changes to this address, this domain and its addresses, or this token or node."`
	Who       string  `help:"Show only entries for this Unix user, admin address or token name." placeholder:"NAME"`
	Operation string  `help:"Show only this operation, such as user.add, or a group of operations, such as user." placeholder:"NAME"`
	Failed    bool    `help:"Show only operations that failed or have no recorded result."`
	Since     timeArg `help:"Show only entries since this time: an age such as 2h, or a time such as 2026-01-31T15:04." placeholder:"WHEN"`
	Until     timeArg `help:"Show only entries before this time." placeholder:"WHEN"`
	Limit     int     `help:"Show at most this many entries (the most recent)." default:"1000"`
}

// Run prints the matching entries, oldest first.
func (c *auditCmd) Run(ctx context.Context, io stdio) error {
	if c.Limit < 1 {
		return fmt.Errorf("--limit must be at least 1")
	}
	const pageSize = 1000
	now, list := time.Now(), []admin.AuditEntry{}
	req := admin.AuditRequest{Who: c.Who, Operation: c.Operation, Target: c.Target, Failed: c.Failed, Since: c.Since.at(now), Until: c.Until.at(now)}
	for more := true; more && len(list) < c.Limit; more = req.Before != 0 {
		req.Limit = min(c.Limit-len(list), pageSize)
		page, err := call(ctx, c.dataFlags, ops.AuditList, req)
		if err != nil {
			return err
		}
		if page.Off {
			io.warn("the audit log starts once every node has been upgraded; until then, changes appear only in each node's log")
		}
		list, req.Before = append(list, page.Entries...), page.Next
	}
	if req.Before != 0 {
		defer fmt.Fprintln(io.err, "older entries exist: use --limit or --until")
	}
	slices.Reverse(list)
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, e := range list {
		rows[i] = []string{e.Time.Local().Format(time.RFC3339), e.Who, e.Via, cmp.Or(e.Remote, e.Node), e.Operation, cmp.Or(e.Target, "-"), e.Outcome, audittext.Sentence(e)}
	}
	return io.table("time who via from operation target outcome details", rows)
}
