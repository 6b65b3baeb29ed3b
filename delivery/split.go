package delivery

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// An account on the old server of a split domain is treated like a migrating member of a list: the message
// is accepted, and its copy waits in the outbound queue. Package outbound sends it on from there.

// onOldServer reports whether an account's mail follows a split route.
func (c *ForwardConfig) onOldServer(a directory.Account) bool {
	if c == nil || !a.OnOldServer {
		return false
	}
	_, ok := c.Directory.Routes().ForDomain(routing.Split, a.Address.Domain)
	return ok
}

// prepareForOldServer completes a waiting copy if its account is migrating in a split domain.
func (f *forwarder) prepareForOldServer(a *storage.Addressee) {
	w := f.waiting[a.Forward.Member]
	if w.unforwarded {
		a.Forward.Resolution = &storage.Resolution{Accounts: []covey.AccountID{a.Forward.Member}} // see forwardingSkipped
	}
	a.Forward.Tracked = f.late // a retry may find that the target no longer has to wait
	_, split := f.s.cfg.Forward.Directory.Routes().ForDomain(routing.Split, w.address.Domain)
	ofMigration := errors.Is(w.cause, directory.ErrMigrating) || w.cause == errForwardPending
	if !split || !ofMigration {
		return
	}
	a.Forward.Tracked = true
	if f.spam { // unlike the verdict in the copy, this includes the cluster-wide lists
		a.Notify = NotifyNever
	}
}

// checkMigratingAlone is like Config.CheckMigrating, but accepts an account that follows a split route.
func (c *recipientChecker) checkMigratingAlone(ctx context.Context, id covey.AccountID) error {
	migrating := c.s.cfg.CheckMigrating(id)
	if migrating == nil || !c.s.forwards() {
		return migrating
	}
	if a, err := c.s.cfg.Forward.Directory.ByID(ctx, id); err == nil && c.s.cfg.Forward.onOldServer(a) {
		return nil
	}
	return migrating
}

// queueForOldServer adds the accounts that follow a split route to the command for a report, and returns
// the other accounts.
func (c *ForwardConfig) queueForOldServer(cmd *storage.Deliver, accounts []directory.Account) (rest []directory.Account) {
	for _, a := range accounts {
		if !c.onOldServer(a) {
			rest = append(rest, a)
			continue
		}
		if cmd.Outgoing == nil {
			cmd.Outgoing = new(storage.Outgoing)
		}
		address := a.Address.String()
		domain, _ := queueDomain(a.Address.Domain) // a local domain is valid
		cmd.Outgoing.Recipients = append(cmd.Outgoing.Recipients, storage.Addressee{
			Address: address, Domain: domain, Notify: NotifyNever, Forward: storage.Forward{Via: address, Member: a.ID},
		})
	}
	return rest
}
