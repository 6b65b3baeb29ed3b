package main

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// optionFlags returns a pointer to a struct that has a flag for each option in a table.
func optionFlags(table settings.Table) kong.Plugins {
	var fields []reflect.StructField
	for _, o := range table.Rows {
		help := o.Help
		kind := reflect.TypeFor[*string]()
		if o.Type.JSON == "boolean" {
			help += " The flag alone means on."
			kind = reflect.TypeFor[colleaguesArg]()
		} else if o.Type.IsList {
			kind = reflect.TypeFor[[]string]()
		}
		tag := fmt.Sprintf(`name:%q help:%q placeholder:%q sep:"none"`, o.Flag(), help, o.Type.Placeholder)
		fields = append(fields, reflect.StructField{Name: strings.ToUpper(o.Name), Type: kind, Tag: reflect.StructTag(tag)})
	}
	return kong.Plugins{reflect.New(reflect.StructOf(fields)).Interface()}
}

// givenOptions validates the flags from optionFlags, and returns those that were given.
func givenOptions(table settings.Table, flags kong.Plugins) (map[string]string, error) {
	texts := make(map[string]string)
	for i, o := range table.Rows {
		switch flag := reflect.ValueOf(flags[0]).Elem().Field(i).Interface().(type) {
		case colleaguesArg:
			if flag.given {
				texts[o.Name] = switchText(flag.on)
			}
		case []string:
			if flag != nil {
				texts[o.Name] = strings.Join(flag, ",")
			}
		case *string:
			if flag != nil {
				texts[o.Name] = *flag
			}
		}
		if text, given := texts[o.Name]; given {
			if _, err := o.Type.Parse(text); err != nil {
				return nil, usageError(fmt.Sprintf("--%s: %v", o.Flag(), err))
			}
		}
	}
	return texts, nil
}

// optionFlagNames lists the flags of a table, for a usage error.
func optionFlagNames(table settings.Table) string {
	var names []string
	for _, o := range table.Rows {
		names = append(names, "--"+o.Flag())
	}
	return strings.Join(names, ", ")
}

// printAccountOptions prints the options that an account has or inherits.
func printAccountOptions(io stdio, options admin.Options) {
	table := settings.AccountOptions()
	for _, o := range table.Rows {
		if _, ok := options[o.Name]; ok {
			fmt.Fprintf(io.out, "%s: %s\n", o.Flag(), table.Effective(o, options))
		}
	}
}

type domainShowCmd struct {
	dataFlags
	Name  domainName `arg:"" help:"Domain name."`
	Usage bool       `help:"Show the storage and the plan even if the domain has no plan, and exit with status 1 if the usage is incomplete."`
}

func (c *domainShowCmd) Run(ctx context.Context, io stdio) error {
	q := ops.DomainQuery{Only: []string{string(c.Name)}, Limit: 1, Usage: c.Usage}
	d, err := c.find(ctx, q)
	if err == nil && d.Hosted() && !q.Usage {
		q.Usage = true
		d, err = c.find(ctx, q)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(d.Domain)
	} else {
		printDomain(io, d)
	}
	if err != nil || !c.Usage {
		return err
	}
	return checkComplete([]admin.Domain{d.Domain})
}

func (c *domainShowCmd) find(ctx context.Context, q ops.DomainQuery) (settings.DomainSummary, error) {
	found, err := call(ctx, c.dataFlags, ops.DomainSearch, q)
	if err != nil {
		return settings.DomainSummary{}, err
	}
	if len(found.Domains) == 0 {
		return settings.DomainSummary{}, core.Errorf(core.NotFound, "unknown domain %s: see `covey domain list`", c.Name)
	}
	return settings.DomainSummary{Domain: found.Domains[0]}, nil
}

// printDomain leaves out the plan and the state unless the domain's usage was measured.
func printDomain(io stdio, d settings.DomainSummary) {
	fmt.Fprintf(io.out, "name: %s\naccounts: %d\naliases: %d\n", d.Name, d.Accounts, d.Aliases)
	if d.AliasOf != "" {
		fmt.Fprintln(io.out, "alias-of:", d.AliasOf)
	}
	fmt.Fprintln(io.out, "require-two-factor:", switchText(d.RequireTwoFactor))
	fmt.Fprintln(io.out, "language:", cmp.Or(d.Language, "en"))
	fmt.Fprintln(io.out, "colleagues:", switchText(d.Colleagues))
	table := settings.DomainOptions()
	for _, o := range table.Rows {
		if !o.OperatorOnly || d.Usage != nil {
			fmt.Fprintf(io.out, "%s: %s\n", o.Flag(), table.Effective(o, d.Options.All()))
		}
	}
	if d.Usage != nil {
		fmt.Fprintf(io.out, "usage: %s, %s\nstorage: %s, %s\n", d.AccountsText(), d.AliasesText(), d.UsedText(), d.AssignedText())
	}
}
