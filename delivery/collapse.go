package delivery

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/storage"
)

// The members of a large list take megabytes, and the sender decides how long a transaction stays
// open. Charging them for that time would let idle connections stop all mail to lists. RCPT therefore
// checks the members and drops them, and Deliver expands the list again once it has the whole message.
// Both steps reserve their memory, and neither waits for the sender.

const (
	// maxKept is the number of destinations up to which a transaction keeps its lists expanded. The
	// memory of the connection covers them.
	maxKept = 64

	// lookupBytes covers the expansion of the largest list, and the check of its author.
	lookupBytes = directory.MaxMembers * 512

	// destinationBytes covers one destination during delivery: its account, its header fields, and
	// its part of a command.
	destinationBytes = 2 << 10

	// expansionPortion is the divisor of Config.ExpansionMemory for lookups, and again for deliveries.
	// They are separate, so that a flood of RCPT commands cannot stall messages that have been read.
	expansionPortion = 4
)

// A listExpander expands large lists within the memory budget.
type listExpander struct {
	s                            *Service
	lookupMemory, deliveryMemory *memory.Portion // of Config.ExpansionMemory
}

// A collapsedList is what a transaction needs to know about a recipient until it is expanded again.
type collapsedList struct {
	shards    []covey.ShardID // where the message may be needed
	size      int             // see Recipient.size
	targets   int
	forwards  int
	outbound  bool  // see Envelope.IsOutbound
	authorErr error // why the user may not post to it
}

var errListChanged = covey.Errorf(covey.Unavailable, "a list changed while the message was being received")

// RecipientFor is like Recipient for the next recipient of a transaction. The user is nil if the
// sender has not logged in. Otherwise a full, migrating or unreachable account is accepted too, and
// a pending domain is external.
//
// For a list, the result may have no Targets, and Deliver then looks them up. If there is no memory
// to expand a list, the error is Unavailable.
func (s *Service) RecipientFor(ctx context.Context, to covey.Address, user *directory.Account, earlier []Recipient) (Recipient, error) {
	if err := s.plans.checkNext(user, to, earlier); err != nil {
		return Recipient{}, err
	}
	if err := s.cfg.Forward.checkActivated(to); user != nil && err != nil {
		return Recipient{}, err
	}
	held := s.lists.lookupMemory.OnDemand(lookupBytes)
	defer held.Release()
	ctx = held.Attach(ctx)
	resolve := s.Recipient
	if user != nil {
		resolve = s.checks.submittedRecipient
	}
	r, err := resolve(ctx, to)
	if err == nil {
		err = s.backlog.check(&r)
	}
	if err != nil {
		return Recipient{}, err
	}
	tooMany := r.size() > 2 && r.size()+totalSize(earlier) > maxKept // two are a mailbox and its forward
	if !tooMany && !held.Reserved() {
		return r, nil
	}
	short := r.collapse()
	if user != nil {
		short.collapsed.authorErr = r.checkAuthor(ctx, author{account: user.ID})
	}
	return short, nil
}

// size returns the number of accounts and addresses that r holds when it is expanded.
func (r *Recipient) size() int {
	if r.collapsed != nil {
		return r.collapsed.size
	}
	n := len(r.Targets) + len(r.forwards) + len(r.restricted)
	if r.direct != nil {
		n += len(r.direct.Accounts) + len(r.direct.External)
	}
	return n
}

func totalSize(rcpts []Recipient) (n int) {
	for i := range rcpts {
		n += rcpts[i].size()
	}
	return n
}

func isCollapsed(r Recipient) bool { return r.collapsed != nil }

// collapse returns r without its destinations.
func (r *Recipient) collapse() Recipient {
	alone := Envelope{Recipients: []Recipient{*r}}
	c := &collapsedList{size: r.size(), targets: len(r.Targets), forwards: len(r.forwards), outbound: alone.IsOutbound()}
	c.addShards(r)
	c.addShards(r.ifSpam)
	restricted := slices.Clone(r.restricted[:min(len(r.restricted), 1)]) // Admit asks only if there is one
	return Recipient{Address: r.Address, route: route{collapsed: c, restricted: restricted, bounceOnly: r.bounceOnly, sendOnly: r.sendOnly, shared: r.shared, down: r.down}}
}

// addShards adds the shards of a recipient, which may be nil.
func (c *collapsedList) addShards(r *Recipient) {
	if r == nil {
		return
	}
	add := func(id covey.ShardID) {
		if !slices.Contains(c.shards, id) {
			c.shards = append(c.shards, id)
		}
	}
	for _, t := range r.Targets {
		add(t.Shard)
	}
	if r.aliasForwards() || r.awaits != 0 {
		id, _ := r.forwardShard()
		add(id)
	}
}

// addCollapsed adds an empty part for each shard that the collapsed recipients need, so that the
// message is uploaded to it.
func (p *plan) addCollapsed(e Envelope) {
	for i := range e.Recipients {
		switch c := e.Recipients[i].collapsed; {
		case c == nil:
		case p.queueAll:
			p.index(e.Submission.Account.Shard)
		default:
			for _, id := range c.shards {
				p.index(id)
			}
		}
	}
}

// replan expands the collapsed recipients of a message that has been uploaded to the given shards, and
// returns its final plans. It reserves held first.
func (l *listExpander) replan(ctx context.Context, e *Envelope, uploaded []covey.ShardID, held *memory.OnDemand) (*plan, *spamPlan, error) {
	if e.Verdict != nil { // it can wait for the sender's name servers
		v, err := e.Verdict(ctx)
		if err != nil {
			return nil, nil, err
		}
		e.Verdict = func(context.Context) (*inbound.Verdict, error) { return v, nil }
	}
	if err := held.Reserve(ctx); err != nil {
		return nil, nil, err
	}
	e.Recipients = slices.Clone(e.Recipients) // the caller keeps the original beyond the reservation
	for i := range e.Recipients {
		if err := l.expandAgain(ctx, &e.Recipients[i]); err != nil {
			return nil, nil, err
		}
	}
	p, err := l.s.makePlan(*e)
	if err != nil {
		return nil, nil, err
	}
	ifSpam, shards := p.planSpam(*e)
	if slices.ContainsFunc(shards, func(id covey.ShardID) bool { return !slices.Contains(uploaded, id) }) {
		return nil, nil, errListChanged
	}
	return p, ifSpam, nil
}

// expandAgain restores the destinations of r if it is collapsed. All errors are temporary, so that an
// address that no longer exists is rejected on its own when the sender retries.
func (l *listExpander) expandAgain(ctx context.Context, r *Recipient) error {
	if r.collapsed == nil {
		return nil
	}
	now, err := l.s.expand(ctx, r.Address)
	if err == nil {
		now.down = r.down
		now.shared = now.shared || r.shared
		l.s.checks.findFullAccounts(&now)
		err = l.s.checks.addSpamRoute(ctx, r.Address, &now)
	}
	if err != nil {
		return covey.Errorf(covey.Unavailable, "expand %s again: %v", r.Address, err)
	}
	if now.size() > r.size()+maxKept { // it has outgrown the reservation
		return errListChanged
	}
	r.Targets, r.route = now.Targets, now.route
	return nil
}

// largestDelivery prepares the reservation for a recipient that may turn out to be a list of any size.
func (l *listExpander) largestDelivery() *memory.OnDemand {
	return l.deliveryMemory.OnDemand(directory.MaxMembers * destinationBytes)
}

// reserveQueued returns the reservation for delivering a queued message. It is already made if the
// queue has recorded many destinations, and is otherwise left to their expansion.
func (l *listExpander) reserveQueued(ctx context.Context, m *storage.OutgoingMessage) (*memory.OnDemand, error) {
	n := 0
	for i := range m.Recipients {
		if to := m.Recipients[i].Forward.Resolution; to != nil {
			n += len(to.Accounts) + len(to.External)
		}
	}
	if n <= maxKept {
		return l.largestDelivery(), nil
	}
	n += directory.MaxMembers // for inOtherDomains, because a reservation cannot grow
	held := l.deliveryMemory.OnDemand(int64(n) * destinationBytes)
	return held, held.Reserve(ctx)
}
