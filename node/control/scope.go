package control

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// A scoped runs an operation for a domain admin. It checks the request, calls op, and removes from
// the response whatever concerns other domains.
type scoped[Req, Resp any] = func(ctx context.Context, d *scope, req Req, op Operation[Req, Resp]) (Resp, error)

// A scope is the set of domains that a domain admin manages.
type scope struct {
	s       *Server
	domains []string // sorted, in the directory's form
}

// The errors are the same whether or not the object exists.
var (
	errOutside = covey.Errorf(covey.Denied, "%w", covey.Bound("you can manage only your own domains"))
	errHasRole = covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change an admin's account"))
	errArchive = covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change the archive of a journal"))
)

// unprotected returns Denied if one of the current or removed accounts has a role, is an archive or has
// an option such as any_sender. Access to it would give a domain admin more than their own domains.
func (d *scope) unprotected(ctx context.Context, ids ...covey.AccountID) error {
	for _, id := range ids {
		if d.s.cfg.Directory.IsAdmin(id) {
			return errHasRole
		}
		archive, err := d.s.states.IsArchive(ctx, id)
		if err != nil {
			return err
		}
		if archive {
			return errArchive
		}
		name, err := d.s.states.ProtectingOption(id)
		if err != nil {
			return err
		}
		if name != "" {
			return covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can change an account that has the option "+name))
		}
	}
	return nil
}

// owns reports whether a domain is in the scope.
func (d *scope) owns(domain string) bool {
	_, ok := slices.BinarySearch(d.domains, d.s.cfg.Directory.DomainName(domain))
	return ok
}

// ownsAddress reports whether an address, or the catch-all @domain, is in the scope.
func (d *scope) ownsAddress(address string) bool {
	_, domain, ok := naming.CutAddress(address)
	return ok && d.owns(domain)
}

// foreign reports whether an address leads to a local domain outside the scope. Addresses on other
// servers are not foreign. If the directory cannot be read, a local address is.
func (d *scope) foreign(address string) bool {
	_, domain, _ := naming.CutAddress(strings.Trim(address, "<> "))
	dir := d.s.cfg.Directory
	domain = dir.DomainName(domain)
	if !d.owns(domain) {
		return dir.Local(domain)
	}
	chain, err := d.aliasChain(domain)
	return err != nil || slices.ContainsFunc(chain, func(name string) bool { return !d.owns(name) })
}

// aliasChain returns a domain, the domain that it is an alias for, and so on.
func (d *scope) aliasChain(domain string) (chain []string, err error) {
	for domain != "" && !slices.Contains(chain, domain) {
		chain = append(chain, domain)
		domain, err = directory.AliasIndex{Directory: d.s.cfg.Directory}.AliasOf(domain)
		if err != nil {
			return nil, err
		}
	}
	return chain, nil
}

// ownedAt reports whether an address or domain is in the scope, and its domain had been added by the
// given time. Anything earlier may be the history of a previous customer.
func (d *scope) ownedAt(name string, t time.Time) bool {
	return d.owns(naming.DomainOf(name)) && !t.Before(d.s.cfg.Directory.DomainCreated(naming.DomainOf(name)))
}

// ownsRetained reports whether a removed account is in the scope. It is not if the domain has been
// removed and added again since, possibly for another customer.
func (d *scope) ownsRetained(r directory.Retained) bool {
	return d.ownedAt(r.Address.Domain, r.Removed)
}

// A check is a rule for one name in a request.
type check = func(d *scope, ctx context.Context, name string) error

// domain checks the name of a domain.
func (d *scope) domain(_ context.Context, name string) error {
	if !d.owns(name) {
		return errOutside
	}
	return nil
}

// address checks an address whose account or alias is read.
func (d *scope) address(ctx context.Context, name string) error {
	addr, err := naming.ParseAlias(name)
	if err != nil {
		return err
	}
	return d.domain(ctx, addr.Domain)
}

// changeAddress checks an address whose account or alias is created or changed. It also protects the
// other addresses through which an admin receives mail: those with a +detail or in a domain alias.
func (d *scope) changeAddress(ctx context.Context, name string) error {
	if err := d.address(ctx, name); err != nil {
		return err
	}
	addr, _ := naming.ParseAlias(name)
	if d.foreign(addr.Key().String()) {
		return errOutside
	}
	dir := d.s.cfg.Directory
	base, _ := addr.Base()
	chain, err := d.aliasChain(addr.Domain)
	if err != nil {
		return err
	}
	for _, domain := range chain {
		for _, local := range []string{addr.Local, base.Local} {
			a, err := dir.Lookup(ctx, covey.Address{Local: local, Domain: domain})
			if err == nil {
				err = d.unprotected(ctx, a.ID)
			}
			if err != nil && !errors.Is(err, covey.NotFound) {
				return err
			}
		}
	}
	return nil
}

// accounts checks an address or id:N, and returns the IDs of the current and removed accounts that
// it can refer to, with the current one, or 0, first.
func (d *scope) accounts(ctx context.Context, name string) ([]covey.AccountID, error) {
	byID := strings.HasPrefix(name, "id:")
	if !byID {
		if err := d.address(ctx, name); err != nil {
			return nil, err
		}
	}
	current, retained, err := d.s.undelete.Lookup(ctx, name)
	if byID && errors.Is(err, covey.NotFound) || err == nil && current.ID != 0 && !d.owns(current.Address.Domain) {
		return nil, errOutside
	}
	ids := []covey.AccountID{current.ID}
	for _, r := range retained {
		if !d.ownsRetained(r) {
			return nil, errOutside
		}
		ids = append(ids, r.ID)
	}
	return ids, err
}

// account checks an address or id:N whose accounts are read.
func (d *scope) account(ctx context.Context, name string) error {
	_, err := d.accounts(ctx, name)
	return err
}

// changeAccount checks an address or id:N whose current account is changed.
func (d *scope) changeAccount(ctx context.Context, name string) error {
	ids, err := d.accounts(ctx, name)
	if err != nil {
		return err
	}
	return d.unprotected(ctx, ids[0])
}

// changeMail is like changeAccount for operations that also reach removed accounts.
func (d *scope) changeMail(ctx context.Context, name string) error {
	ids, err := d.accounts(ctx, name)
	if err != nil {
		return err
	}
	return d.unprotected(ctx, ids...)
}

// targets checks the destinations of an alias or of an account's forwarding.
func (d *scope) targets(list []string) error {
	for _, to := range list {
		addr, err := naming.ParseAlias(to)
		if err != nil {
			return err
		}
		if d.foreign(naming.Alias(addr)) || addr.Local == "" && !d.owns(addr.Domain) {
			return errOutside
		}
	}
	return nil
}

// domainWord matches the words of a text that could be domain names.
var domainWord = regexp.MustCompile(`[\pL\pM\pN][\pL\pM\pN.-]*`)

// redact returns a free text, such as an error message, unless it names another local domain.
func (d *scope) redact(text string) string {
	for _, word := range domainWord.FindAllString(text, -1) {
		word = strings.TrimRight(word, ".")
		if d.s.cfg.Directory.Local(word) && !d.owns(word) {
			return "the details concern another domain; ask an operator"
		}
	}
	return text
}

// safeError reduces an error to what a domain admin may see.
func (d *scope) safeError(err error) error {
	if err == nil {
		return nil
	}
	return covey.Errorf(covey.KindOf(err), "%w", covey.Bound(d.redact(Message(err))))
}

// checking returns the rule for an operation whose request names one object, and whose response
// concerns only that object.
func checking[Resp, Req any](check check, name func(Req) string) scoped[Req, Resp] {
	return func(ctx context.Context, d *scope, req Req, op Operation[Req, Resp]) (resp Resp, err error) {
		if err := check(d, ctx, name(req)); err != nil {
			return resp, err
		}
		return op(ctx, req)
	}
}

// hiddenFrom returns a function that reports whether the caller must not learn of a local address.
func (s *Server) hiddenFrom(ctx context.Context) func(covey.Address) bool {
	c := CallerOf(ctx)
	d := &scope{s, c.Domains}
	return func(a covey.Address) bool { return c.Role == admin.DomainAdmin && d.foreign(naming.Alias(a)) }
}

func nameOf(r admin.Name) string { return r.Name }

// ownPage fills a page from the scope's domains, one after another. Other domains are never read, so
// neither the length of a page nor the time it takes depends on them.
func ownPage[T any](ctx context.Context, d *scope, p admin.Page, op Operation[admin.Page, []T]) ([]T, error) {
	local, only := naming.SplitListed(p.Prefix)
	if only == "" && d.owns(local) {
		only = local
		local = ""
	}
	limit := naming.PageSize
	if p.Limit > 0 {
		limit = min(p.Limit, naming.PageSize)
	}
	list := []T{}
	for _, domain := range d.domains {
		if len(list) == limit || only != "" && d.s.cfg.Directory.DomainName(only) != domain {
			continue
		}
		part, err := op(ctx, admin.Page{
			Prefix: naming.Alias(covey.Address{Local: local, Domain: domain}),
			After:  p.After,
			Limit:  limit - len(list),
			Names:  p.Names,
		})
		if err != nil {
			return nil, err
		}
		list = append(list, part...)
	}
	return list, nil
}

// hideNodes leaves only the fact that some nodes did not respond.
func hideNodes(list []admin.SilentNode) {
	for i := range list {
		list[i] = admin.SilentNode{Reason: "no response"}
	}
}

var errDelegateElsewhere = covey.Errorf(covey.Denied, "%w",
	covey.Bound("only an operator can do that, because the account has access to a mailbox that you do not manage"))

// changeLogin is changeAddress for a change that could let the domain admin log in as the account.
// That would also open the mailboxes and calendars shared with it, so the admin must be able to open those anyway.
func (d *scope) changeLogin(ctx context.Context, name string) error {
	if err := d.changeAddress(ctx, name); err != nil {
		return err
	}
	dir := d.s.cfg.Directory
	addr, _ := naming.ParseAlias(name) // changeAddress has parsed it
	a, err := dir.Lookup(ctx, addr)
	if errors.Is(err, covey.NotFound) {
		return nil
	} else if err != nil {
		return err
	}
	var owners []covey.AccountID
	for _, share := range dir.SharedWith(a.ID) {
		owners = append(owners, share.Owner)
	}
	for _, share := range directory.CalendarsOf(dir).SharedWith(a.ID) {
		owners = append(owners, share.Owner)
	}
	for _, id := range owners {
		owner, err := dir.ByID(ctx, id)
		if err != nil {
			return err
		}
		protected := id != CallerOf(ctx).Account && d.unprotected(ctx, id) != nil
		if !d.owns(owner.Address.Domain) || protected {
			return errDelegateElsewhere
		}
	}
	return nil
}
