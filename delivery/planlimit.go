package delivery

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// A planLimiter limits how many recipients in other domains a whole domain reaches per hour; see
// directory.Plan. Like a rateLimiter, it counts in memory on each node. Its key is the domain's name, so
// nothing that happens to an account resets a count.
//
// A recipient that a user names is checked at RCPT and counted before the commit. One that an alias,
// a forward or a redirect adds is counted when it is delivered, and waits in the queue until then.
type planLimiter struct {
	cfg *Config
	hourlyCounts[planKey]
}

// A planKey names a count.
type planKey struct {
	domain string
	held   bool // the count of what the domain's held accounts send to other local domains
}

// A charge is a number of recipients that count against a limit. A limit of 0 means unlimited.
type charge struct {
	planKey
	limit, recipients int
}

// maxHeldLocalRecipients is the number of recipients in other local domains that a domain's held accounts
// can reach per hour. A hold does not stop local mail, so that the user can ask the provider for help.
const maxHeldLocalRecipients = 20

var (
	errHeldFlood = covey.Errorf(covey.Limit, "%w", covey.Bound("your account is on hold, and can send only a few messages to other domains on this server"))

	// errOverPlan keeps a local copy in the outbound queue. Its text is the reply that stops it from expiring.
	errOverPlan = covey.Errorf(covey.Unavailable, storage.OverLimitReply)
)

func (l *planLimiter) hosting() directory.Hosting {
	return directory.Hosting{Directory: l.cfg.Forward.Directory}
}

// chargeFor returns the charge for one recipient of a domain's mail.
func (l *planLimiter) chargeFor(domain string) charge {
	if l.cfg.Forward == nil {
		return charge{}
	}
	key, limit := l.hosting().HourlyLimit(domain)
	return charge{planKey{domain: key}, limit, 1}
}

// charges returns what a user's message to some addresses counts against.
func (l *planLimiter) charges(user directory.Account, to []covey.Address) []charge {
	user = user.Actor()
	domain := user.Address.Domain
	if l.cfg.Forward == nil || !l.hosting().HasPlan(domain) {
		return nil
	}
	all := l.chargeFor(domain)
	all.recipients = 0
	local := charge{planKey: planKey{domain, true}}
	if l.cfg.Forward.Directory.SendHold(user.ID).Active() {
		local.limit = maxHeldLocalRecipients
	}
	for _, address := range to {
		switch {
		case address.Domain == "": // <postmaster>
		case !l.hosting().Delivers(address.Domain):
			all.recipients++
		case !l.hosting().SameDomain(domain, address.Domain):
			all.recipients++
			local.recipients++
		}
	}
	return slices.DeleteFunc([]charge{all, local}, func(c charge) bool { return c.limit == 0 || c.recipients == 0 })
}

func addressesOf(rcpts []Recipient, more ...covey.Address) []covey.Address {
	for i := range rcpts {
		more = append(more, rcpts[i].Address)
	}
	return more
}

// checkNext returns an error unless a user may add a recipient to a transaction. The user may be nil.
func (l *planLimiter) checkNext(user *directory.Account, to covey.Address, earlier []Recipient) error {
	if user == nil || len(l.charges(*user, []covey.Address{to})) == 0 {
		return nil
	}
	return l.check(l.charges(*user, addressesOf(earlier, to))...)
}

// admit counts the recipients that a user has named, and then the members that still fit, which it marks
// in a copy of e.Recipients. The caller must call settle with the result of the whole delivery.
func (l *planLimiter) admit(e *Envelope, p *plan) (settle func(error), err error) {
	now := l.cfg.Now()
	var taken []charge
	if e.Submission != nil {
		taken = l.charges(e.Submission.Account, addressesOf(e.Recipients))
	}
	if err := l.take(taken...); err != nil {
		return nil, err
	}
	if !p.queueAll && slices.ContainsFunc(e.Recipients, leadsToOtherDomains) {
		e.Recipients = slices.Clone(e.Recipients) // the original is the caller's
		for i := range e.Recipients {
			taken = append(taken, l.limitMembers(&e.Recipients[i]))
		}
	}
	return func(err error) {
		if len(taken) > 0 && (err != nil || !p.mayHaveStored()) {
			l.refund(now, taken...)
		}
	}, nil
}

// mayHaveStored reports whether a shard has, or may have, stored a committed message for the first time.
func (p *plan) mayHaveStored() bool {
	return slices.ContainsFunc(p.parts, func(d part) bool {
		return !d.resend && (d.hasMessage() || d.queued || errors.Is(d.err, covey.Unknown))
	})
}

// check returns an error if one of the charges is over its limit.
func (l *planLimiter) check(charges ...charge) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkLocked(charges)
}

// take is like check, but also counts the charges if all of them are allowed.
func (l *planLimiter) take(charges ...charge) error {
	if len(charges) == 0 { // keep the lock off the path of all other mail
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(charges); err != nil {
		return err
	}
	for _, c := range charges {
		l.usageLocked(c.planKey, l.cfg.Now()).add(c.recipients)
	}
	return nil
}

func (l *planLimiter) checkLocked(charges []charge) error {
	for _, c := range charges {
		used := l.usageLocked(c.planKey, l.cfg.Now())
		if used.check(c.recipients, c.limit) == nil {
			continue
		}
		if c.held { // the hold has been reported to the operator
			return errHeldFlood
		}
		if used.logged != used.at {
			used.logged = used.at
			l.cfg.Forward.Logger.Warn("limit reached", "limit", "covey domain set --hourly-recipients", "at", c.limit, "domain", c.domain)
		}
		return covey.Errorf(covey.Limit, "%w", &AllowanceError{Most: c.limit, Domain: c.domain})
	}
	return nil
}

// refund undoes take, but never by more than was counted at the given time.
func (l *planLimiter) refund(taken time.Time, charges ...charge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range charges {
		l.usageLocked(c.planKey, l.cfg.Now()).remove(c.recipients, taken)
	}
}

// queuedCharges returns the charges of a user's message in the outbound queue.
func (l *planLimiter) queuedCharges(ctx context.Context, m *storage.OutgoingMessage) []charge {
	if l.cfg.Forward == nil {
		return nil
	}
	user, err := l.cfg.Forward.Directory.ByID(ctx, m.Account)
	if err != nil {
		return nil
	}
	var list []covey.Address
	for _, r := range m.Recipients {
		if to, err := covey.ParseSender(r.Address); err == nil && !r.Forwarded() {
			list = append(list, to)
		}
	}
	return l.charges(user, list)
}

// checkResubmit returns the error that a queued message would get if it were refunded and submitted again.
func (l *planLimiter) checkResubmit(ctx context.Context, m *storage.OutgoingMessage) error {
	charges := l.queuedCharges(ctx, m)
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range charges {
		c := &charges[i]
		for _, count := range l.usageLocked(c.planKey, l.cfg.Now()).around(m.Time) {
			c.recipients -= min(c.recipients, *count)
		}
	}
	return l.checkLocked(charges)
}

func leadsToOtherDomains(r Recipient) bool {
	other := func(t directory.Account) bool { return t.Address.Domain != r.Address.Domain }
	return !r.fallback && !r.bounceOnly && slices.ContainsFunc(r.Targets, other)
}

// limitMembers counts the accounts in other domains to which a recipient's alias or forwarding leads, and
// returns their charge. Those over the limit are marked as waiting. A copy that waits for any reason is
// counted later, by admitQueued.
func (l *planLimiter) limitMembers(r *Recipient) (taken charge) {
	if !leadsToOtherDomains(*r) {
		return charge{}
	}
	one := l.chargeFor(r.Address.Domain)
	if one.limit == 0 {
		return charge{}
	}
	taken.planKey = one.planKey
	over := make(map[covey.AccountID]error)
	for _, t := range r.Targets {
		waits := r.shared && (r.full[t.ID] != nil || t.Migrating)
		if waits || l.hosting().SameDomain(r.Address.Domain, t.Address.Domain) {
			continue
		}
		if l.take(one) == nil {
			taken.recipients++
		} else {
			over[t.ID] = errOverPlan
		}
	}
	if len(over) > 0 {
		maps.Copy(over, r.full)
		r.full = over
		r.shared = true
	}
	return taken
}

// admitQueued counts the redirects and waiting members among the local recipients of a queued message, and
// then each recipient's own members. It sets the error of each recipient that has to wait.
func (l *planLimiter) admitQueued(m *storage.OutgoingMessage, rcpts []Recipient, errs []error) {
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if r.Forwarded() && !r.CountedAsForward() && !errors.Is(errs[i], covey.NotFound) {
			via, _ := covey.ParseSender(r.Forward.Via) // both were valid when they were queued
			to, _ := covey.ParseSender(r.Address)
			c := l.chargeFor(via.Domain)
			if c.limit > 0 && !l.hosting().SameDomain(via.Domain, to.Domain) && l.take(c) != nil {
				errs[i] = errOverPlan
			}
		}
		if errs[i] == nil && r.Forward.Member == 0 {
			l.limitMembers(&rcpts[i])
		}
	}
}
