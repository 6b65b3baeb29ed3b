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
// Until every account is complete, the directory export.Incomplete records which ones a repeated export can keep.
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
	Report Report
	out    *output
}

// Run exports a domain. An account that cannot be read is counted in the report, and does not stop the rest.
func Run(ctx context.Context, cfg Config) (Report, error) {
	domains, err := findDomains(ctx, cfg.Client, cfg.Domain)
	if err != nil {
		return Report{}, err
	}
	r := run{Config: cfg, Report: Report{Domain: domains[0].Name}}
	r.out, err = open(cfg.Path, r.Report.Domain)
	if err != nil {
		return Report{}, err
	}
	defer r.out.close()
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
		r.describe(domains)
		err = r.out.finish(r.Report)
	}
	if err != nil {
		return r.Report, fmt.Errorf("%w; the export in %s is incomplete: run the same command again to continue", err, cfg.Path)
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
	r.out.omitted.line(line)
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
	r.out.accounts.row(u.Address, secret.Hash, strconv.FormatInt(u.Quota, 10), u.Info[directory.InfoName], strconv.FormatBool(u.Disabled))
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

// A progress records the complete export of an account.
type progress struct {
	State    string // of the account before the export; if it differs now, the account has new mail
	Messages int
	Notes    []string
}

func (r *run) addMail(ctx context.Context, u admin.User) error {
	name := fileName(u)
	dir := path.Join(mailDir, name)
	state := fmt.Sprint(u.ID, u.Messages, u.Bytes, r.Format)
	done := r.out.readProgress(name)
	var err error
	if done.State != state || u.Messages < 0 {
		if err := r.out.discard(name); err != nil {
			return err
		}
		done, err = r.writeMail(ctx, u, filepath.Join(r.Path, dir))
		if err == nil {
			done.State = state
			err = r.out.writeProgress(name, done)
		}
	}
	if r.out.has(dir) && !r.out.has(path.Join(dir, export.Incomplete)) { // it is worth importing even if some messages are corrupt
		r.out.mail.row(u.Address, dir)
		if r.out.has(path.Join(dir, objectfile.Directory)) {
			r.out.calendars.row(u.Address, path.Join(dir, objectfile.Directory))
		}
	}
	r.Report.Messages += done.Messages
	for _, note := range done.Notes {
		r.omit(u.Address, note)
	}
	if err == nil {
		r.Exported(u.Address, done.Messages)
	}
	return err
}

func (r *run) writeMail(ctx context.Context, u admin.User, dir string) (progress, error) {
	client := transfer.NewClient(r.Client.Transfer)
	a := transfer.Account{ID: u.ID, Shard: u.Shard}
	var objects objectfile.Exported
	report, err := export.Run(ctx, client.Source(a), dir, export.Options{Format: r.Format, AddFiles: func(root *os.Root) (err error) {
		objects, err = objectfile.Export(ctx, objectfile.OpenAccount(client, a), root)
		return err
	}})
	done := progress{Messages: report.Exported, Notes: report.Notes}
	for _, f := range report.Failures {
		done.Notes = append(done.Notes, fmt.Sprintf("folder %q, %s: %s", f.Folder, cmp.Or(f.Message, "the rest"), f.Error))
	}
	if err == nil && len(report.Failures)+objects.Failed > 0 {
		err = fmt.Errorf("%d messages and %d events or contacts could not be read", report.Failed, objects.Failed)
	}
	return done, err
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

// addAlias leaves out the addresses that no longer exist, for which an import would reject the whole alias.
func (r *run) addAlias(a admin.Alias) error {
	a.Targets = without(a.Targets, a.Missing)
	a.Senders = without(a.Senders, a.MissingSenders)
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
	r.out.aliases.row(cells...)
}

// describe fills in what the export omits, and how to import it.
func (r *run) describe(domains []admin.Domain) {
	r.Report.Omitted = []string{
		"DKIM keys, routes, the plan, and the settings and options of the domain and its accounts",
		"two-factor authentication, app passwords, single sign-on links and sessions",
		"roles, API tokens, and the sharing of mailboxes and calendars",
		"webmail's settings, simple rules and vacation replies, sender lists and spam training",
		"queued and scheduled mail, deleted mail, removed accounts, traces and the audit log",
		"accounts in SQL or LDAP that have never been used",
	}
	if r.Format == export.Mbox {
		r.Report.Omitted = append(r.Report.Omitted, "Sieve scripts, UIDs and subscriptions, which only the Maildir format keeps")
	}
	for _, d := range domains {
		r.Report.Commands = append(r.Report.Commands, "covey domain add "+d.Name)
	}
	addIf := func(f *file, command string) {
		if f.lines > 1 { // more than the header
			r.Report.Commands = append(r.Report.Commands, "covey "+command+" "+f.name)
		}
	}
	addIf(r.out.accounts, "user import")
	addIf(r.out.aliases, "alias import")
	addIf(r.out.mail, "import "+string(r.Format)+" --list")
	addIf(r.out.calendars, "import calendars --list")
}

func without(list, unwanted []string) []string {
	return slices.DeleteFunc(list, func(s string) bool { return slices.Contains(unwanted, s) })
}

func isTrue(b *bool) bool { return b != nil && *b }
