package mailremoval

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// An account is a current or removed account, and what a task is to do in it.
type account struct {
	directory.Retained // Removed is zero for a current account
	from               position
	refs               []ref
	skipped            bool // the caller may not change its mail
	archive            bool // it is skipped only because it is the archive of a journal
	hidden             bool // nor know of it, because it belonged to a former owner of the domain
}

// A scope is the accounts that a request selects among those of its caller.
type scope struct {
	Caller
	dir     *directory.Service
	only    covey.AccountID // 0 unless the request names an account
	domains []string        // a single "" stands for all

	isArchive func(context.Context, covey.AccountID) (bool, error) // nil if archives are included
}

var errOutside = covey.Errorf(covey.Denied, "the account is not among those that you may search")

func (s *Service) scope(ctx context.Context, c Caller, q admin.MailQuery) (*scope, error) {
	if err := s.begin(ctx); err != nil {
		return nil, err
	}
	dir := s.cfg.Directory
	sc := &scope{Caller: c, dir: dir, domains: c.Domains}
	if c.Operator {
		sc.domains = []string{""}
	}
	switch {
	case q.All && q.Account == "" && q.Domain == "":
		return sc, nil
	case q.All || (q.Account == "") == (q.Domain == ""):
		return nil, covey.Errorf(covey.Invalid, "specify exactly one of --account, --domain and --all")
	case q.Domain != "":
		return sc, sc.limitTo(q.Domain)
	}
	current, removed, err := s.cfg.Undelete.Lookup(ctx, q.Account)
	if err != nil {
		return nil, err
	}
	sc.only = current.ID
	if sc.only == 0 {
		sc.only = removed[0].ID
	}
	return sc, nil
}

// searchScope is like scope, but leaves out the archives of journals unless the request names one. An archive
// has a report of every message, which a removal from the mailboxes is not meant to destroy.
func (s *Service) searchScope(ctx context.Context, c Caller, q admin.MailQuery) (*scope, error) {
	sc, err := s.scope(ctx, c, q)
	if err != nil {
		return nil, err
	}
	if q.Account == "" {
		sc.isArchive = s.cfg.IsArchive
	}
	return sc, nil
}

// skipIfArchive marks a permitted account as skipped if it is an archive that the scope leaves out.
func (sc *scope) skipIfArchive(ctx context.Context, a *account) (err error) {
	if sc.isArchive == nil || a.skipped {
		return nil
	}
	a.archive, err = sc.isArchive(ctx, a.ID)
	if errors.Is(err, covey.NotFound) { // it has just been purged
		return nil
	}
	a.skipped = a.archive
	return err
}

// limitTo limits the scope to a domain, or to the domain for which it is an alias.
func (sc *scope) limitTo(name string) error {
	domain := sc.dir.DomainName(name)
	target, err := directory.AliasIndex{Directory: sc.dir}.AliasOf(domain)
	if err != nil {
		return err
	}
	if target != "" {
		domain = target
	}
	switch {
	case !sc.hasDomain(domain):
		return covey.Errorf(covey.Denied, "you do not administer the domain %.255q", name)
	case !sc.dir.Local(domain):
		return covey.Errorf(covey.NotFound, "unknown domain %.255q", name)
	}
	sc.domains = []string{domain}
	return nil
}

func (sc *scope) hasDomain(name string) bool {
	return slices.Contains(sc.domains, "") || slices.Contains(sc.domains, name)
}

func (sc *scope) has(a directory.Retained) bool {
	ofFormerOwner := !a.Removed.IsZero() && a.Removed.Before(sc.dir.DomainCreated(a.Address.Domain))
	return sc.hasDomain(a.Address.Domain) && (sc.only == 0 || sc.only == a.ID) && (sc.Operator || !ofFormerOwner)
}

func (sc *scope) permits(ctx context.Context, a directory.Account) bool {
	return sc.MayChange == nil || sc.MayChange(ctx, a)
}

// byID returns a current or removed account that is in the scope and permitted.
func (sc *scope) byID(ctx context.Context, id covey.AccountID) (a account, err error) {
	a.Account, err = sc.dir.ByID(ctx, id)
	if errors.Is(err, covey.NotFound) {
		a.Retained, err = sc.dir.RetainedByID(id)
	}
	switch {
	case errors.Is(err, covey.NotFound) && !sc.Operator:
		return a, errOutside
	case err != nil:
		return a, err
	case !sc.has(a.Retained) || !sc.permits(ctx, a.Account):
		return a, errOutside
	}
	err = sc.skipIfArchive(ctx, &a)
	return a, err
}

// accountsOf groups references by account.
func (sc *scope) accountsOf(ctx context.Context, refs []string) ([]account, error) {
	if len(refs) == 0 || len(refs) > admin.MaxMailRefs {
		return nil, covey.Errorf(covey.Invalid, "a request must list 1 to %d messages", admin.MaxMailRefs)
	}
	var list []account
	for _, text := range refs {
		r, err := parseRef(text)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(list, func(a account) bool { return a.ID == r.Account })
		if i < 0 {
			a, err := sc.byID(ctx, r.Account)
			if err != nil {
				return nil, err
			}
			if a.archive {
				return nil, covey.Errorf(covey.Invalid, "%s is the archive of a journal; to remove its mail, name it with --account", a.Address)
			}
			i = len(list)
			list = append(list, a)
		}
		if !slices.Contains(list[i].refs, r) {
			list[i].refs = append(list[i].refs, r)
		}
	}
	return list, nil
}

// list returns up to limit accounts in ID order.
func (sc *scope) list(ctx context.Context, after covey.AccountID, limit int) ([]account, error) {
	var all []directory.Retained
	for _, domain := range sc.domains {
		page, err := directory.AccountsByID{Directory: sc.dir}.Page(domain, after, limit)
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
	}
	slices.SortFunc(all, func(a, b directory.Retained) int { return cmp.Compare(a.ID, b.ID) })
	var list []account
	for _, a := range all[:min(limit, len(all))] {
		hidden := !sc.has(a)
		entry := account{Retained: a, hidden: hidden, skipped: hidden || !sc.permits(ctx, a.Account)}
		if err := sc.skipIfArchive(ctx, &entry); err != nil {
			return nil, err
		}
		list = append(list, entry)
	}
	return list, nil
}
