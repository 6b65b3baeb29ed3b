package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type junkException struct {
	dataFlags
	Domain string `arg:"" help:"The domain for which the forwarder passes SPF or DKIM, or with which the mailing list signs its List-Id header (DKIM). Subdomains are not included."`
	User   string `help:"Apply only to this account and to the list given by --list-id." placeholder:"ADDRESS"`
	ListID string `name:"list-id" help:"The mailing list's ID, from its List-Id header, such as dev.lists.example.org. Needs --user." placeholder:"ID"`
}

func (c *junkException) request() admin.JunkException {
	return admin.JunkException{Name: c.User, Domain: c.Domain, ListID: c.ListID}
}

func (c *junkException) describe() string {
	return "mail through " + cmp.Or(c.ListID, c.Domain) + " to " + cmp.Or(c.User, "all accounts")
}

type junkExemptCmd struct{ junkException }

func (c *junkExemptCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.JunkExempt, c.request())
	condition := "it passes SPF or DKIM for " + c.Domain
	if c.ListID != "" {
		condition = "it has a valid DKIM signature by " + c.Domain + " that covers its List-Id field"
	}
	return done(io, c.dataFlags, err, c.describe()+" is exempt from DMARC if "+condition)
}

type junkUnexemptCmd struct{ junkException }

func (c *junkUnexemptCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.JunkUnexempt, c.request())
	if c.User == "" && errors.Is(err, core.NotFound) {
		return fmt.Errorf("%w for all accounts; to remove an account's mailing list, add --user and --list-id", err)
	}
	return done(io, c.dataFlags, err, "removed the exception for "+c.describe())
}

type junkExceptionsCmd struct {
	dataFlags
	User string `help:"Show this account's mailing lists instead of the forwarders for all accounts." placeholder:"ADDRESS"`
}

func (c *junkExceptionsCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.JunkExceptions, admin.Name{Name: c.User})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	if c.User == "" {
		defer fmt.Fprintln(io.err, "accounts can also have exceptions for mailing lists: add --user ADDRESS to see them")
	} else {
		defer fmt.Fprintln(io.err, "the exceptions for all accounts also apply: omit --user to see them")
	}
	var rows [][]string
	for _, e := range list {
		rows = append(rows, []string{e.Domain, cmp.Or(e.ListID, "(all mail)")})
	}
	return io.table("domain list", rows)
}
