package delivery

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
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

	mu    sync.Mutex // guards the fields below
	used  map[planKey]*planUsage
	swept int64 // the period in which idle domains were last removed
}

// A planKey names a count.
type planKey struct {
	domain string
	held   bool // the count of what the domain's held accounts send to other local domains
}

type planUsage struct {
	usage
	logged int64 // the period in which the limit was last logged
}

// A charge is a number of recipients that count against a limit.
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

// chargeFor returns the charge for one recipient of a domain's mail. Its limit is 0 if there is none.
func (l *planLimiter) chargeFor(domain string) charge {
	if l.cfg.Forward == nil {
		return charge{}
	}
	key, limit := l.hosting().HourlyLimit(domain)
	return charge{planKey{domain: key}, limit, 1}
}

// isOutside reports whether an address is in neither a domain nor one of its active domain aliases.
func (l *planLimiter) isOutside(domain string, to covey.Address) bool {
	if to.Domain == "" || to.Domain == domain { // <postmaster> has no domain
		return false
	}
	return !l.hosting().SameDomain(domain, to.Domain) || l.hosting().Pending(to.Domain)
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
		if !l.isOutside(domain, address) {
			continue
		}
		all.recipients++
		if l.hosting().Delivers(address.Domain) {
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
	charges := l.charges(*user, addressesOf(earlier, to))
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkLocked(charges)
}

// admit counts the recipients that a user has named. The caller must call undo if nothing is sent.
func (l *planLimiter) admit(e Envelope) (undo func(), err error) {
	if e.Submission == nil {
		return func() {}, nil
	}
	now := l.cfg.Now()
	charges := l.charges(e.Submission.Account, addressesOf(e.Recipients))
	return func() { l.refund(now, charges...) }, l.take(charges...)
}

// take counts all of the charges, or none if one of them is over its limit.
func (l *planLimiter) take(charges ...charge) error {
	charges = slices.DeleteFunc(slices.Clone(charges), func(c charge) bool { return c.limit == 0 })
	if len(charges) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(charges); err != nil {
		return err
	}
	for _, c := range charges {
		l.usageLocked(c.planKey).add(c.recipients)
	}
	return nil
}

func (l *planLimiter) checkLocked(charges []charge) error {
	for _, c := range charges {
		used := l.usageLocked(c.planKey)
		if used.total()+c.recipients <= c.limit {
			continue
		}
		if used.logged != used.at {
			used.logged = used.at
			l.cfg.Forward.Logger.Warn("limit reached", "limit", c.setting(), "at", c.limit, "domain", c.domain)
		}
		return c.err()
	}
	return nil
}

func (c charge) setting() string {
	if c.held {
		return "local recipients of held accounts"
	}
	return "covey domain set --hourly-recipients"
}

func (c charge) err() error {
	switch {
	case c.held:
		return errHeldFlood
	case c.recipients > c.limit: // waiting would not help
		return covey.Errorf(covey.Limit, "%w",
			covey.Boundf("your domain can send to %d recipients in other domains per hour, so the rest need another message", c.limit))
	}
	return covey.Errorf(covey.Limit, "%w", &AllowanceError{Most: c.limit, Domain: c.domain})
}

// refund undoes take, but never by more than was counted at the given time.
func (l *planLimiter) refund(taken time.Time, charges ...charge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range charges {
		for _, count := range l.usageLocked(c.planKey).around(taken) {
			n := min(c.recipients, *count)
			*count -= n
			c.recipients -= n
		}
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
		for _, count := range l.usageLocked(c.planKey).around(m.Time) {
			c.recipients -= min(c.recipients, *count)
		}
	}
	return l.checkLocked(charges)
}

// usageLocked returns a count of the last hour. Only the domains that have sent in that hour take memory.
func (l *planLimiter) usageLocked(key planKey) *planUsage {
	period := l.cfg.Now().Unix() / int64(periodLength/time.Second)
	if l.swept != period {
		l.swept = period
		maps.DeleteFunc(l.used, func(_ planKey, u *planUsage) bool {
			u.advance(period)
			return u.total() == 0
		})
	}
	if l.used[key] == nil {
		l.used[key] = &planUsage{usage: usage{at: period}}
	}
	return l.used[key]
}

// limitMembers counts the accounts in other domains to which the recipients' aliases and forwarding lead.
// It returns the recipients with those accounts marked as waiting that are over the limit.
func (l *planLimiter) limitMembers(rcpts []Recipient) []Recipient {
	result := rcpts
	for i := range rcpts {
		over := l.takeMembers(&rcpts[i])
		if len(over) == 0 {
			continue
		}
		if &result[0] == &rcpts[0] { // the original is the caller's
			result = slices.Clone(rcpts)
		}
		maps.Copy(over, rcpts[i].full)
		result[i].full = over
		result[i].shared = true
	}
	return result
}

// takeMembers counts one recipient's accounts, and returns those that must wait. A copy that waits for any
// reason is left to admitQueued.
func (l *planLimiter) takeMembers(r *Recipient) (over map[covey.AccountID]error) {
	domain := r.Address.Domain
	foreign := func(t directory.Account) bool { return t.Address.Domain != domain }
	if r.fallback || r.bounceOnly || !slices.ContainsFunc(r.Targets, foreign) {
		return nil
	}
	c := l.chargeFor(domain)
	if c.limit == 0 {
		return nil
	}
	over = make(map[covey.AccountID]error)
	for _, t := range r.Targets {
		waits := r.shared && (r.full[t.ID] != nil || t.Migrating)
		if !waits && l.isOutside(domain, t.Address) && l.take(c) != nil {
			over[t.ID] = errOverPlan
		}
	}
	return over
}

// admitQueued counts the local recipients of a queued message that a redirect or a waiting member stands
// for, and then their own members. It sets the error of each recipient that has to wait.
func (l *planLimiter) admitQueued(m *storage.OutgoingMessage, rcpts []Recipient, errs []error) {
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if r.Forwarded() && !r.CountedAsForward() && !errors.Is(errs[i], covey.NotFound) {
			via, _ := covey.ParseSender(r.Forward.Via) // both were valid when they were queued
			to, _ := covey.ParseSender(r.Address)
			if c := l.chargeFor(via.Domain); c.limit > 0 && l.isOutside(via.Domain, to) && l.take(c) != nil {
				errs[i] = errOverPlan
			}
		}
		if errs[i] == nil && r.Forward.Member == 0 {
			rcpts[i] = l.limitMembers(rcpts[i : i+1])[0]
		}
	}
}

// allowForward counts an external forward, unless the domain is over its limit or allowed returns false.
func (l *planLimiter) allowForward(f storage.Forward, allowed func() bool) bool {
	via, _ := covey.ParseSender(f.Via) // it was valid when it was queued
	c := l.chargeFor(via.Domain)
	if c.limit == 0 {
		return allowed()
	}
	now := l.cfg.Now()
	if l.take(c) != nil {
		return false
	}
	if !allowed() {
		l.refund(now, c)
		return false
	}
	return true
}
