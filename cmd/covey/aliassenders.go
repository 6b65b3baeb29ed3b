package main

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type aliasSendersCmd struct {
	Add    aliasSendersAddCmd    `cmd:"" help:"Let accounts post to an alias. From then on, only its named senders can."`
	Remove aliasSendersRemoveCmd `cmd:"" help:"Remove named senders from an alias. To lift the limit, use covey alias set --no-senders."`
}

type senderArgs struct {
	dataFlags
	Address string   `arg:"" help:"Alias address."`
	Senders []string `arg:"" help:"Account addresses."`
}

func (a *senderArgs) send(ctx context.Context, io stdio, op ops.Op[admin.SendersRequest, admin.Done]) error {
	_, err := call(ctx, a.dataFlags, op, admin.SendersRequest{Address: a.Address, Senders: splitTargets(a.Senders)})
	if err == nil {
		warnAfterChange(ctx, io, a.dataFlags, a.Address)
	}
	return err
}

type aliasSendersAddCmd struct{ senderArgs }

func (c *aliasSendersAddCmd) Run(ctx context.Context, io stdio) error {
	return done(io, c.dataFlags, c.send(ctx, io, ops.AliasSendersAdd), "senders added to alias "+c.Address)
}

type aliasSendersRemoveCmd struct{ senderArgs }

func (c *aliasSendersRemoveCmd) Run(ctx context.Context, io stdio) error {
	return done(io, c.dataFlags, c.send(ctx, io, ops.AliasSendersRemove), "senders removed from alias "+c.Address)
}
