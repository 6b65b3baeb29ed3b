package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/node/admin"
)

type domainCmd struct {
	Add    domainAddCmd    `cmd:"" help:"Add a domain and accept mail for it."`
	List   domainListCmd   `cmd:"" help:"List domains."`
	Show   domainShowCmd   `cmd:"" help:"Show a domain's settings."`
	Set    domainSetCmd    `cmd:"" help:"Change a domain's settings."`
	Remove domainRemoveCmd `cmd:"" help:"Remove a domain. Without --with-accounts, it must have no accounts or aliases."`
	DNS    domainDNSCmd    `cmd:"" name:"dns" help:"Show or check the DNS records that a domain needs."`
	Key    domainKeyCmd    `cmd:"" help:"Manage DKIM signing keys."`
}

// A domainName is a domain on the command line. A trailing dot, as in zone files and the output of
// "domain dns", is removed.
type domainName string

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *domainName) UnmarshalText(b []byte) error {
	*n = domainName(strings.TrimSuffix(string(b), "."))
	return nil
}

type domainAddCmd struct {
	dataFlags
	Name    domainName `arg:"" help:"Domain name, such as example.org."`
	AliasOf domainName `help:"Make it an alias for this domain, so that every address in that domain also works in the new one." placeholder:"DOMAIN"`

	Colleagues colleaguesArg `help:"Let the domain's users see each other's addresses and busy times, and file each other's invitations at once (at first: off). The flag alone means on." placeholder:"on|off"`

	kong.Plugins // holds the result of optionFlags
}

func (c *domainAddCmd) Run(ctx context.Context, io stdio) error {
	options, err := givenOptions(settings.DomainOptions(), c.Plugins)
	if err != nil {
		return err
	}
	loginDomain := c.loginDomain(ctx)
	if len(options) > 0 {
		_, err = call(ctx, c.dataFlags, ops.DomainAddWithOptions, admin.DomainRequest{Domain: string(c.Name), Options: options})
	} else {
		_, err = call(ctx, c.dataFlags, ops.DomainAdd, admin.Name{Name: string(c.Name)})
	}
	if err == nil && c.AliasOf != "" {
		err = c.makeAlias(ctx)
	}
	if err == nil && c.Colleagues.on {
		if _, err := call(ctx, c.dataFlags, ops.DomainColleagues, admin.ColleaguesRequest{Domain: string(c.Name), Colleagues: true}); err != nil {
			return fmt.Errorf("domain %s was added, but without --colleagues: %w", c.Name, err)
		}
	}
	if err := done(io, c.dataFlags, err, "domain "+string(c.Name)+" added"); err != nil {
		return err
	}
	c.explainLogins(ctx, io, loginDomain)
	return nil
}

// makeAlias turns the domain that was just added into a domain alias, or removes it again.
func (c *domainAddCmd) makeAlias(ctx context.Context) error {
	_, err := call(ctx, c.dataFlags, ops.AliasAdd, admin.Alias{Address: "@" + string(c.Name), Targets: []string{"@" + string(c.AliasOf)}})
	if err == nil {
		return nil
	}
	_, undoErr := call(ctx, c.dataFlags, ops.DomainRemove, admin.Name{Name: string(c.Name)})
	return errors.Join(err, undoErr)
}

type domainSetCmd struct {
	dataFlags
	Name             domainName   `arg:"" help:"Domain name."`
	RequireTwoFactor *switchArg   `help:"Require two-factor authentication for the domain's accounts. Their mail clients then need app passwords." placeholder:"on|off"`
	Language         *languageArg `help:"Language of quota warnings, invitations and other notices to users who have not chosen one, such as de (at first: en)." placeholder:"TAG"`

	Colleagues colleaguesArg `help:"Let the domain's users see each other's addresses and busy times, and file each other's invitations at once (at first: off). The flag alone means on." placeholder:"on|off"`

	kong.Plugins // holds the result of optionFlags
}

// A languageArg is the tag of a language that Covey has a translation for.
type languageArg struct{ tag string }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *languageArg) UnmarshalText(b []byte) error {
	lang, err := i18n.Parse(string(b))
	a.tag = lang.Tag()
	return err
}

// Run changes nothing if a flag is invalid: all of them are parsed first, and the newest settings are
// sent first, because a cluster that accepts those during an upgrade also accepts the older ones.
func (c *domainSetCmd) Run(ctx context.Context, io stdio) error {
	table := settings.DomainOptions()
	options, err := givenOptions(table, c.Plugins)
	if err != nil {
		return err
	}
	if c.Language == nil && c.RequireTwoFactor == nil && !c.Colleagues.given && len(options) == 0 {
		return usageError("expected " + optionFlagNames(table) + ", --colleagues, --language or --require-two-factor")
	}
	name := string(c.Name)
	var changes []string
	if len(options) > 0 {
		if _, err := call(ctx, c.dataFlags, ops.DomainSet, admin.DomainRequest{Domain: name, Options: options}); err != nil {
			return err
		}
		changes = append(changes, "domain "+name+" changed")
	}
	if c.Colleagues.given {
		if _, err := call(ctx, c.dataFlags, ops.DomainColleagues, admin.ColleaguesRequest{Domain: name, Colleagues: c.Colleagues.on}); err != nil {
			return err
		}
		changes = append(changes, "the colleagues setting of "+name+" is now "+switchText(c.Colleagues.on))
	}
	if c.Language != nil {
		if _, err := call(ctx, c.dataFlags, ops.DomainLanguage, admin.LanguageRequest{Domain: name, Language: c.Language.tag}); err != nil {
			return err
		}
		changes = append(changes, "the default language of "+name+" is now "+c.Language.tag)
	}
	if c.RequireTwoFactor != nil {
		on := c.RequireTwoFactor.on
		if _, err := call(ctx, c.dataFlags, ops.DomainRequire, admin.RequireRequest{Domain: name, TwoFactor: on}); err != nil {
			return err
		}
		text := "two-factor authentication is now optional in " + name
		if on {
			text = "two-factor authentication is now required in " + name + "; mail clients need app passwords"
		}
		changes = append(changes, text)
	}
	return done(io, c.dataFlags, nil, strings.Join(changes, "\n"))
}

type domainListCmd struct {
	dataFlags
	Usage bool `help:"Show each domain's storage, accounts and aliases against its plan. If a shard is unreachable, the result is marked incomplete and the exit status is 1."`
}

func (c *domainListCmd) Run(ctx context.Context, io stdio) error {
	if c.Usage {
		return c.listUsage(ctx, io)
	}
	list, err := call(ctx, c.dataFlags, ops.DomainList, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, d := range list {
		rows[i] = []string{d.Name, strconv.Itoa(d.Accounts), strconv.Itoa(d.Aliases)}
	}
	header := "domain accounts aliases"
	if slices.ContainsFunc(list, func(d admin.Domain) bool { return d.AliasOf != "" }) {
		header += " alias_of"
		for i, d := range list {
			rows[i] = append(rows[i], cmp.Or(d.AliasOf, "-"))
		}
	}
	if slices.ContainsFunc(list, func(d admin.Domain) bool { return d.Language != "" }) {
		header += " language"
		for i, d := range list {
			rows[i] = append(rows[i], cmp.Or(d.Language, "en"))
		}
	}
	if slices.ContainsFunc(list, func(d admin.Domain) bool { return d.Colleagues }) {
		header += " colleagues"
		for i, d := range list {
			rows[i] = append(rows[i], switchText(d.Colleagues))
		}
	}
	header = addStates(list, header, rows)
	return io.table(header, rows)
}

// done returns err if it is not nil, and otherwise prints the confirmation text.
func done(io stdio, f dataFlags, err error, text string) error {
	if err != nil {
		return err
	}
	if f.JSON {
		return io.json(map[string]string{"done": text})
	}
	_, err = fmt.Fprintln(io.out, text)
	return err
}
