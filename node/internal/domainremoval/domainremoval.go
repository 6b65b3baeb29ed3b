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
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
)

const (
	pageSize    = 1000 // accounts or aliases
	concurrency = 8    // removals in flight, so that they share commits
	maxPasses   = 5    // over a domain that keeps getting new accounts or aliases
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service

	Outbound   func() queues.OutboundQueue
	LocalQueue func(context.Context, admin.QueueRequest) (admin.QueueAnswer, error)

	InSource      func(context.Context, covey.Address) bool // whether SQL or LDAP has the address
	SendsHostMail func(directory.Account) bool

	// These run the operations for a single object as the caller, with their lifecycle steps and audit entries.
	UserRemove, AliasRemove, DomainRemove func(ctx context.Context, name string) error
}

// A Service removes domains. It is safe for concurrent use, also for the same domain.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg} }

// A removal is a call of Remove in progress.
type removal struct {
	Config
	domains           []directory.Domain // the requested one first, and each domain alias after its target
	accounts, aliases atomic.Int64       // removed so far
}

// Remove removes a domain and everything in it. It changes nothing if it can tell that it would not finish.
func (s *Service) Remove(ctx context.Context, req ops.DomainRemoval) (ops.RemovedDomain, error) {
	r := &removal{Config: s.cfg}
	if err := r.Directory.CatchUp(ctx); err != nil {
		return ops.RemovedDomain{}, err
	}
	result, err := r.survey(req.Domain)
	if err != nil {
		return result, err
	}
	if err := r.checkDependents(ctx); err != nil {
		return result, err
	}
	queued := r.checkQueues(ctx)
	if queued != nil && !req.Force {
		return result, queued
	}
	result.Queued = queued != nil
	if req.DryRun {
		return result, nil
	}
	if result.Queued {
		r.leaveQueued(ctx)
	}
	err = r.removeAll(ctx)
	result.Accounts = r.accounts.Load()
	result.Aliases = r.aliases.Load()
	return result, err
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
func (r *removal) removeAll(ctx context.Context) error {
	name := r.domains[0].Name
	for pass := 1; ; pass++ {
		err := r.removeOnce(ctx)
		if err == nil {
			return nil
		}
		notEmpty := errors.Is(err, covey.Denied)
		if !notEmpty || pass == maxPasses {
			return fmt.Errorf("the removal of %s is incomplete, and can be repeated: %w", name, err)
		}
		// The customer's admin is still creating accounts or aliases, which a suspension stops. It is
		// rejected during an upgrade, and then the next pass may succeed anyway.
		_ = directory.Options{Directory: r.Directory}.ChangeDomain(ctx, name, map[string]string{option.Suspended: option.On})
	}
}

func (r *removal) removeOnce(ctx context.Context) error {
	err := r.eachAccountPage(r.domains[0], func(page []directory.Account) error {
		return removeEach(ctx, page, &r.accounts, func(a directory.Account) error { return r.UserRemove(ctx, a.Address.String()) })
	})
	if err != nil {
		return err
	}
	for _, d := range slices.Backward(r.domains) {
		err := r.eachAliasPage(d, func(page []directory.Alias) error {
			return removeEach(ctx, page, &r.aliases, func(a directory.Alias) error { return r.AliasRemove(ctx, a.String()) })
		})
		if err == nil && r.exists(d) {
			err = r.DomainRemove(ctx, d.Name)
		}
		if err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	return nil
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

func (r *removal) eachAccountPage(d directory.Domain, fn func([]directory.Account) error) error {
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

// eachAliasPage leaves out the catch-all that makes d a domain alias. It is removed with d, so that a
// repeated request still finds d.
func (r *removal) eachAliasPage(d directory.Domain, fn func([]directory.Alias) error) error {
	p := directory.Page{Domain: d.Name, Limit: pagesize.Of(pageSize)}
	if r.Directory.AliasOf(d.Name) != "" {
		p.After = covey.Address{Domain: d.Name}
	}
	for {
		page, err := r.Directory.Aliases(p)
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
