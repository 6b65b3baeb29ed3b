package mailremoval

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/route"
)

// newService returns the Service of a node that leads all shards, with an account for each address.
func newService(t testing.TB, open func(testing.TB, int) *mailboxtest.Cluster, addresses ...string) (*fixture, *Service, []directory.Account) {
	dir := directorytest.New(t)
	f := newFixture(t, open(t, int(dir.Shards())))
	cfg := f.cfg
	cfg.Self = 1
	cfg.IsArchive = func(context.Context, covey.AccountID) (bool, error) { return false, nil }
	cfg.Directory = dir
	cfg.Table = route.NewTable()
	for shard := range dir.Shards() {
		cfg.Table.Learn(shard+1, 1, cfg.Self)
	}
	f.must(dir.SetSettings(t.Context(), directory.SetSettings{KeepDeleted: new(time.Hour)}))
	var accounts []directory.Account
	for _, text := range addresses {
		addr, err := covey.ParseAddress(text)
		f.must(err)
		if !dir.Local(addr.Domain) {
			f.must(dir.AddDomain(t.Context(), addr.Domain))
		}
		a, err := dir.AddAccount(t.Context(), addr, "", 0)
		f.must(err)
		accounts = append(accounts, a)
	}
	return f, &Service{cfg: cfg}, accounts
}

func (f *fixture) searchAll(s *Service, c Caller, q admin.MailQuery) (all admin.MailMatches) {
	for r := (admin.MailSearchRequest{MailQuery: q}); ; {
		page, err := s.Search(f.t.Context(), c, r)
		f.must(err)
		all.Matches = append(all.Matches, page.Matches...)
		all.Accounts += page.Accounts
		all.Skipped += page.Skipped
		if r.After = page.Next; r.After == "" {
			return all
		}
	}
}

func TestDomainAdminIsLimited(t *testing.T) {
	ctx := t.Context()
	f, s, accounts := newService(t, mailboxtest.New, "ann@a.example", "boss@a.example", "bob@b.example", "cy@c.example", "di@c.example")
	pagesize.Set(t, 2)
	for _, a := range accounts {
		f.addTo(f.Service.Account(a.ID, a.Shard, 0), "INBOX", "bad", time.Now())
	}
	_, err := s.cfg.Directory.RetainAccount(ctx, accounts[2].Address)
	f.must(err)
	operator := Caller{Operator: true}
	tenant := Caller{
		Domains:   []string{"c.example", "a.example"},
		MayChange: func(_ context.Context, a directory.Account) bool { return a.Address.Local != "boss" },
	}
	q := admin.MailQuery{Query: "bad", All: true}

	own := f.searchAll(s, tenant, q)
	var names []string
	for _, m := range own.Matches {
		names = append(names, m.Account)
	}
	if !slices.Equal(names, []string{"ann@a.example", "cy@c.example", "di@c.example"}) || own.Accounts != 3 || own.Skipped != 1 {
		t.Fatalf("found %+v", own)
	}
	if none := f.searchAll(s, Caller{}, q); none.Accounts != 0 {
		t.Errorf("without domains: %+v", none)
	}
	if _, err := s.Search(ctx, tenant, admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "bad", Domain: "b.example"}}); !errors.Is(err, covey.Denied) {
		t.Errorf("another domain: error %v", err)
	}
	forged := cursor{ID: accounts[2].ID, Rest: new(position)}.String()
	if page, err := s.Search(ctx, tenant, admin.MailSearchRequest{MailQuery: q, After: forged}); err != nil || len(page.Matches) > 0 {
		t.Errorf("a cursor in another domain: %+v, error %v", page, err)
	}
	for _, m := range f.searchAll(s, operator, q).Matches {
		if slices.Contains(names, m.Account) {
			continue
		}
		if _, err := s.Remove(ctx, tenant, admin.MailRemoveRequest{MailQuery: q, Refs: []string{m.Ref}}); !errors.Is(err, covey.Denied) {
			t.Errorf("removing from %s: error %v", m.Account, err)
		}
	}

	removal, err := s.Remove(ctx, operator, admin.MailRemoveRequest{MailQuery: q, Refs: []string{own.Matches[0].Ref}})
	f.must(err)
	for want, c := range []Caller{tenant, operator} {
		if got, err := s.Undo(ctx, c, admin.MailUndoRequest{ID: removal.ID}); err != nil || got.Restored != want {
			t.Errorf("undo as %+v: %+v, error %v", c, got, err)
		}
	}
}

func TestRemovalNeedsPermanentIfMailIsNotKept(t *testing.T) {
	f, s, accounts := newService(t, mailboxtest.New, "ann@a.example")
	f.addTo(f.Service.Account(accounts[0].ID, accounts[0].Shard, 0), "INBOX", "bad", time.Now())
	f.must(s.cfg.Directory.SetSettings(t.Context(), directory.SetSettings{KeepDeleted: new(time.Duration(0))}))
	operator := Caller{Operator: true}
	r := admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "bad", Domain: "a.example"}}
	r.Refs = []string{f.searchAll(s, operator, r.MailQuery).Matches[0].Ref}
	if _, err := s.Remove(t.Context(), operator, r); !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "--permanent") {
		t.Errorf("error %v", err)
	}
	r.Permanent = true
	if got, err := s.Remove(t.Context(), operator, r); err != nil || got.Removed != 1 || got.ID != "" {
		t.Errorf("got %+v, error %v", got, err)
	}
}
