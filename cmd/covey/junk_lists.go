package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type junkCmd struct {
	Allow  junkAllowCmd  `cmd:"" help:"Keep mail from addresses or domains out of Junk, if it passes SPF or DKIM."`
	Block  junkBlockCmd  `cmd:"" help:"Treat mail from addresses or domains as spam. Mail from trusted networks (loopback by default), LMTP and logged-in users is not checked."`
	Remove junkRemoveCmd `cmd:"" help:"Remove addresses or domains from the allow and block lists."`
	List   junkListCmd   `cmd:"" help:"Show the allow and block lists."`
	Filing junkFilingCmd `cmd:"" help:"Show or set whether an account's spam is filed in Junk."`

	Exempt     junkExemptCmd     `cmd:"" help:"Exempt a forwarder's or mailing list's mail from DMARC. The other spam checks still apply."`
	Unexempt   junkUnexemptCmd   `cmd:"" help:"Remove an exception to DMARC."`
	Exceptions junkExceptionsCmd `cmd:"" help:"Show the exceptions to DMARC."`
}

type junkListFlags struct {
	dataFlags
	User string `help:"Use the lists for this account instead of the cluster-wide ones." placeholder:"ADDRESS"`
}

type junkSenders struct {
	junkListFlags
	Senders []string `arg:"" name:"sender" help:"An address, or a domain, which includes its subdomains."`
}

func (c *junkSenders) set(ctx context.Context, io stdio, list, verb string) error {
	_, err := call(ctx, c.dataFlags, ops.JunkSetList, admin.JunkListRequest{Name: c.User, List: list, Senders: c.Senders})
	scope := c.User
	scope = cmp.Or(scope, "all accounts")
	return done(io, c.dataFlags, err, fmt.Sprintf("%s %s for %s", verb, plural(len(c.Senders), "sender"), scope))
}

type junkAllowCmd struct{ junkSenders }

func (c *junkAllowCmd) Run(ctx context.Context, io stdio) error {
	return c.set(ctx, io, "allow", "allowed")
}

type junkBlockCmd struct{ junkSenders }

func (c *junkBlockCmd) Run(ctx context.Context, io stdio) error {
	return c.set(ctx, io, "block", "blocked")
}

type junkRemoveCmd struct{ junkSenders }

func (c *junkRemoveCmd) Run(ctx context.Context, io stdio) error {
	return c.set(ctx, io, "", "removed")
}

type junkListCmd struct{ junkListFlags }

func (c *junkListCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.JunkList, admin.Name{Name: c.User})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	var rows [][]string
	for _, e := range list {
		rows = append(rows, []string{e.Sender, e.List, e.Owner})
	}
	return io.table("sender list owner", rows)
}

type junkFilingCmd struct {
	dataFlags
	Address string `arg:"" help:"Account address."`
	Setting string `arg:"" optional:"" help:"on, off or default. The default is on, unless the account uses only POP3."`
}

func (c *junkFilingCmd) Run(ctx context.Context, io stdio) error {
	s, err := call(ctx, c.dataFlags, ops.JunkFiling, admin.JunkFilingRequest{Name: c.Address, Filing: c.Setting})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(s)
	}
	result := "is not filed in Junk"
	switch {
	case s.Filed:
		result = "is filed in Junk"
	case !s.Cluster:
		result += ", because filing is off for the cluster; see `covey cluster set --junk-filing`"
	case s.Filing == "default":
		result += ", because the account uses only POP3"
	}
	_, err = fmt.Fprintf(io.out, "%s: filing is set to %s; spam %s\n", c.Address, s.Filing, result)
	return err
}
