package main

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type backupStartCmd struct{ dataFlags }

// Run asks the schedule for an extra run. Unlike covey backup run, it works on a node that cannot
// reach the repository.
func (c *backupStartCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.BackupStart, admin.Empty{})
	return done(io, c.dataFlags, err, "backup requested: covey status shows the result")
}
