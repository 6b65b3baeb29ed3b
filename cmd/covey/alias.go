package main

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

type aliasCmd struct {
	Add    aliasAddCmd    `cmd:"" help:"Create an alias. Use @DOMAIN for a catch-all."`
	Set    aliasSetCmd    `cmd:"" help:"Replace an alias's targets."`
	List   aliasListCmd   `cmd:"" help:"List aliases."`
	Remove aliasRemoveCmd `cmd:"" help:"Remove an alias."`
}

type aliasAddCmd struct {
	dataFlags
	Address string   `arg:"" help:"Alias address, or @DOMAIN for a catch-all."`
	Targets []string `arg:"" help:"Target addresses."`
}

func (c *aliasAddCmd) Run(ctx context.Context, io stdio) error {
	_, err := call[admin.Done](ctx, c.dataFlags, admin.AliasAdd, admin.Alias{Address: c.Address, Targets: splitTargets(c.Targets)})
	return done(io, c.dataFlags, err, "alias "+c.Address+" added")
}

type aliasSetCmd struct {
	dataFlags
	Address string   `arg:"" help:"Alias address, or @DOMAIN for a catch-all."`
	Targets []string `arg:"" help:"New target addresses."`
}

// Run replaces the alias's targets.
func (c *aliasSetCmd) Run(ctx context.Context, io stdio) error {
	_, err := call[admin.Done](ctx, c.dataFlags, admin.AliasSet, admin.Alias{Address: c.Address, Targets: splitTargets(c.Targets)})
	return done(io, c.dataFlags, err, "alias "+c.Address+" set")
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
	removed, err := call[admin.Removed](ctx, c.dataFlags, admin.AliasRemove, admin.Name{Name: c.Address})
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
		op: admin.AliasList, name: func(a admin.Alias) string { return a.Address }, heading: aliasColumns, rows: aliasRows,
	}.print(ctx, io, c.dataFlags, c.Prefix)
}

// aliasRows formats aliases as table rows and marks targets that no longer exist.
func aliasRows(list []admin.Alias) [][]string {
	rows := make([][]string, len(list))
	for i, a := range list {
		names := slices.Clone(a.Targets)
		for k, t := range names {
			if slices.Contains(a.Missing, t) {
				names[k] = t + " (missing)"
			}
		}
		targets := strings.Join(names, " ")
		if a.Problem != "" {
			targets += " (some targets do not receive its mail: " + a.Problem + ")"
		}
		rows[i] = []string{a.Address, targets}
	}
	return rows
}
