package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

type accountsCmd struct {
	Show   accountsShowCmd   `cmd:"" default:"withargs" help:"Show the account database settings and any connection problem."`
	Set    accountsSetCmd    `cmd:"" help:"Configure the account database."`
	Try    accountsTryCmd    `cmd:"" help:"Look up an address in the database without changing anything."`
	Remove accountsRemoveCmd `cmd:"" help:"Stop using the database. Existing accounts are kept."`
}

type accountsShowCmd struct{ dataFlags }

// Run prints the database settings in the format that "accounts set" reads.
func (c *accountsShowCmd) Run(ctx context.Context, io stdio) error {
	db, err := call(ctx, c.dataFlags, ops.AccountsShow, admin.Empty{})
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(db)
	case db.Setting == "":
		fmt.Fprintln(io.err, "no account database is configured: accounts are created with covey user add")
		return nil
	}
	fmt.Fprintln(io.out, strings.TrimRight(db.Setting, "\n"))
	if db.Problem != "" {
		io.warn("%s", db.Problem)
	}
	return nil
}

type accountsSetCmd struct {
	dataFlags
	File    string `arg:"" help:"Settings file (see docs/guides/accounts.md), or - for standard input."`
	Untried bool   `help:"Skip the connection check: save the settings even if this node cannot reach the database."`
}

// Run configures the database.
func (c *accountsSetCmd) Run(ctx context.Context, io stdio) error {
	text, err := io.readFile(c.File, directory.MaxText+1)
	if err != nil {
		return err
	}
	if strings.TrimSpace(string(text)) == "" {
		return errors.New("the settings are empty: to stop using a database, run covey cluster accounts remove")
	}
	db, err := call(ctx, c.dataFlags, ops.AccountsSet, admin.AccountsRequest{Setting: string(text), Untried: c.Untried})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(db)
	}
	fmt.Fprintln(io.out, "all nodes now look up accounts in the database")
	return nil
}

type accountsRemoveCmd struct{ dataFlags }

// Run removes the database settings.
func (c *accountsRemoveCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.AccountsSet, admin.AccountsRequest{})
	return done(io, c.dataFlags, err, "the database is no longer used; its accounts are kept")
}

type accountsTryCmd struct {
	dataFlags
	Address string `arg:"" help:"Address to look up, or @DOMAIN for a catch-all."`
	From    string `help:"Use the settings in this file instead of the saved ones." placeholder:"FILE"`
}

// Run looks the address up in the database and prints the result.
func (c *accountsTryCmd) Run(ctx context.Context, io stdio) error {
	req := admin.AccountsRequest{Address: c.Address}
	if c.From != "" {
		text, err := io.readFile(c.From, directory.MaxText+1)
		if err != nil {
			return err
		}
		req.Setting = string(text)
	}
	found, err := call(ctx, c.dataFlags, ops.AccountsTry, req)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(found)
	}
	fmt.Fprintln(io.out, foundText(found))
	for _, note := range found.Notes {
		io.warn("%s", note)
	}
	return nil
}

// foundText describes the result of a database lookup in one line.
func foundText(found admin.AccountsFound) string {
	switch found.Kind {
	case "alias":
		return found.Address + " is an alias for " + strings.Join(found.Targets, ", ")
	case "account":
	default:
		return "the database has no active entry for " + found.Address
	}
	text := found.Address + " is an account, quota " + settings.FormatQuota(found.Quota)
	if found.Quota < 0 {
		text = found.Address + " is an account with the default quota"
	}
	switch {
	case found.Disabled:
		text += ", login disabled"
	case !found.Password:
		text += ", no password (login is not possible)"
	}
	return text
}
