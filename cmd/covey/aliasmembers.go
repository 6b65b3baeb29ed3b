package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
)

type aliasMembersCmd struct {
	Add    aliasMembersAddCmd    `cmd:"" help:"Add targets to an alias."`
	Remove aliasMembersRemoveCmd `cmd:"" help:"Remove targets from an alias, or leave accounts out of a list of everyone."`
	List   aliasMembersListCmd   `cmd:"" help:"List the targets of an alias, one per line."`
}

// aliasArgs are the arguments of the commands that change an alias.
type aliasArgs struct {
	dataFlags
	Address string   `arg:"" help:"Alias address, or @DOMAIN for a catch-all."`
	Targets []string `arg:"" optional:"" help:"Target addresses, local or external."`
	File    string   `help:"Read more targets from this file, one per line; - for standard input." placeholder:"FILE"`
}

// aliasOptions are the flags that set the options of an alias.
type aliasOptions struct {
	MembersOnly   bool `help:"Accept mail only from members, verified by login or DMARC. Members cannot send as the alias." xor:"members"`
	NoMembersOnly bool `help:"Accept mail from anyone, unless the alias has named senders." xor:"members"`
	List          bool `help:"Do not let members send as the alias. This is automatic above 100 targets." xor:"list"`
	NoList        bool `help:"Let members send as the alias." xor:"list"`

	Everyone   bool   `help:"Include every account of the alias's domain that is not disabled, up to 10,000. This adds the target @DOMAIN, and implies --list and, by default, --members-only." xor:"everyone"`
	NoEveryone bool   `help:"Stop including every account of the domain." xor:"everyone"`
	Except     string `help:"Leave these accounts out of a list of everyone, separated by commas. They replace the current exceptions." placeholder:"ADDRESSES" xor:"except"`
	NoExcept   bool   `help:"Stop leaving accounts out of a list of everyone." xor:"except"`
	Senders    string `help:"Accept mail only from these accounts, separated by commas. They replace the current named senders." placeholder:"ADDRESSES" xor:"senders"`
	NoSenders  bool   `help:"Stop limiting the alias to named senders." xor:"senders"`
}

// exceptions returns the value for admin.Alias.Except.
func (o aliasOptions) exceptions() []string {
	if o.Except == "" && !o.NoExcept {
		return nil
	}
	return append([]string{}, splitTargets([]string{o.Except})...)
}

// flagPair returns the value of a flag and its negation, or nil if neither is given.
func flagPair(on, off bool) *bool {
	if !on && !off {
		return nil
	}
	return &on
}

// send calls an operation on the alias. It requires targets unless an option is given.
func (a *aliasArgs) send(ctx context.Context, io stdio, op ops.Op[admin.Alias, admin.Done], o aliasOptions) error {
	targets := splitTargets(a.Targets)
	if a.File != "" {
		more, err := a.readFile(io)
		if err != nil {
			return err
		}
		targets = append(targets, more...)
	} else if len(a.Targets) == 0 && !o.Everyone && (op != ops.AliasSet || o == aliasOptions{}) {
		return usageError(`expected "<targets> ..." or --file`)
	}
	_, err := call(ctx, a.dataFlags, op, admin.Alias{
		Address: a.Address, Targets: targets, MembersOnly: flagPair(o.MembersOnly, o.NoMembersOnly), List: flagPair(o.List, o.NoList),
		Everyone: flagPair(o.Everyone, o.NoEveryone), Senders: splitTargets([]string{o.Senders}), NamedSenders: flagPair(o.Senders != "", o.NoSenders),
		Except: o.exceptions(),
	})
	if err == nil {
		warnAfterChange(ctx, io, a.dataFlags, a.Address)
	}
	return err
}

// readFile reads the targets in the file given with --file.
func (a *aliasArgs) readFile(io stdio) (targets []string, err error) {
	const maxSize, limit = 64 << 20, directory.MaxMembers + directory.MaxExternal
	name := inputName(a.File)
	list, err := io.readList(a.File, maxSize)
	if err != nil {
		return nil, err
	}
	column, err := targetColumn(list)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if column >= 0 {
		warnIgnored(io, name, list.OtherColumns(column))
	}
	for _, row := range list.Rows {
		more, err := rowTargets(row, column)
		if err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", name, row.Line, err)
		}
		if targets = append(targets, more...); len(targets) > limit {
			return nil, fmt.Errorf("%s has too many addresses: an alias can have %d accounts and %d external addresses", name, directory.MaxMembers, directory.MaxExternal)
		}
	}
	if len(targets) == 0 {
		return nil, fmt.Errorf("%s has no addresses", name)
	}
	return targets, nil
}

// targetColumn returns the column that the header row names as the address, or -1 if every cell is
// a target.
func targetColumn(list listfile.List) (int, error) {
	if len(list.Header) < 2 || len(list.Rows) == 0 {
		return -1, nil
	}
	for _, names := range []string{"member email", "primary smtp address", listfile.AddressNames, listfile.PrincipalNames} {
		var found []int
		for i, name := range list.Header {
			if listfile.Named(name, names) && slices.ContainsFunc(list.Rows, func(r listfile.Row) bool { return strings.Contains(r.Cell(i), "@") }) {
				found = append(found, i)
			}
		}
		if len(found) > 1 {
			return 0, fmt.Errorf("columns %d and %d both contain addresses: remove one of them", found[0]+1, found[1]+1)
		} else if len(found) == 1 {
			return found[0], nil
		}
	}
	return -1, nil
}

// rowTargets returns the addresses in a column of a row, or in all its cells if column is negative.
func rowTargets(row listfile.Row, column int) (targets []string, err error) {
	cells := row.Cells
	if whole := listfile.Address(row.Text); column < 0 && listfile.IsAddress(whole) {
		return []string{whole}, nil // its name or quoted local part may contain a separator
	} else if row.Err != nil {
		return nil, row.Err
	} else if column >= 0 {
		cells = []string{row.Cell(column)}
	}
	for _, cell := range cells {
		for _, t := range splitTargets([]string{listfile.Address(cell)}) {
			if domain, whole := strings.CutPrefix(t, "@"); whole && !strings.Contains(domain, "@") {
				targets = append(targets, t) // the node accepts only the alias's own domain
				continue
			}
			if _, err := core.ParseAddress(t); err != nil && column < 0 && len(cells) > 1 {
				return nil, fmt.Errorf("%w; if the file has other columns, add a header row that names the one with the address", err)
			} else if err != nil {
				return nil, err
			}
			targets = append(targets, t)
		}
	}
	if len(targets) == 0 && column >= 0 {
		return nil, fmt.Errorf("column %d has no address", column+1)
	}
	return targets, nil
}

type aliasMembersAddCmd struct{ aliasArgs }

func (c *aliasMembersAddCmd) Run(ctx context.Context, io stdio) error {
	return done(io, c.dataFlags, c.send(ctx, io, ops.AliasMembersAdd, aliasOptions{}), "members added to alias "+c.Address)
}

type aliasMembersRemoveCmd struct{ aliasArgs }

func (c *aliasMembersRemoveCmd) Run(ctx context.Context, io stdio) error {
	return done(io, c.dataFlags, c.send(ctx, io, ops.AliasMembersRemove, aliasOptions{}), "members removed from alias "+c.Address)
}

type aliasMembersListCmd struct {
	dataFlags
	Address string `arg:"" help:"Alias address, or @DOMAIN for a catch-all."`
	Expand  bool   `help:"Show names too, and each account instead of the target @DOMAIN."`
	Search  string `help:"Show only members whose name or address has these words. Implies --expand." placeholder:"TEXT"`
}

func (c *aliasMembersListCmd) Run(ctx context.Context, io stdio) error {
	if c.Expand || c.Search != "" {
		return c.listMembers(ctx, io)
	}
	a, err := call(ctx, c.dataFlags, ops.AliasShow, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	if len(a.Missing) > 0 {
		io.warn("these targets receive no mail, because their account or alias is gone: %s", strings.Join(a.Missing, ", "))
	}
	if c.JSON {
		return io.json(a.Targets)
	}
	rows := make([][]string, len(a.Targets))
	for i, t := range a.Targets {
		rows[i] = []string{t}
	}
	return (&columns{out: io.out}).print(rows)
}
