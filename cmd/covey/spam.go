package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type spamCmd struct {
	Status spamStatusCmd `cmd:"" help:"Show what the built-in filter has learned, and from which accounts."`
	Train  spamTrainCmd  `cmd:"" help:"Teach the built-in filter the mail that one account, or every account, already has."`
	Reset  spamResetCmd  `cmd:"" help:"Make the built-in filter forget what it learned from one account, or from all."`
}

type spamStatusCmd struct{ dataFlags }

func (c *spamStatusCmd) Run(ctx context.Context, io stdio) error {
	f, err := call(ctx, c.dataFlags, ops.SpamStatus, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(f)
	}
	c.printFilterState(io, f)
	var rows [][]string
	for _, a := range f.Accounts {
		rows = append(rows, []string{
			a.Address, strconv.Itoa(a.Stored.Good), strconv.Itoa(a.Stored.Spam), strconv.Itoa(a.Used.Good + a.Used.Spam), strconv.Itoa(a.Disputed),
		})
	}
	if len(rows) == 0 {
		return nil
	}
	return io.table("account good spam used disputed", rows)
}

func (f dataFlags) printFilterState(io stdio, filter admin.SpamFilter) {
	if filter.Error != "" {
		io.warn("the filter may be out of date: %s", filter.Error)
	}
	if filter.Active {
		fmt.Fprintf(io.out, "the filter is active, with %s\n", lessonsText(filter.Lessons))
		return
	}
	fmt.Fprintf(io.out, "the filter is still learning: it has %s, and needs %d of each\n", lessonsText(filter.Lessons), filter.Required)
	text := "it is off until then"
	if filter.Advice != "" {
		text += "; " + filter.Advice
	}
	fmt.Fprintln(io.out, f.advice(text))
}

type spamTrainCmd struct {
	dataFlags
	Address string `arg:"" optional:"" help:"Address of an account whose mail is well sorted."`
	All     bool   `help:"Learn from all accounts as an import does, and take correspondents from their Sent folders."`
}

func (c *spamTrainCmd) Run(ctx context.Context, io stdio) (err error) {
	var n admin.Lessons
	switch {
	case c.All == (c.Address != ""):
		return usageError("specify either an address or --all")
	case c.All:
		n, err = call(ctx, c.dataFlags, ops.SpamLearn, admin.SpamLearnRequest{All: true})
	default:
		n, err = call(ctx, c.dataFlags, ops.SpamTrain, admin.Name{Name: c.Address})
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(n)
	}
	fmt.Fprintln(io.out, "learned "+lessonsText(n)+" from "+cmp.Or(c.Address, "all accounts"))
	if n == (admin.Lessons{}) {
		fmt.Fprintln(io.out, "found nothing new: the filter learns each message once, and skips unread mail in the Inbox, mail that Covey itself filed in Junk, and kinds of mail that it has enough of")
	}
	filter, err := call(ctx, c.dataFlags, ops.SpamStatus, admin.Empty{})
	if err != nil {
		io.warn("cannot show the state of the filter: %v", err)
		return nil
	}
	filter.Advice = "" // it would be to run this command
	c.printFilterState(io, filter)
	return nil
}

type spamResetCmd struct {
	dataFlags
	Address string `arg:"" optional:"" help:"Account address."`
	All     bool   `help:"Forget the lessons of all accounts."`
}

func (c *spamResetCmd) Run(ctx context.Context, io stdio) error {
	if c.All == (c.Address != "") {
		return usageError("specify either an address or --all")
	}
	n, err := call(ctx, c.dataFlags, ops.SpamReset, admin.SpamResetRequest{Name: c.Address, All: c.All})
	if err == nil && c.JSON {
		return io.json(n)
	}
	return done(io, c.dataFlags, err, "forgot "+lessonsText(n))
}

func lessonsText(n admin.Lessons) string {
	return fmt.Sprintf("%d good and %d spam messages", n.Good, n.Spam)
}
