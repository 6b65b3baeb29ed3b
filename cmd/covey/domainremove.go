package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type domainRemoveCmd struct {
	dataFlags
	Name domainName `arg:"" help:"Domain name."`

	WithAccounts bool `help:"Also remove its accounts, aliases and domain aliases. After an interruption, run the command again."`
	Force        bool `help:"With --with-accounts: remove the domain even if mail from or for it is queued. That mail stays queued, but the domain's DKIM keys no longer sign it."`
	Yes          bool `help:"Do not ask for confirmation. Implied if standard input is not a terminal."`
}

func (c *domainRemoveCmd) Run(ctx context.Context, io stdio) error {
	if c.WithAccounts {
		return c.removeAll(ctx, io)
	}
	if c.Force {
		return usageError("--force requires --with-accounts")
	}
	_, err := call(ctx, c.dataFlags, ops.DomainRemove, admin.Name{Name: string(c.Name)})
	return done(io, c.dataFlags, err, "domain "+string(c.Name)+" removed")
}

func (c *domainRemoveCmd) removeAll(ctx context.Context, io stdio) error {
	if !c.Yes && io.interactive() {
		if err := c.confirm(ctx, io); err != nil {
			return err
		}
	}
	stop := time.AfterFunc(5*time.Second, func() { io.warn("still working; it is safe to interrupt this command and run it again") })
	r, err := call(ctx, c.dataFlags, ops.DomainRemoveAll, ops.DomainRemoval{Domain: string(c.Name), Force: c.Force})
	stop.Stop()
	if err != nil {
		return err
	}
	text := fmt.Sprintf("domain %s removed, with %s", r.Domain, domainContents(r))
	if c.JSON {
		return io.json(struct {
			Done string `json:"done"`
			ops.RemovedDomain
		}{text, r})
	}
	switch {
	case r.Accounts == 0:
	case r.Recoverable:
		text += "\nthe accounts can still be recovered or exported: see `covey user list --removed " + r.Domain + "`"
	default:
		io.warn("the mail of the accounts is deleted permanently, because %s", undeleteOff)
	}
	return done(io, c.dataFlags, nil, text)
}

func (c *domainRemoveCmd) confirm(ctx context.Context, io stdio) error {
	r, err := call(ctx, c.dataFlags, ops.DomainRemoveAll, ops.DomainRemoval{Domain: string(c.Name), Force: c.Force, DryRun: true})
	if err != nil {
		return err
	}
	fate := "The accounts' mail, calendars and contacts will be deleted permanently."
	if r.Recoverable {
		fate = "The accounts can be recovered for as long as deleted mail is kept, but aliases and DKIM keys cannot."
	}
	return io.confirm(ctx, fmt.Sprintf("This will remove %s with %s. %s", r.Domain, domainContents(r), fate))
}

// domainContents returns a phrase such as "3 accounts and 1 alias".
func domainContents(r ops.RemovedDomain) string {
	text := plural(r.Accounts, "account") + " and " + aliasCount(r.Aliases)
	if len(r.DomainAliases) > 0 {
		text += ", and its domain aliases (" + strings.Join(r.DomainAliases, ", ") + ")"
	}
	return text
}

func aliasCount(n int64) string {
	if n == 1 {
		return "1 alias"
	}
	return fmt.Sprintf("%d aliases", n)
}
