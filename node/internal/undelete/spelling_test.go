package undelete

import (
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

const (
	composed   = "jos\u00e9@example.org"
	decomposed = "jose\u0301@example.org"
)

// addAsSpelled creates an account as an earlier version did, which did not normalize addresses.
func (f *fixture) addAsSpelled(address string) covey.AccountID {
	f.t.Helper()
	addr := directorytest.Address(f.t, address)
	c := directory.AddAccounts{Accounts: []directory.NewAccount{{Address: addr}}, Time: time.Unix(1e9, 0)}
	_, err := f.proposer.Propose(f.t.Context(), covey.DirectoryShard, directory.Encode(c))
	f.check(err)
	a, err := f.dir.Lookup(f.t.Context(), addr)
	f.check(err)
	return a.ID
}

func TestCleaningUpADuplicateKeepsTheOtherAccount(t *testing.T) {
	for duplicate, other := range map[string]string{composed: decomposed, decomposed: composed} {
		f, ctx := newFixture(t), t.Context()
		f.check(f.dir.AddDomain(ctx, "example.org"))
		id, kept := f.addAsSpelled(duplicate), f.addAsSpelled(other)
		_, err := f.RemoveUser(ctx, duplicate)
		f.check(err)
		if _, err := f.RemoveUser(ctx, duplicate); !errors.Is(err, covey.NotFound) {
			t.Errorf("second removal of %+q: got %v, want NotFound", duplicate, err)
		}
		// The shards fail, but only after the account has returned.
		report, _ := f.Undelete(ctx, admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: duplicate}})
		if _, err := f.dir.ByID(ctx, id); err != nil || report.Account.ID != id {
			t.Fatalf("undelete of %+q chose account %d, %v; want %d", duplicate, report.Account.ID, err, id)
		}
		_, err = f.RemoveUser(ctx, duplicate)
		f.check(err)
		if purged, err := f.PurgeUser(ctx, duplicate); purged.ID != id {
			t.Errorf("purged account %d, %v; want %d", purged.ID, err, id)
		}
		if _, err := f.dir.ByID(ctx, kept); err != nil {
			t.Errorf("%+q is gone: %v", other, err)
		}
	}
}

func TestPurgeOfANormalizedAddress(t *testing.T) {
	const (
		ok     = directory.AuditOK
		remove = admin.UserRemove
		purge  = admin.UserPurge
	)
	type entry struct {
		operation, target, outcome string
		after                      time.Duration // the creation of the account
	}
	for name, c := range map[string]struct {
		removed  bool
		log      []entry
		rejected bool
	}{
		"current account":           {},
		"removed account":           {removed: true, log: []entry{{remove, decomposed, ok, time.Hour}}},
		"former owner was purged":   {log: []entry{{purge, decomposed, ok, 0}}},
		"failed purge":              {log: []entry{{purge, decomposed, "failed: unavailable", time.Hour}}},
		"other addresses":           {log: []entry{{purge, "jose@example.org", ok, time.Hour}, {purge, "jose\u0301@example.net", ok, time.Hour}}},
		"other operation":           {log: []entry{{admin.UserSet, decomposed, ok, time.Hour}}},
		"twin was purged":           {log: []entry{{purge, "JOSE\u0301@Example.org", ok, time.Hour}}, rejected: true},
		"twin was purged by ID":     {log: []entry{{purge, "id:4", ok, time.Hour}}, rejected: true},
		"outcome is unknown":        {log: []entry{{purge, decomposed, "failed: interrupted", time.Hour}}, rejected: true},
		"twin has expired":          {log: []entry{{remove, decomposed, ok, time.Hour}}, rejected: true},
		"removed, twin was purged":  {removed: true, log: []entry{{purge, decomposed, ok, time.Hour}}, rejected: true},
		"removed, twin has expired": {removed: true, log: []entry{{remove, decomposed, ok, time.Hour}, {remove, composed, ok, time.Hour}}, rejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			pagesize.Set(t, 1)
			f, ctx := newFixture(t), t.Context()
			a := directorytest.Add(t, f.dir, decomposed, "")
			if c.removed {
				_, err := f.RemoveUser(ctx, decomposed)
				f.check(err)
			}
			for i, e := range c.log {
				recorded := directory.AuditEntry{Call: int64(i + 1), Time: a.Created.Add(e.after), Operation: e.operation, Target: e.target, Outcome: e.outcome}
				f.check(f.dir.RecordAudit(ctx, recorded, 0))
			}
			name := decomposed
			if c.rejected {
				if _, err := f.PurgeUser(ctx, name); !errors.Is(err, covey.Invalid) || f.dropped > 0 {
					t.Fatalf("got %v and %d purges, want Invalid", err, f.dropped)
				}
				name = composed
			}
			if purged, err := f.PurgeUser(ctx, name); purged.ID != a.ID || f.dropped != 1 {
				t.Errorf("purged account %d, %v; want %d", purged.ID, err, a.ID)
			}
		})
	}
}

// An address that is not in NFC is stored as it was added.
func TestPurgeNeedsTheStoredSpelling(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.check(f.dir.AddDomain(ctx, "example.org"))
	f.addAsSpelled(decomposed)
	rejected := func(what string, _ admin.Removed, err error) {
		t.Helper()
		if !errors.Is(err, covey.Invalid) || f.dropped > 0 {
			t.Fatalf("%s: got %v and %d purges, want Invalid", what, err, f.dropped)
		}
	}
	removed, err := f.PurgeUser(ctx, composed)
	rejected("current account", removed, err)

	f.check(f.dir.SetSettings(ctx, directory.SetSettings{KeepDeleted: new(time.Duration(0))}))
	removed, err = f.RemoveUser(ctx, composed)
	rejected("without retention", removed, err)

	f.check(f.dir.SetSettings(ctx, directory.SetSettings{KeepDeleted: new(keep)}))
	_, err = f.RemoveUser(ctx, composed)
	f.check(err)
	removed, err = f.PurgeUser(ctx, composed)
	rejected("removed account", removed, err)

	_, err = f.PurgeUser(ctx, "JOSE\u0301@example.org")
	f.check(err)
}
