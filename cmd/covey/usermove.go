package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
)

type userMoveCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Shard   uint32 `required:"" help:"The shard to move the account to." placeholder:"N"`
	Rate    size   `help:"Copy at most this much mail per second, such as 20MiB; 0 for no limit." default:"0" placeholder:"SIZE"`
}

func (c *userMoveCmd) Run(ctx context.Context, io stdio) error {
	progress := newBackupProgress(io)
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { c.watch(watching, progress) })
	m, err := call(ctx, c.dataFlags, ops.UserMove, admin.MoveRequest{Address: c.Address, Shard: core.ShardID(c.Shard), Rate: int64(c.Rate)})
	stop()
	watcher.Wait()
	progress.clear()
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(m)
	case m.From == m.Shard:
		fmt.Fprintf(io.out, "account %s is already in shard %d\n", m.Address, m.Shard)
	default:
		fmt.Fprintf(io.out, "account %s moved from shard %d to shard %d: %s, %s; it was read-only for %.2f s\n",
			m.Address, m.From, m.Shard, plural(m.Messages, "message"), formatSize(m.Bytes), m.FrozenSeconds)
	}
	return nil
}

func (c *userMoveCmd) watch(ctx context.Context, progress *backupProgress) {
	for ctxtime.Sleep(ctx, time.Second/2) {
		m, err := call(ctx, c.dataFlags, ops.UserMoving, admin.Name{Name: c.Address})
		at := backup.Progress{Phase: "copying messages", Done: int(m.Messages), Total: int(m.TotalMessages), Bytes: m.Bytes}
		if m.Waiting {
			at = backup.Progress{Phase: "waiting for a backup to finish"}
		}
		if err == nil { // the move itself reports any problem
			progress.show(at)
		}
	}
}
