package main

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

type sendingCmd struct {
	Held      sendingHeldCmd      `cmd:"" help:"List the accounts whose outbound mail is on hold."`
	Show      sendingShowCmd      `cmd:"" help:"Show the sending limits in effect for an account or a domain, and an account's usage and hold."`
	Hold      sendingHoldCmd      `cmd:"" help:"Hold an account's outbound and scheduled mail."`
	Release   sendingReleaseCmd   `cmd:"" help:"End an account's hold and send its held mail."`
	Remove    sendingRemoveCmd    `cmd:"" help:"Delete an account's held mail without bounces, and end its hold. Other people's mail that it was forwarding returns to its Inbox."`
	Limits    sendingLimitsCmd    `cmd:"" help:"List the accounts and domains that have their own sending limits."`
	SetLimits sendingSetLimitsCmd `cmd:"" help:"Set the sending limits of an account, or of each account in a domain."`
}

type sendingAccount struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
}

type sendingHeldCmd struct{ dataFlags }

// Run lists the accounts on hold.
func (c *sendingHeldCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.SendingHeld, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	var rows [][]string
	for _, h := range list {
		rows = append(rows, []string{h.Name(), h.Since.Local().Format(time.DateTime), holdReason(h)})
	}
	return io.table("address since reason", rows)
}

func holdReason(h admin.AccountHold) string {
	if h.PlacedBy != "" {
		h.Reason += "; " + h.PlacedBy.Describe()
	}
	if h.Ending {
		return h.Reason + "; its release or removal has not finished"
	}
	return h.Reason
}

type sendingShowCmd struct {
	dataFlags
	Name string `arg:"" help:"Account address or domain."`
}

// Run shows the limits, and an account's usage and hold.
func (c *sendingShowCmd) Run(ctx context.Context, io stdio) error {
	s, err := call(ctx, c.dataFlags, ops.SendingShow, admin.Name{Name: c.Name})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(s)
	}
	if s.Hold != nil && s.Hold.FormerID != 0 {
		fmt.Fprintln(io.out, s.Hold.Name())
	} else if err := printSendLimits(io, []admin.SendLimitOverride{{Name: s.Address, SendLimits: s.Limits}}); err != nil {
		return err
	}
	if u := s.Used; u != nil {
		fmt.Fprintf(io.out, "used: %s in the last hour, %d in the last day; %d of %d bounced\n", plural(u.Hourly, "recipient"), u.Daily, u.Bounced, u.Bounced+u.Delivered)
	}
	if s.Hold == nil {
		return nil
	}
	fmt.Fprintf(io.out, "on hold since %s: %s\nheld: %s\n", s.Hold.Since.Local().Format(time.DateTime), holdReason(*s.Hold), tallyText(control.Tally(s.HeldMail)))
	return nil
}

type sendingHoldCmd struct {
	sendingAccount
	Reason string `help:"The reason, which the user also sees." placeholder:"TEXT"`
}

// Run puts an account on hold.
func (c *sendingHoldCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.SendingHold, admin.HoldAccountRequest{Address: c.Address, Reason: c.Reason})
	return done(io, c.dataFlags, err, "the outbound mail of "+c.Address+" is on hold")
}

type sendingReleaseCmd struct{ sendingAccount }

// Run ends a hold and sends the mail.
func (c *sendingReleaseCmd) Run(ctx context.Context, io stdio) error {
	if err := c.endHold(ctx, io, ops.SendingRelease, "released"); err != nil {
		return err
	}
	hold, _ := c.outboundHold(ctx) // the release has succeeded
	if hold != nil {
		io.warn("nothing is sent yet: %s", c.advice(hold.Advice()))
	}
	return nil
}

type sendingRemoveCmd struct {
	sendingAccount
	Yes bool `help:"Do not ask for confirmation."`
}

// Run deletes the held mail and ends the hold.
func (c *sendingRemoveCmd) Run(ctx context.Context, io stdio) error {
	if !c.Yes {
		s, err := call(ctx, c.dataFlags, ops.SendingShow, admin.Name{Name: c.Address})
		if err == nil && s.Hold != nil {
			effect := ", and " + s.Address + " can send again."
			if s.Hold.FormerID != 0 {
				effect = " from " + s.Hold.Name() + "."
			}
			err = io.confirm(ctx, "This will remove "+tallyText(control.Tally(s.HeldMail))+effect)
		}
		if err != nil {
			return err
		}
	}
	return c.endHold(ctx, io, ops.SendingRemove, "removed")
}

func (c *sendingAccount) endHold(ctx context.Context, io stdio, op ops.Op[admin.Name, admin.HeldMail], verb string) error {
	res, err := call(ctx, c.dataFlags, op, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(res)
	}
	fmt.Fprintf(io.out, "%s %s; %s is no longer on hold\n", verb, tallyText(control.Tally(res)), c.Address)
	if op == ops.SendingRemove && res.Messages > 0 {
		fmt.Fprintln(io.out, "if the account was forwarding other people's mail, that mail is in its mailbox")
	}
	return nil
}

type sendingLimitsCmd struct{ dataFlags }

// Run lists the overrides.
func (c *sendingLimitsCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.SendingLimits, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	return printSendLimits(io, list)
}

func printSendLimits(io stdio, list []admin.SendLimitOverride) error {
	var rows [][]string
	for _, o := range list {
		rows = append(rows, []string{o.Name, settings.FormatLimit(o.Hourly), settings.FormatLimit(o.Daily), settings.FormatLimit(o.Bounces)})
	}
	return io.table("name hourly daily bounce_percent", rows)
}

// A limitArg is a flag value that is a number, none or default.
type limitArg int

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *limitArg) UnmarshalText(b []byte) error {
	n, err := settings.ParseLimit(string(b))
	*l = limitArg(n)
	return err
}

type sendingSetLimitsCmd struct {
	dataFlags
	Name    string    `arg:"" help:"Account address or domain."`
	Hourly  *limitArg `help:"External recipients per hour: a number, none or default." placeholder:"N"`
	Daily   *limitArg `help:"External recipients per day: a number, none or default." placeholder:"N"`
	Bounces *limitArg `help:"Percentage of recipients that may bounce: a number, none or default." placeholder:"N"`
}

// Run changes the limits.
func (c *sendingSetLimitsCmd) Run(ctx context.Context, io stdio) error {
	if c.Hourly == nil && c.Daily == nil && c.Bounces == nil {
		return usageError("specify --hourly, --daily or --bounces")
	}
	_, err := call(ctx, c.dataFlags, ops.SendingSetLimits, admin.SendLimitsRequest{Name: c.Name, Hourly: (*int)(c.Hourly), Daily: (*int)(c.Daily), Bounces: (*int)(c.Bounces)})
	if err := done(io, c.dataFlags, err, "changed the sending limits of "+c.Name); err != nil || c.JSON {
		return err
	}
	if err := (&sendingShowCmd{c.dataFlags, c.Name}).Run(ctx, io); err != nil {
		io.warn("cannot show the limits in effect: %v", err)
	}
	return nil
}
