package mailremoval

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
)

// Each account is searched once, whatever happens to the accounts before and after the cursor.
func TestAccountsChangeBetweenPages(t *testing.T) {
	for name, caller := range map[string]Caller{
		"operator":     {Operator: true},
		"domain admin": {Domains: []string{"b.example", "a.example"}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			f, s, accounts := newService(t, mailboxtest.New, "m@a.example", "n@b.example", "o@a.example", "p@b.example", "q@a.example", "r@b.example")
			pagesize.Set(t, 2)
			dir := s.cfg.Directory
			var want, got []string
			for _, a := range accounts {
				want = append(want, "bad "+a.Address.Local)
				f.addTo(f.Service.Account(a.ID, a.Shard, 0), "INBOX", "bad "+a.Address.Local, time.Now())
			}
			check := func(_ directory.Account, err error) { f.must(err) }
			remove := func(a directory.Account) {
				_, err := dir.RetainAccount(ctx, a.Address)
				f.must(err)
			}
			remove(accounts[4])
			r := admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "bad", All: true}}
			for first := true; first || r.After != ""; first = false {
				page, err := s.Search(ctx, caller, r)
				f.must(err)
				for _, m := range page.Matches {
					got = append(got, m.Subject)
				}
				r.After = page.Next
				if first {
					remove(accounts[0])
					remove(accounts[3])
					check(dir.ReviveAccount(ctx, accounts[4].ID, covey.Address{Local: "b", Domain: "a.example"}))
					check(dir.RenameAccount(ctx, accounts[5].Address, covey.Address{Local: "a", Domain: "a.example"}))
				}
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("found %q, want %q", got, want)
			}
		})
	}
}
