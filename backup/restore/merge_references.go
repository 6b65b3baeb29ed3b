package restore

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// translate rewrites the account IDs in an outbound message for the cluster, which may have given them
// to other people. It removes the recipients that depend on an account that the cluster does not have.
func (m *merge) translate(ctx context.Context, out *storage.Outgoing) (err error) {
	// lookup returns false if the cluster does not have the account.
	lookup := func(id *covey.AccountID) bool {
		if *id == m.account {
			*id = m.To.ID
			return true
		}
		if *id == 0 || m.Directory == nil || err != nil {
			return true
		}
		if m.common == nil {
			m.common = newJob(m.src, m.Mail, 0, nil)
			if err = m.common.matchAccounts(ctx, m.Directory); errors.Is(err, covey.Invalid) { // there are none
				err = nil
			}
		}
		_, ok := m.common.home(*id)
		return ok
	}
	out.Account = m.To.ID
	kept := out.Recipients[:0]
	for _, r := range out.Recipients {
		f := &r.Forward
		if f.Journal != nil {
			entry := *f.Journal
			if !lookup(&entry.Archive) {
				entry.Archive = 0
			}
			f.Journal = &entry
		}
		if f.Resolution != nil {
			resolution := *f.Resolution
			resolution.Accounts = nil
			for _, id := range f.Resolution.Accounts {
				if lookup(&id) {
					resolution.Accounts = append(resolution.Accounts, id)
				}
			}
			f.Resolution = &resolution
		}
		for _, id := range []*covey.AccountID{&f.Cause.Writer, &f.Cause.Forwarder} {
			if !lookup(id) {
				*id = 0
			}
		}
		if lookup(&f.Account) && lookup(&f.SenderAccount) && lookup(&f.Member) {
			kept = append(kept, r)
		}
	}
	out.Recipients = kept
	return err
}
