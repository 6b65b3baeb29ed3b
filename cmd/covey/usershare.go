package main

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type userShareCmd struct {
	dataFlags
	Address  string `arg:"" help:"The address of the mailbox."`
	Delegate string `arg:"" help:"The account that gets access, with its own password."`
	ReadOnly bool   `help:"Allow reading only. Without this flag, the delegate can also flag, move and delete mail."`
	SendAs   bool   `help:"Also allow sending from the mailbox's addresses."`
}

func (c *userShareCmd) Run(ctx context.Context, io stdio) error {
	s, err := call(ctx, c.dataFlags, ops.UserShare, admin.Share{Address: c.Address, Delegate: c.Delegate, ReadOnly: c.ReadOnly, SendAs: c.SendAs})
	if err == nil && c.JSON {
		return io.json(s)
	}
	text := fmt.Sprintf("%s now has %s access to %s", s.Delegate, accessText(s), s.Address)
	if s.SendAs {
		text += " and can send as it"
	}
	return done(io, c.dataFlags, err, text+"; the user name for mail clients is "+s.Address+"*"+s.Delegate)
}

func accessText(s admin.Share) string {
	if s.ReadOnly {
		return "read-only"
	}
	return "full"
}

type userUnshareCmd struct {
	dataFlags
	Address  string `arg:"" help:"The address of the mailbox."`
	Delegate string `arg:"" help:"The account that loses access."`
}

func (c *userUnshareCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.UserUnshare, admin.UnshareRequest{Address: c.Address, Delegate: c.Delegate})
	return done(io, c.dataFlags, err, c.Delegate+" no longer has access to "+c.Address)
}

type userSharesCmd struct {
	dataFlags
	Address string `arg:"" optional:"" help:"Show only who has access to this account, and the mailboxes that it has access to."`
}

func (c *userSharesCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.UserShares, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, s := range list {
		rows[i] = []string{s.Address, s.Delegate, accessText(s), switchText(s.SendAs)}
	}
	return io.table("mailbox delegate access send_as", rows)
}
