package restore

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

func TestClusterSkipsInvalidDirectoryRows(t *testing.T) {
	ctx, old := t.Context(), newCluster(t, 2)
	check(t, old.dir.AddDomain(ctx, "example.org"))
	check(t, old.dir.AddDomain(ctx, "example.net"))
	accounts := map[string]transfer.Account{}
	for _, name := range []string{"hash", "domain", "factor", "quota", "options", "setting", "sound"} {
		accounts[name] = old.addAccount(name)
		old.put(accounts[name], storage.Inbox, text(name))
	}
	damage := func(page *directory.Dump) {
		if h := page.Head; h != nil {
			h.NextAccount, h.KeepDeleted = 2, -1
		}
		for i, d := range page.Domains {
			if d.Name == "example.net" {
				page.Domains[i].Settings = directory.DomainSettings{TwoFactor: true, Language: strings.Repeat("x", 999)}
			}
		}
		if a := page.Accounts; a != nil {
			a[0].Hash = "$argon2hd$damaged"
			a[1].Address.Domain = "exaople.org"
			a[2].Authenticators = []directory.DumpedAuthenticator{{Kind: 200, Value: []byte("x")}}
			a[3].Quota = -1
			const accountControl = directory.IdentityLink + 1
			a[4].Authenticators = []directory.DumpedAuthenticator{{Kind: accountControl, Name: "options", Value: []byte("x")}}
			a[5].Address.Domain = "example.net"
		}
	}
	at := func(local string) directory.DumpedAddress {
		return directory.DumpedAddress{Local: local, Domain: "example.org"}
	}
	dump := func(ctx context.Context, fn func(*directory.Dump) error) error {
		check(t, old.dir.Dump(ctx, func(page *directory.Dump) error {
			damage(page)
			return fn(page)
		}))
		return fn(&directory.Dump{Aliases: []directory.DumpedAlias{{Address: at("empty")}, {Address: at("info"), Targets: []directory.DumpedAddress{at("sound")}}}})
	}
	repo := must(backup.Create(ctx, backup.NewDirStore(old.store), testKey))
	must(repo.Run(ctx, backup.Cluster{Mail: old.mail, Directory: dump}, backup.RunOptions{}))

	c := newCluster(t, 3)
	report, err := Cluster(ctx, must(repo.OpenRun(ctx, time.Time{})), NewCluster{Directory: c.dir, Mail: c.mail}, nil)
	check(t, err)
	var problems strings.Builder
	for _, p := range report.Problems {
		fmt.Fprintf(&problems, "\n%s: %s", p.Account, p.What)
	}
	equal(t, "problems", problems.String(), `
: time to keep deleted mail
: domain example.net or its settings, so its accounts were disabled
: alias empty@example.org
domain@exaople.org: the account; covey export id:2 --from can save its mail
factor@example.org: a login setting, so the account was disabled
hash@example.org: password
options@example.org: a login setting, so the account was disabled
quota@example.org: quota`)
	delete(accounts, "domain")
	equal(t, "accounts", report.Accounts, len(accounts))
	for name, a := range accounts {
		equal(t, "the mail of "+name, c.subjects(c.locate(a), storage.Inbox), name)
		equal(t, name+" is disabled", must(c.dir.ByID(ctx, a.ID)).Disabled, name == "factor" || name == "options" || name == "setting")
	}
	equal(t, "the valid alias", must(c.dir.Alias(at("info").Address())).Targets[0].Local, "sound")
}
