// Package domainremoval removes a domain with its accounts, aliases and domain aliases. It keeps no
// state: each call checks the directory and the queues, and removes what is left. It checks no
// permissions, which is the job of package control.
package domainremoval

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
)

const (
	pageSize    = 1000 // accounts or aliases
	concurrency = 8    // removals in flight, so that they share commits
)

// A Service removes domains. All fields are required. It is safe for concurrent use, also for the same domain.
type Service struct {
	Directory *directory.Service

	Outbound   func() queues.OutboundQueue
	LocalQueue func(context.Context, admin.QueueRequest) (admin.QueueAnswer, error)

	InSource      func(context.Context, covey.Address) bool // whether SQL or LDAP has the address
	SendsHostMail func(directory.Account) bool

	// These run the operations for a single object as the caller, with their lifecycle steps and audit entries.
	UserRemove, AliasRemove, DomainRemove func(ctx context.Context, name string) error
}

// A removal is a call of Remove in progress.
type removal struct {
	*Service
	domains           []directory.Domain // the requested one first, and each domain alias after its target
	accounts, aliases atomic.Int64       // removed so far
}

// Remove removes a domain and everything in it. It changes nothing if it can tell that it would not finish.
func (s *Service) Remove(ctx context.Context, req ops.DomainRemoval) (ops.RemovedDomain, error) {
	r := &removal{Service: s}
	if err := r.Directory.CatchUp(ctx); err != nil {
		return ops.RemovedDomain{}, err
	}
	result, err := r.survey(req.Domain)
	if err != nil {
		return result, err
	}
	err = r.checkDependents(ctx)
	if err == nil {
		result.Queued, err = r.checkQueues(ctx, req.Force)
	}
	if err != nil {
		return result, fmt.Errorf("nothing was removed: %w", err)
	}
	if req.DryRun {
		return result, nil
	}
	result.Queued, err = r.removeAll(ctx, req.Force)
	if err != nil {
		return result, fmt.Errorf("the removal of %s is incomplete, and can be repeated: %w", result.Domain, err)
	}
	result.Accounts = r.accounts.Load()
	result.Aliases = r.aliases.Load()
	return result, nil
}

// survey finds the domain and its domain aliases, and counts what they have.
func (r *removal) survey(name string) (ops.RemovedDomain, error) {
	index := directory.DomainIndex{Directory: r.Directory}
	first, ok := index.Lookup(r.Directory.DomainName(name))
	if !ok {
		return ops.RemovedDomain{}, covey.Errorf(covey.NotFound, "unknown domain %.255s: see `covey domain list`", name)
	}
	result := ops.RemovedDomain{Domain: first.Name, Accounts: first.Accounts, Recoverable: r.Directory.Settings().KeepDeleted > 0}
	r.domains = []directory.Domain{first}
	for i := 0; i < len(r.domains); i++ {
		d := r.domains[i]
		result.Aliases += d.Aliases
		if r.Directory.AliasOf(d.Name) != "" { // the catch-all that makes it a domain alias
			result.Aliases--
		}
		for _, name := range r.Directory.DomainAliases(d.Name) {
			if alias, ok := index.Lookup(name); ok && !r.includes(name) {
				r.domains = append(r.domains, alias)
				result.DomainAliases = append(result.DomainAliases, name)
			}
		}
	}
	return result, nil
}

// includes reports whether a domain is one of those being removed.
func (r *removal) includes(name string) bool {
	name = r.Directory.DomainName(name)
	return slices.ContainsFunc(r.domains, func(d directory.Domain) bool { return d.Name == name })
}

// removeAll starts with the accounts, so that an interrupted removal has lost as little as possible:
// unlike aliases, they can be recovered.
func (r *removal) removeAll(ctx context.Context, force bool) (queued bool, err error) {
	// Only the first few notices are shown, and those about the domain matter most.
	var minor []string
	deferNotices := notice.With(ctx, func(text string) { minor = append(minor, text) })
	defer func() {
		for _, text := range minor {
			notice.Add(ctx, text)
		}
	}()
	if err := r.removeContents(deferNotices); err != nil {
		return false, err
	}
	// The accounts and aliases may have sent mail since the first check, and it still needs the domain's keys.
	queued, err = r.checkQueues(ctx, force)
	if err != nil {
		return false, err
	}
	if queued {
		r.leaveQueued(ctx)
	}
	for _, d := range slices.Backward(r.domains) {
		if !r.exists(d) {
			continue
		}
		if err := r.DomainRemove(ctx, d.Name); err != nil && !errors.Is(err, covey.NotFound) {
			return queued, err
		}
	}
	return queued, nil
}

func (r *removal) removeContents(ctx context.Context) error {
	err := r.eachAccountPage(func(page []directory.Account) error {
		return removeEach(ctx, page, &r.accounts, func(a directory.Account) error { return r.UserRemove(ctx, a.Address.String()) })
	})
	if err != nil {
		return err
	}
	return r.eachAliasPage(func(page []directory.Alias) error {
		return removeEach(ctx, page, &r.aliases, func(a directory.Alias) error { return r.AliasRemove(ctx, a.String()) })
	})
}

// removeEach removes the items of a page, and counts those that no other request has removed first.
func removeEach[T any](ctx context.Context, page []T, count *atomic.Int64, remove func(T) error) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, item := range page {
		group.Go(func() error {
			if err := failed.Err(); err != nil {
				return err
			}
			err := remove(item)
			if errors.Is(err, covey.NotFound) {
				return nil
			}
			if err == nil {
				count.Add(1)
			}
			return err
		})
	}
	return group.Wait()
}

// exists reports whether a domain is still the one that the request found. A concurrent request may have
// removed it, and its name may already be another customer's.
func (r *removal) exists(d directory.Domain) bool {
	return r.Directory.Local(d.Name) && r.Directory.DomainCreated(d.Name).Equal(d.Created)
}

func (r *removal) eachAccountPage(fn func([]directory.Account) error) error {
	d := r.domains[0]
	for p := (directory.Page{Domain: d.Name, Limit: pagesize.Of(pageSize)}); ; {
		page, err := r.Directory.Accounts(p)
		if !r.exists(d) {
			return nil
		}
		if err != nil || len(page) == 0 {
			return err
		}
		p.After = page[len(page)-1].Address
		if err := fn(page); err != nil {
			return err
		}
	}
}

// eachAliasPage leaves out the catch-all that makes a domain a domain alias. It is removed with that
// domain, so that a repeated request still finds the domain.
func (r *removal) eachAliasPage(fn func([]directory.Alias) error) error {
	for _, d := range r.domains {
		p := directory.Page{Domain: d.Name, Limit: pagesize.Of(pageSize)}
		if r.Directory.AliasOf(d.Name) != "" {
			p.After = covey.Address{Domain: d.Name}
		}
		for {
			page, err := r.Directory.Aliases(p)
			if !r.exists(d) || err == nil && len(page) == 0 {
				break
			}
			if err == nil {
				err = fn(page)
			}
			if err != nil {
				return err
			}
			p.After = page[len(page)-1].Address
		}
	}
	return nil
}
