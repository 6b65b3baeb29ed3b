package main

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type aliasShowCmd struct {
	dataFlags
	Address string `arg:"" help:"Alias address, or @DOMAIN for a catch-all."`
}

func (c *aliasShowCmd) Run(ctx context.Context, io stdio) error {
	a, err := call(ctx, c.dataFlags, ops.AliasShow, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	members, err := call(ctx, c.dataFlags, ops.AliasMembers, admin.MembersRequest{Address: c.Address, Limit: 1})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(struct {
			admin.Alias
			Members int `json:"members"`
		}{a, members.Total})
	}
	warnAbout(io, a)
	count, posting := strconv.Itoa(members.Total), "anyone"
	if a.Everyone != nil {
		count += ", including everyone in " + a.Address[strings.LastIndexByte(a.Address, '@')+1:]
	}
	if len(a.Except) > 0 {
		count += " except " + strings.Join(a.Except, " ")
	}
	switch {
	case a.NamedSenders != nil:
		posting = "named senders: " + senderNames(a)
	case a.MembersOnly != nil:
		posting = "members"
	}
	return (&columns{out: io.out}).print([][]string{{"alias", a.Address}, {"members", count}, {"who can post", posting}})
}

// senderNames lists the named senders of an alias, and marks those that no longer exist.
func senderNames(a admin.Alias) string {
	names := slices.DeleteFunc(slices.Clone(a.Senders), func(s string) bool { return slices.Contains(a.MissingSenders, s) })
	for _, s := range a.MissingSenders {
		names = append(names, s+" (missing)")
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, " ")
}

func warnAbout(io stdio, a admin.Alias) {
	if a.Problem != "" {
		io.warn("alias %s cannot reach all its targets: %s", a.Address, a.Problem)
	}
	for _, text := range a.Warnings {
		io.warn("%s", text)
	}
}

// warnAfterChange prints the warnings about an alias that has just been changed.
func warnAfterChange(ctx context.Context, io stdio, flags dataFlags, address string) {
	if a, err := call(ctx, flags, ops.AliasShow, admin.Name{Name: address}); err == nil { // the change has succeeded in any case
		warnAbout(io, a)
	}
}

// listMembers prints the members that match the search, with their names.
func (c *aliasMembersListCmd) listMembers(ctx context.Context, io stdio) error {
	members := []admin.Member{}
	for req := (admin.MembersRequest{Address: c.Address, Search: c.Search}); ; {
		page, err := call(ctx, c.dataFlags, ops.AliasMembers, req)
		if err != nil {
			return err
		}
		if members, req.After = append(members, page.Members...), page.Next; page.Next == "" {
			break
		}
	}
	if c.JSON {
		return io.json(members)
	}
	rows := [][]string{{"ADDRESS", "KIND", "NAME"}}
	for _, m := range members {
		rows = append(rows, []string{m.Address, string(m.Kind), m.Name})
	}
	return (&columns{out: io.out}).print(rows)
}
