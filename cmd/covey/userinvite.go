package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

type userInviteCmd struct {
	dataFlags
	Address string    `arg:"" help:"Account address."`
	To      string    `help:"Mail the link to this outside address instead of printing it." placeholder:"ADDRESS"`
	Expires expiryArg `help:"When the link expires: a duration such as 2d, or a time such as 2027-01-31T15:04. The default is 7d, and the maximum is 30d." placeholder:"WHEN"`
	Name    string    `help:"User's full name, if the account is new." placeholder:"TEXT"`
	Quota   *quota    `help:"Storage quota, such as 2GiB or 500M, if the account is new; 0 for no limit." placeholder:"SIZE"`
	Cancel  bool      `help:"Cancel the account's link instead of creating one."`
}

// Help implements kong.HelpProvider.
func (userInviteCmd) Help() string {
	return `The link works once, and replaces the account's earlier link. If the account has a password, that keeps working until the link is used. Two-factor authentication stays on. Changing the password, renaming, disabling or removing the account, or giving it a role or access to a shared mailbox cancels the link.`
}

// Run prints only the link on standard output, so that a script can capture it.
func (c *userInviteCmd) Run(ctx context.Context, io stdio) error {
	req := admin.InviteRequest{Address: c.Address, To: c.To, Expires: c.Expires.Time, FullName: c.Name, Quota: (*int64)(c.Quota)}
	if c.Cancel {
		if req != (admin.InviteRequest{Address: c.Address}) {
			return usageError("--cancel cannot be used with --to, --expires, --name or --quota")
		}
		_, err := call(ctx, c.dataFlags, ops.UserUninvite, admin.Name{Name: c.Address})
		return done(io, c.dataFlags, err, "account "+c.Address+" now has no invitation")
	}
	warnQuota(io, c.Quota)
	i, err := call(ctx, c.dataFlags, ops.UserInvite, req)
	if err != nil {
		return err
	}
	if i.Warning != "" {
		io.warn("%s", i.Warning)
	}
	if !i.Created && (c.Name != "" || c.Quota != nil) {
		io.warn("%s", c.advice("the account exists, so its name and quota are unchanged: use `covey user set`"))
	}
	if c.JSON {
		return io.json(i)
	}
	if i.Created {
		fmt.Fprintf(io.err, "account %s added\n", i.Address)
	}
	if i.SentTo != "" {
		_, err = fmt.Fprintf(io.out, "link queued for delivery to %s; it works once, until %s\n", i.SentTo, localTime(i.Expires))
		return err
	}
	fmt.Fprintf(io.err, "give this link to the owner of %s; it works once, until %s, and is not shown again\n", i.Address, localTime(i.Expires))
	_, err = fmt.Fprintln(io.out, i.URL)
	return err
}

// A linkFile is the CSV file of covey user import --invite.
type linkFile struct {
	file    *os.File
	written bool
}

// createLinkFile is called before anything is imported. It never overwrites a file, whose links may be
// the only copy.
func createLinkFile(path string) (*linkFile, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("--invite: nothing was imported, because %s exists and may hold the only copy of earlier links: name another file, or omit --invite to keep the earlier links working", path)
	} else if err != nil {
		return nil, fmt.Errorf("--invite: nothing was imported: %w", err)
	}
	return &linkFile{file: f}, nil
}

// write invites the accounts of the list that have no password, and stores their links.
func (f *linkFile) write(ctx context.Context, std stdio, client *admin.Client, list *userfile.File) error {
	links, err := userfile.Invite(ctx, func(ctx context.Context, r admin.InviteAllRequest) ([]admin.Invitation, error) {
		return ops.UserInviteAll.Call(ctx, client, r)
	}, list.WithoutPassword())
	if err = cmp.Or(err, userfile.WriteInvitations(f.file, links), f.file.Close()); err != nil {
		return fmt.Errorf("the accounts were imported, but their links were not written; fix the cause and repeat the command: %w", err)
	}
	f.written = true
	if len(links) > 0 && links[0].Warning != "" {
		std.warn("%s", links[0].Warning)
	}
	fmt.Fprintf(std.err, "%s written to %s; delete the file after passing on the links\n", plural(len(links), "invitation link"), f.file.Name())
	if len(links) > 0 {
		fmt.Fprintln(std.err, "any earlier links for these accounts no longer work, even if you have already sent them")
	}
	return nil
}

// close removes the file unless it is complete, so that the same command can be repeated.
func (f *linkFile) close() {
	if !f.written {
		_ = f.file.Close() // the command has already failed
		_ = os.Remove(f.file.Name())
	}
}
