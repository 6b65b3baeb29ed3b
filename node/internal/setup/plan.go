package setup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// A plan holds the changes that make the cluster agree with a file, in the order in which they depend
// on each other.
type plan struct {
	*Applier
	grantRoles bool
	past       *history // nil except for the first set-up

	problems setupfile.Problems
	skipped  []setupfile.Skip
	steps    []*step
	prepare  func(context.Context) error // runs before the steps; may be nil

	sites []autoconfig.Settings // the listeners of the nodes; nil until an invitation needs them

	// The cluster as it will be. Names are in the form that the directory stores.
	settings   admin.Settings
	declared   map[covey.Address]int // the line of each account and alias
	newDomains map[string]bool
	created    map[covey.Address]bool            // accounts and aliases, in NFC
	targets    map[covey.Address][]covey.Address // of the aliases that are created or changed
	limits     *directory.PlanForecast
	routes     []routing.Route // those that are created or changed
}

// A step is one admin operation.
type step struct {
	setupfile.Change
	run func(context.Context) error
}

func newPlan(ctx context.Context, a *Applier, r setupfile.Request, past *history) (*plan, error) {
	p := &plan{
		Applier: a, grantRoles: r.GrantRoles, past: past,
		declared: make(map[covey.Address]int), newDomains: make(map[string]bool),
		created: make(map[covey.Address]bool), targets: make(map[covey.Address][]covey.Address),
	}
	doc := r.Document
	others, loginDomain := p.cutLoginDomain(doc)
	others, postmaster := p.cutPostmaster(ctx, others)
	if err := p.planSettings(ctx, others); err != nil {
		return nil, err
	}
	p.planDomains(ctx, doc.Domains)
	p.forecastLimits(doc.Domains)
	p.planLoginDomain(loginDomain)
	for _, account := range doc.Accounts {
		p.planAccount(ctx, account)
	}
	applications, otherRoutes := cutApplications(doc.Routes) // an alias may lead to an application
	p.planRoutes(ctx, applications)
	p.planAliases(ctx, doc.Aliases)
	p.planPostmaster(ctx, postmaster)
	p.planRoutes(ctx, otherRoutes)
	p.planRules(doc.Rules)
	if doc.Backup != nil {
		p.planBackup(ctx, doc.Backup)
	}
	return p, p.problems.Err(doc.Name)
}

// stepTimeout limits an operation that the caller can no longer cancel.
const stepTimeout = 30 * time.Second

// execute runs the steps until one fails, and adds those that succeed to result.
func (p *plan) execute(ctx context.Context, result *setupfile.Result) error {
	if p.prepare != nil {
		if err := p.prepare(ctx); err != nil {
			return err
		}
	}
	for i, s := range p.steps {
		// An interrupt takes effect between accounts, because the next run would take a half-finished
		// account for an existing one, and withhold its role and its invitation.
		continuesAccount := i > 0 && s.Kind == setupfile.KindAccount && p.steps[i-1].Name == s.Name
		if ctx.Err() != nil && !continuesAccount {
			return ctx.Err()
		}
		if err := p.runStep(ctx, s); err != nil {
			return fmt.Errorf("line %d: %s: %w", s.Line, s.Change, err)
		}
		result.Changes = append(result.Changes, s.Change)
	}
	return nil
}

func (p *plan) runStep(ctx context.Context, s *step) error {
	if s.Kind == setupfile.KindAccount && p.past == nil { // the first set-up resumes, and must not delay a shutdown
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
		defer cancel()
	}
	return s.run(ctx)
}

// addStep plans a call of an admin operation.
func addStep[Req, Resp any](p *plan, c setupfile.Change, op ops.Op[Req, Resp], req Req) {
	p.steps = append(p.steps, &step{c, func(ctx context.Context) error {
		_, err := control.Run(ctx, p.Control, op, req)
		return err
	}})
}

func (p *plan) skip(line int, format string, args ...any) {
	p.skipped = append(p.skipped, setupfile.Skip{Line: line, Reason: fmt.Sprintf(format, args...)})
}

// validate runs a change of the directory as a dry run, and records its rejection as a problem.
func (p *plan) validate(ctx context.Context, line int, change func(context.Context) error) {
	err := change(dryrun.With(ctx))
	if err != nil && !errors.Is(err, dryrun.ErrValid) {
		p.problems.Add(line, "%v", err)
	}
}

// declare returns the stored form of an account's or alias's address. It returns false if the entry is
// invalid, or is not to be applied.
func (p *plan) declare(f setupfile.Field[string]) (covey.Address, bool) {
	addr := p.canonical(f.Value)
	if first, ok := p.declared[addr]; ok {
		p.problems.Add(f.Line, "%s is also declared on line %d", f.Value, first)
		return addr, false
	}
	p.declared[addr] = f.Line
	if p.past.changedByHand(nameOf(addr)) {
		p.skip(f.Line, "%s was changed by hand, and is left as it is", f.Value)
		return addr, false
	}
	return addr, p.requireDomain(f.Line, addr.Domain)
}

// canonical returns the stored form of an address that setupfile has validated.
func (p *plan) canonical(text string) covey.Address { return canonical(p.Directory.DomainName, text) }

func canonical(domainName func(string) string, text string) covey.Address {
	addr, _ := setupfile.ParseAlias(text) // the operations reject the zero address
	addr = addr.Key()
	addr.Domain = domainName(addr.Domain)
	return addr
}

// nameOf formats an address, with @domain for an empty local part.
func nameOf(addr covey.Address) string {
	if addr.Local == "" {
		return "@" + addr.Domain
	}
	return addr.String()
}

// difference describes the change of a field.
func difference[T any](key string, from, to T) string {
	return fmt.Sprintf("%s %v -> %v", key, from, to)
}
