package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

type userRemoveCmd struct {
	dataFlags
	Address     string `arg:"" help:"Account address, or id:N with an ID from covey user list --removed."`
	Purge       bool   `help:"Delete the mail now, so that it cannot be recovered with covey undelete. Also works for an account that has already been removed. To remove the bytes from the disks too, run covey compact --erase afterwards."`
	WithAliases bool   `help:"Also remove the account from the targets of all aliases, and delete any alias that is left without a target."`
	Yes         bool   `help:"Do not ask for confirmation. Implied if standard input is not a terminal."`
}

func (c *userRemoveCmd) Run(ctx context.Context, io stdio) error {
	name, op := c.Address, ops.UserRemove
	if c.Purge {
		op = ops.UserPurge
	}
	var found admin.Found
	if c.Purge || strings.HasPrefix(name, "id:") {
		var err error
		if found, err = call(ctx, c.dataFlags, ops.FindAccount, admin.Name{Name: name}); err != nil {
			return err
		}
		if found.Current == nil {
			return c.removeAgain(ctx, io, op, found.Removed)
		}
		c.Address = found.Current.Address
	}
	aliases, err := call(ctx, c.dataFlags, ops.AliasesTo, admin.Name{Name: c.Address})
	if err != nil && c.WithAliases {
		return err
	}
	if !c.Yes && io.interactive() {
		if err := c.confirm(ctx, io, aliases); err != nil {
			return err
		}
	}
	if c.WithAliases {
		aliases, err = call(ctx, c.dataFlags, ops.AliasesTo, admin.Name{Name: c.Address}) // they may have changed during the prompt
		if err != nil {
			return err
		}
		// The aliases come first. Once the account is removed, its address no longer tells it from a
		// previous owner who is in the same alias.
		for _, a := range aliases {
			if err := c.removeFromAlias(ctx, io, a); err != nil {
				return fmt.Errorf("the account was not removed, because alias %s could not be updated: %w", a.Address, err)
			}
		}
		aliases = nil
	}
	removed, err := call(ctx, c.dataFlags, op, admin.Name{Name: name})
	if err != nil {
		return err
	}
	warnRemoved(io, removed, c.Address)
	if removed.HeldMessages > 0 {
		io.warn("%s was on hold, and its outbound mail stays held (%s): check it with `covey queue list --account id:%d`, then run `covey sending release id:%[3]d` or `covey sending remove id:%[3]d`",
			c.Address, plural(removed.HeldMessages, "message"), removed.ID)
	}
	for _, previous := range found.Removed {
		io.warn("the mail of a previous owner of %s is still kept: delete it with `covey user remove --purge id:%d`", c.Address, previous.ID)
	}
	for _, a := range aliases {
		io.warn("alias %s still points to the removed account %s, and skips it unless it is recovered; a new account with that address does not get its mail", a.Address, c.Address)
	}
	return c.report(io, removed)
}

// removeAgain handles an address or ID that refers only to removed accounts.
func (c *userRemoveCmd) removeAgain(ctx context.Context, io stdio, op ops.Op[admin.Name, admin.Removed], list []admin.Account) error {
	name := c.Address
	if c.Purge && len(list) == 1 { // otherwise the node explains what to do
		name = fmt.Sprintf("id:%d", list[0].ID) // the address may get a new owner while the prompt waits
		if !c.Yes && io.interactive() {
			if err := io.confirm(ctx, fmt.Sprintf("This will permanently delete the mail of %s, which was removed on %s.", list[0].Address, localTime(list[0].Removed))); err != nil {
				return err
			}
		}
	}
	if _, err := call(ctx, c.dataFlags, op, admin.Name{Name: name}); err != nil {
		return err
	}
	return done(io, c.dataFlags, nil, fmt.Sprintf("removed account %s (id:%d) purged", list[0].Address, list[0].ID))
}

func (c *userRemoveCmd) report(io stdio, removed admin.Removed) error {
	text := "account " + c.Address + " removed"
	if removed.KeptUntil.IsZero() && !c.Purge {
		io.warn("the mail of %s is deleted permanently, because %s", c.Address, undeleteOff)
	}
	if c.JSON {
		result := map[string]string{"done": text}
		if !removed.KeptUntil.IsZero() {
			result["kept_until"] = removed.KeptUntil.Format(time.RFC3339)
		}
		return io.json(result)
	}
	if !removed.KeptUntil.IsZero() {
		text += fmt.Sprintf("\nits mail is kept until %s: recover the account with `covey undelete %s`, or delete the mail now with `covey user remove --purge id:%d`",
			localTime(removed.KeptUntil), c.Address, removed.ID)
	}
	return done(io, c.dataFlags, nil, text)
}

func localTime(t time.Time) string { return t.Local().Format(time.DateTime) }

// listRemoved prints the removed accounts that can still be recovered, page by page.
func (c *userListCmd) listRemoved(ctx context.Context, io stdio) error {
	if c.Sort != "address" {
		return usageError("--sort cannot be used with --removed: removed accounts are listed in the order of their removal")
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	list, table := jsonList{out: io.out}, columns{out: io.out}
	rows := [][]string{{"ADDRESS", "ID", "SHARD", "CREATED", "REMOVED", "KEPT_UNTIL"}}
	for req := (admin.RemovedPage{Prefix: c.Prefix}); ; rows = nil {
		page, err := ops.UserRemoved.Call(ctx, client, req)
		if err != nil {
			return err
		}
		for _, a := range page {
			req.After = a
			rows = append(rows, []string{a.Address, fmt.Sprintf("id:%d", a.ID), fmt.Sprint(uint32(a.Shard)), localTime(a.Created), localTime(a.Removed), localTime(a.KeptUntil)})
		}
		switch {
		case c.JSON && len(page) == 0:
			return list.end()
		case c.JSON:
			err = addAll(&list, page)
		default:
			err = table.print(rows)
		}
		if err != nil || len(page) == 0 {
			return err
		}
	}
}

// warnRemoved warns if the removed address is still in the account database and will reappear.
func warnRemoved(io stdio, removed admin.Removed, addr string) {
	if removed.Outside {
		io.warn("%s is still in the account database: remove it there too, or it will reappear when it is next used", addr)
	}
}

// confirm asks for confirmation, and whether to remove the account from its aliases too.
func (c *userRemoveCmd) confirm(ctx context.Context, io stdio, aliases []admin.Alias) error {
	u, err := call(ctx, c.dataFlags, ops.UserShow, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	mail := ""
	if u.Messages >= 0 {
		mail = fmt.Sprintf(" (%s, %s)", plural(u.Messages, "message"), formatSize(u.Bytes))
	}
	text := fmt.Sprintf("This will permanently delete %s and its mail%s.", u.Address, mail)
	current, err := call(ctx, c.dataFlags, ops.ClusterSet, admin.Settings{})
	if err != nil {
		return err
	}
	if keep := current.KeepDeleted; !c.Purge && keep != nil && *keep > 0 {
		text = fmt.Sprintf("This will remove the account now. Unless you recover it within %s, Covey will then permanently delete %s and its mail%s.", settings.FormatRetention(*keep), u.Address, mail)
	}
	text = "Calendars and contacts are deleted with the account. " + text
	for _, use := range u.Serves {
		text = "The account is " + use + ", which will stop working. " + text
	}
	if err := io.confirm(ctx, text); err != nil || c.WithAliases || len(aliases) == 0 {
		return err
	}
	var names []string
	for _, a := range aliases {
		names = append(names, a.Address)
	}
	answer, err := io.ask(ctx, fmt.Sprintf("These aliases point to the account: %s. Type yes to remove it from them too: ", strings.Join(names, ", ")))
	c.WithAliases = answer == "yes"
	return err
}

// removeFromAlias removes the account from an alias. It deletes the alias if no target remains that
// exists or can be recovered.
func (c *userRemoveCmd) removeFromAlias(ctx context.Context, io stdio, a admin.Alias) error {
	own := a.Matching
	if own == nil { // an older node
		own = []string{c.Address}
	}
	isOwn := func(t string) bool {
		return slices.ContainsFunc(own, func(o string) bool { return strings.EqualFold(t, o) })
	}
	others := slices.DeleteFunc(a.Targets, func(t string) bool { return isOwn(t) || slices.Contains(a.Missing, t) })
	canRemoveMembers := a.Matching != nil || len(a.Missing)+len(a.Removed) > 0
	op, req := ops.AliasSet, admin.Alias{Address: a.Address, Targets: others}
	switch {
	case len(others) == 0 && len(a.Removed) == 0:
		removed, err := call(ctx, c.dataFlags, ops.AliasRemove, admin.Name{Name: a.Address})
		warnRemoved(io, removed, a.Address)
		return err
	case canRemoveMembers && a.Origin == "": // replacing the targets would drop the missing ones, and undo concurrent changes
		op, req.Targets = ops.AliasMembersRemove, own
	}
	_, err := call(ctx, c.dataFlags, op, req)
	return err
}
