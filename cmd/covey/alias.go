package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type aliasCmd struct {
	Add     aliasAddCmd     `cmd:"" help:"Create an alias. Use @DOMAIN for a catch-all."`
	Set     aliasSetCmd     `cmd:"" help:"Replace an alias's targets, or change its options."`
	List    aliasListCmd    `cmd:"" help:"List aliases."`
	Show    aliasShowCmd    `cmd:"" help:"Show how many members an alias has, who can post to it, and any warnings."`
	Remove  aliasRemoveCmd  `cmd:"" help:"Remove an alias."`
	Import  aliasImportCmd  `cmd:"" help:"Import /etc/aliases, a sendmail virtusertable, a Postfix virtual table or the console's CSV file."`
	Members aliasMembersCmd `cmd:"" help:"Add, remove or list the targets of an alias."`
	Senders aliasSendersCmd `cmd:"" help:"Limit posting to an alias to named accounts."`
}

type aliasAddCmd struct {
	aliasArgs
	aliasOptions
}

func (c *aliasAddCmd) Run(ctx context.Context, io stdio) error {
	return done(io, c.dataFlags, c.send(ctx, io, ops.AliasAdd, c.aliasOptions), "alias "+c.Address+" added")
}

type aliasSetCmd struct {
	aliasArgs
	aliasOptions
}

// Run replaces the alias's targets, changes its options, or both.
func (c *aliasSetCmd) Run(ctx context.Context, io stdio) error {
	return done(io, c.dataFlags, c.send(ctx, io, ops.AliasSet, c.aliasOptions), "alias "+c.Address+" set")
}

// splitTargets splits comma-separated addresses, as written in an aliases file. An argument that
// contains a quote is left whole, because a quoted local part may contain a comma.
func splitTargets(targets []string) (list []string) {
	for _, t := range targets {
		if strings.Contains(t, `"`) {
			list = append(list, t)
			continue
		}
		for target := range strings.SplitSeq(t, ",") {
			if target = strings.TrimSpace(target); target != "" {
				list = append(list, target)
			}
		}
	}
	return list
}

type aliasRemoveCmd struct {
	dataFlags
	Address string `arg:"" help:"Alias address, or @DOMAIN for a catch-all."`
}

func (c *aliasRemoveCmd) Run(ctx context.Context, io stdio) error {
	removed, err := call(ctx, c.dataFlags, ops.AliasRemove, admin.Name{Name: c.Address})
	warnRemoved(io, removed, c.Address)
	return done(io, c.dataFlags, err, "alias "+c.Address+" removed")
}

type aliasListCmd struct {
	dataFlags
	Prefix string `arg:"" optional:"" help:"Show only addresses that start with this text. If it is one of your domains, show the addresses in that domain."`
}

const aliasColumns = "alias targets"

func (c *aliasListCmd) Run(ctx context.Context, io stdio) error {
	return listing[admin.Alias]{
		op: ops.AliasList, name: func(a admin.Alias) string { return a.Address }, heading: aliasColumns, rows: aliasRows,
	}.print(ctx, io, c.dataFlags, c.Prefix)
}

// aliasRows formats aliases as table rows and marks targets that no longer exist.
func aliasRows(list []admin.Alias) [][]string {
	rows := make([][]string, len(list))
	for i, a := range list {
		const maxShown = 100
		names := slices.Clone(a.Targets[:min(len(a.Targets), maxShown)])
		for k, t := range names {
			if slices.Contains(a.Missing, t) {
				names[k] = t + " (missing)"
			}
		}
		for _, t := range a.Missing {
			if len(names) < maxShown && !slices.Contains(a.Targets, t) {
				names = append(names, t+" (missing)")
			}
		}
		targets := strings.Join(names, " ")
		if more := len(a.Targets) - len(names); more > 0 {
			targets += fmt.Sprintf(" (%d more: see `covey alias members list`)", more)
		}
		if len(a.Except) > 0 {
			targets += " (everyone in the domain, with " + plural(len(a.Except), "exception") + ")"
		} else if a.Everyone != nil {
			targets += " (everyone in the domain)"
		}
		if a.NamedSenders != nil {
			targets += " (named senders only)"
		} else if a.MembersOnly != nil {
			targets += " (members only)"
		} else if a.List != nil {
			targets += " (list)"
		}
		if a.Problem != "" {
			targets += " (some targets do not receive its mail: " + a.Problem + ")"
		}
		rows[i] = []string{a.Address, targets}
	}
	return rows
}
