// Package domainexport writes a domain's accounts, aliases and mail to a directory, in the formats that
// Covey's import commands read:
//
//	README.txt      the commands that import it, and what no export has
//	omitted.txt     what this export lacks for particular accounts and aliases
//	accounts.csv    for covey user import
//	aliases.csv     for covey alias import; includes forwarding and domain aliases
//	mail.csv        for covey import maildir --list
//	calendars.csv   for covey import calendars --list
//	mail/ADDRESS/   the export of one account
//
// The file export.Incomplete exists until every account is complete.
package domainexport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/calendar/objectfile"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/migrate/export"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
	"github.com/covey-mail/covey/transfer"
)

const pageSize = 1000 // accounts or aliases

// A Config describes an export. All fields are required.
type Config struct {
	Client *admin.Client
	Domain string
	Path   string // a new or empty directory, or an incomplete export of the same domain
	Format export.Format

	Exported func(address string, messages int) // called after each complete account
	Omitted  func(line string)                  // called for each line of omitted.txt
}

// A Report sums up an export.
type Report struct {
	Domain     string   `json:"domain"`
	Accounts   int      `json:"accounts"`
	Incomplete int      `json:"incomplete"` // accounts
	Aliases    int      `json:"aliases"`
	Messages   int      `json:"messages"`
	Omitted    []string `json:"omitted"`  // what no export has
	Commands   []string `json:"commands"` // that import it, when run in its directory
}

type run struct {
	Config
	Report  Report
	domains []admin.Domain // the exported one, followed by its domain aliases
	root    *os.Root

	accounts, aliases, mail, calendars table
	omitted                            strings.Builder
}

// Run exports a domain. An account that cannot be read is counted in the report, and does not stop the rest.
func Run(ctx context.Context, cfg Config) (Report, error) {
	domains, err := findDomains(ctx, cfg.Client, cfg.Domain)
	if err != nil {
		return Report{}, err
	}
	r := run{Config: cfg, Report: Report{Domain: domains[0].Name}, domains: domains}
	r.root, err = open(cfg.Path, r.Report.Domain)
	if err != nil {
		return Report{}, err
	}
	defer r.root.Close()
	err = eachListed(ctx, cfg.Client, ops.UserList, r.Report.Domain, func(u admin.User) (string, error) { return u.Address, r.addAccount(ctx, u) })
	for i, d := range domains {
		if i > 0 && d.Accounts > 0 {
			r.omit(d.Name, "the accounts of this domain alias, which need an export of their own")
		}
		if err == nil {
			err = eachListed(ctx, cfg.Client, ops.AliasList, d.Name, func(a admin.Alias) (string, error) { return a.Address, r.addAlias(a) })
		}
	}
	if err == nil {
		err = r.finish()
	}
	if err != nil {
		return r.Report, fmt.Errorf("%w; the export in %s is incomplete: run the same command again to start over", err, cfg.Path)
	}
	return r.Report, nil
}

// findDomains returns a domain, followed by its domain aliases.
func findDomains(ctx context.Context, client *admin.Client, name string) ([]admin.Domain, error) {
	found, err := ops.DomainSearch.Call(ctx, client, ops.DomainQuery{Only: []string{name}, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(found.Domains) == 0 {
		return nil, covey.Errorf(covey.NotFound, "unknown domain %s: specify an address, or a domain from `covey domain list`", name)
	}
	all, err := ops.DomainList.Call(ctx, client, admin.Empty{})
	list := found.Domains
	for i := 0; i < len(list); i++ {
		for _, d := range all {
			if d.AliasOf == list[i].Name && d.Name != list[0].Name {
				list = append(list, d)
			}
		}
	}
	return list, err
}

// eachListed calls fn for each account or alias of a domain. fn returns its address.
func eachListed[T any](ctx context.Context, client *admin.Client, op ops.Op[admin.Page, []T], domain string, fn func(T) (string, error)) error {
	p := admin.Page{Prefix: "@" + domain, Limit: pagesize.Of(pageSize)}
	for {
		page, err := op.Call(ctx, client, p)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, item := range page {
			p.After, err = fn(item)
			if err != nil {
				return err
			}
		}
	}
}

func (r *run) omit(name, what string) {
	line := name + ": " + what
	r.omitted.WriteString(line + "\n")
	r.Omitted(line)
}

// addAccount returns only the errors that would recur for all other accounts.
func (r *run) addAccount(ctx context.Context, listed admin.User) error {
	r.Report.Accounts++
	u, err := ops.UserShow.Call(ctx, r.Client, admin.Name{Name: listed.Address})
	if err == nil {
		err = r.addSettings(ctx, u)
	}
	if err == nil {
		err = r.addMail(ctx, u)
	}
	if err == nil || ctx.Err() != nil || errors.Is(err, syscall.ENOSPC) {
		return err
	}
	r.Report.Incomplete++
	r.omit(listed.Address, "incomplete: "+err.Error())
	return nil
}

func (r *run) addSettings(ctx context.Context, u admin.User) error {
	secret, err := ops.UserExport.Call(ctx, r.Client, ops.ExportRequest{Address: u.Address, ID: u.ID, WithHash: true})
	if err != nil {
		return err
	}
	name := userfile.SpreadsheetText(u.Info[directory.InfoName])
	r.accounts.add(u.Address, secret.Hash, strconv.FormatInt(u.Quota, 10), name, strconv.FormatBool(u.Disabled))
	omitIf := func(applies bool, what string) {
		if applies {
			r.omit(u.Address, what)
		}
	}
	omitIf(secret.Hash == "", "a password, because Covey has none for it")
	omitIf(u.SecondFactor, "two-factor authentication, so its password alone will log in")
	omitIf(u.Blocked != "", "the block on its logins")
	omitIf(u.Room, "the setting that makes it a room")
	omitIf(u.Migrating, "any mail that has not been imported from its old server")
	if f := u.Forward; f != nil && f.To != nil {
		to := without(*f.To, f.MissingTargets())
		omitIf(f.Suspended, "its forwarding, which is suspended")
		if !f.Suspended && len(to) > 0 {
			if isTrue(f.KeepCopy) { // as in Postfix's tables
				to = append(to, u.Address)
			}
			r.aliasRow(admin.Alias{Address: u.Address, Targets: to})
		}
	}
	return nil
}

func (r *run) addMail(ctx context.Context, u admin.User) error {
	dir := path.Join(mailDir, fileName(u))
	client := transfer.NewClient(r.Client.Transfer)
	a := transfer.Account{ID: u.ID, Shard: u.Shard}
	var objects objectfile.Exported
	addObjects := func(root *os.Root) (err error) {
		objects, err = objectfile.Export(ctx, objectfile.OpenAccount(client, a), root)
		return err
	}
	report, err := export.Run(ctx, client.Source(a), filepath.Join(r.Path, dir), export.Options{Format: r.Format, AddFiles: addObjects})
	if err != nil {
		return err
	}
	r.Report.Messages += report.Exported
	r.mail.add(u.Address, dir) // it is worth importing even if some messages are corrupt
	if len(objects.Files) > 0 {
		r.calendars.add(u.Address, path.Join(dir, objectfile.Directory))
	}
	for _, note := range report.Notes {
		r.omit(u.Address, note)
	}
	for _, f := range report.Failures {
		r.omit(u.Address, fmt.Sprintf("folder %q, %s: %s", f.Folder, cmp.Or(f.Message, "the rest"), f.Error))
	}
	for _, p := range objects.Problems {
		r.omit(u.Address, p.String())
	}
	if len(report.Failures)+objects.Failed > 0 {
		return fmt.Errorf("%d messages and %d events or contacts could not be read", report.Failed+report.Salvaged, objects.Failed)
	}
	r.Exported(u.Address, report.Exported)
	return nil
}

// fileName returns the name of an account's directory. It has no slash, and differs for every address.
func fileName(u admin.User) string {
	const maxName = 200 // bytes
	name := url.PathEscape(u.Address)
	if len(name) > maxName {
		return fmt.Sprintf("id-%d", u.ID)
	}
	return name
}

// addAlias leaves out the addresses that the other server will not have, for which it would reject the whole alias.
func (r *run) addAlias(a admin.Alias) error {
	a.Targets = without(a.Targets, a.Missing)
	a.Senders = slices.DeleteFunc(without(a.Senders, a.MissingSenders), func(sender string) bool {
		foreign := !strings.HasSuffix(sender, "@"+r.Report.Domain)
		if foreign {
			r.omit(a.Address, "its named sender "+sender+", an account of another domain")
		}
		return foreign
	})
	if len(a.Targets) == 0 {
		r.omit(a.Address, "the alias, because none of its targets exists")
		return nil
	}
	r.Report.Aliases++
	r.aliasRow(a)
	return nil
}

// aliasRow writes the same cells as the console's export.
func (r *run) aliasRow(a admin.Alias) {
	flag := func(on *bool) string { return strconv.FormatBool(isTrue(on)) }
	cells := []string{
		a.Address, strings.Join(a.Targets, " "), flag(a.List), flag(a.MembersOnly), flag(a.NamedSenders),
		strings.Join(a.Senders, " "), strings.Join(a.Except, " "),
	}
	for i := range cells {
		cells[i] = userfile.SpreadsheetText(cells[i])
	}
	r.aliases.add(cells...)
}

// finish writes everything but the mail, and marks the export as complete if every account is.
func (r *run) finish() error {
	r.Report.Omitted = []string{
		"DKIM keys, routes, the plan, and the settings and options of the domain and its accounts",
		"two-factor authentication, app passwords, single sign-on links and sessions",
		"roles, API tokens, and the sharing of mailboxes and calendars",
		"webmail's settings, simple rules and vacation replies, sender lists and spam training",
		"queued and scheduled mail, deleted mail, removed accounts, traces and the audit log",
		"accounts and aliases in SQL or LDAP that have never been used",
		"mail that arrived, and changes that were made, after an account was exported",
	}
	if r.Format == export.Mbox {
		r.Report.Omitted = append(r.Report.Omitted, "Sieve scripts, UIDs and subscriptions, which only the Maildir format keeps")
	}
	for _, d := range r.domains {
		r.Report.Commands = append(r.Report.Commands, "covey domain add "+d.Name)
	}
	var errs []error
	write := func(name, header string, rows *table, command string) {
		errs = append(errs, writeFile(r.root, name, header+"\n"+rows.String()))
		if rows.Len() > 0 {
			r.Report.Commands = append(r.Report.Commands, "covey "+command+" "+name)
		}
	}
	write("accounts.csv", "address,password,quota_bytes,name,disabled", &r.accounts, "user import")
	write("aliases.csv", "address,targets,list,members_only,named_senders,senders,except", &r.aliases, "alias import")
	write("mail.csv", "address,path", &r.mail, "import "+string(r.Format)+" --list")
	write("calendars.csv", "address,path", &r.calendars, "import calendars --list")
	text := fmt.Sprintf(readme, r.Report.Domain, export.Incomplete, strings.Join(r.Report.Commands, "\n    "), strings.Join(r.Report.Omitted, "\n  * "))
	err := cmp.Or(
		cmp.Or(errs...),
		writeFile(r.root, "omitted.txt", "In addition to what README.txt lists, this export omits:\n"+r.omitted.String()),
		writeFile(r.root, "README.txt", text),
		syncDir(r.root, mailDir),
		syncDir(r.root, "."),
	)
	if err != nil || r.Report.Incomplete > 0 {
		return err
	}
	return cmp.Or(r.root.Remove(export.Incomplete), syncDir(r.root, "."))
}

const readme = `Export of %s. It is complete unless this directory contains %s.
Keep accounts.csv private, because it has password hashes.

To import it into Covey, run these commands in this directory:

    %s

The export omits what omitted.txt lists, and:

  * %s
`

func without(list, unwanted []string) []string {
	return slices.DeleteFunc(list, func(s string) bool { return slices.Contains(unwanted, s) })
}

func isTrue(b *bool) bool { return b != nil && *b }
