package delivery

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/srs"
	"github.com/covey-mail/covey/storage"
)

// ForwardConfig configures forwarding and lists. Config.Outgoing must be set too.
type ForwardConfig struct {
	Directory *directory.Service
	Logger    *slog.Logger // for the mail log

	// ClusterLists returns what the operator's cluster-wide lists say about a checked message. It is
	// optional.
	ClusterLists func(sender covey.Address, summary *message.Summary, d inbound.Decision) inbound.Personal

	// Hostnames returns the names with which the cluster's nodes greet remote servers. It is optional.
	Hostnames func() []string

	// VerifyRecipient returns NotFound if an application does not have an address, and Unavailable if that
	// is not known. If it is nil, applications have every address.
	VerifyRecipient func(context.Context, covey.Address) error
}

// A route is what a local recipient has besides its accounts. It is immutable after RCPT.
type route struct {
	forwards   []directory.Forward
	restricted []covey.Address    // see directory.Expansion
	directory  *directory.Service // checks the author for a restricted alias
	bounceOnly bool               // an SRS address
	sendOnly   bool               // see directory.Expansion
	late       bool               // resolved by a lateForward

	// localForward is true if an account forwards to a local address. Spam then goes to ifSpam, unless
	// that is nil, and direct has the destinations before any account's forwarding.
	localForward bool
	direct       *directory.Expansion
	ifSpam       *Recipient

	members []directory.Account // of a queued recipient, before any account's forwarding

	// fallback is true if the address has no mailbox. Its only target, if any, is then the
	// postmaster, who gets the mail that is not forwarded.
	fallback bool
	awaits   storage.Awaited // set if the address has no destination at all

	// shared is true if the address has several destinations, so that none may delay the others. It is
	// also set for a single account whose copy has to wait in the same way.
	shared bool
	full   map[covey.AccountID]error
	down   map[covey.ShardID]error

	junk *ruleJunk // set after DATA if a rule rejects this recipient of relayed mail

	collapsed *collapsedList // set while the destinations are left out
	deferred  error          // the outcome of a recipient that was taken out of the transaction after DATA
}

// forwards reports whether all nodes support forwarding and lists.
func (s *Service) forwards() bool {
	return s.cfg.Forward != nil && feature.Forwarding.On(s.cfg.Forward.Directory.Level())
}

// expand resolves a local recipient, without checking that it can receive mail now.
func (s *Service) expand(ctx context.Context, to covey.Address) (Recipient, error) {
	if !s.forwards() {
		targets, err := s.cfg.Directory.Resolve(ctx, to)
		return Recipient{Address: to, Targets: targets}, err
	}
	dir := s.cfg.Forward.Directory
	if srs.Is(to) && dir.Local(to.Domain) {
		r, err := s.returnRecipient(ctx, to)
		r.bounceOnly = true
		return r, err
	}
	x, err := dir.Expand(ctx, to)
	switch {
	case errors.Is(err, covey.NotFound) && isPostmaster(to):
		return s.unknownPostmaster(ctx, to)
	case err != nil:
		return Recipient{}, err
	}
	return s.newRecipient(ctx, to, x)
}

// newRecipient returns the recipient for an address that has at least one destination.
func (s *Service) newRecipient(ctx context.Context, to covey.Address, x directory.Expansion) (Recipient, error) {
	r := Recipient{Address: to, Targets: x.Accounts}
	r.forwards, r.restricted, r.localForward = x.External, x.Restricted, x.LocalForward
	r.sendOnly = x.SendOnly
	if len(r.restricted) > 0 {
		r.directory = s.cfg.Forward.Directory
	}
	r.shared = len(x.Accounts) > 1 || len(x.Accounts) == 1 && (r.aliasForwards() || s.cfg.Forward.onOldServer(x.Accounts[0]))
	if len(r.Targets) > 0 {
		return r, nil
	}
	if needsOutbound(x.External) && !s.cfg.Outgoing.Supported() && !isPostmaster(to) {
		return Recipient{}, covey.Errorf(covey.NotFound, "%s has only external targets, and outbound mail is disabled", to)
	}
	r.fallback = true
	r.Address.Domain = cmp.Or(to.Domain, x.External[0].Via.Domain) // <postmaster> has no domain
	switch postmaster, err := s.postmaster(ctx, r.Address.Domain, time.Time{}); {
	case errors.Is(err, errNoPostmaster):
	case err != nil:
		return Recipient{}, err
	case !postmaster.Migrating:
		r.Targets = []directory.Account{postmaster}
	}
	return r, nil
}

// aliasForwards reports whether an alias forwards the recipient's mail to an external address.
func (r *route) aliasForwards() bool {
	return slices.ContainsFunc(r.forwards, func(f directory.Forward) bool { return f.Account == 0 })
}

// resolution returns what the outbound queue records about a local recipient: its destinations
// before the forwarding of any account.
func (r *Recipient) resolution() *storage.Resolution {
	switch {
	case r.awaits != 0:
		return &storage.Resolution{Awaits: r.awaits}
	case r.localForward:
		return resolutionOf(*r.direct)
	case r.fallback:
		return resolutionOf(directory.Expansion{External: r.forwards})
	}
	return resolutionOf(directory.Expansion{Accounts: r.Targets, External: r.forwards})
}

// keepsCopy reports whether one of the recipient's accounts gets the mail that is not spam.
func (r *route) keepsCopy(id covey.AccountID) bool {
	return !r.fallback && !slices.ContainsFunc(r.forwards, func(f directory.Forward) bool { return f.Account == id && f.NoCopy })
}

// checkStillOpen returns an error if a recipient has started migrating since RCPT. The members of a
// shared recipient wait on their own instead.
func (c *recipientChecker) checkStillOpen(r *Recipient) error {
	if r.shared {
		return nil
	}
	return c.checkMigrating(r.Targets)
}

// checkShard returns an error if a shard cannot accept mail now.
func (c *recipientChecker) checkShard(ctx context.Context, id covey.ShardID) error {
	if err := c.s.cfg.Reachable(ctx, id); err != nil {
		return err
	}
	return c.s.cfg.Mailboxes.Room(id)
}

// findDownShards sets r.down.
func (c *recipientChecker) findDownShards(ctx context.Context, r *Recipient) {
	var shards []covey.ShardID
	for _, t := range r.Targets {
		if !slices.Contains(shards, t.Shard) {
			shards = append(shards, t.Shard)
		}
	}
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() { errs[i] = c.checkShard(ctx, id) })
	}
	wg.Wait()
	r.down = make(map[covey.ShardID]error)
	for i, err := range errs {
		if err != nil {
			r.down[shards[i]] = err
		}
	}
}

// checkMembers records which accounts of a shared recipient cannot receive mail now. It fails only
// if no destination can.
func (c *recipientChecker) checkMembers(ctx context.Context, r *Recipient) error {
	c.findDownShards(ctx, r)
	r.full = make(map[covey.AccountID]error)
	var last error
	usable := false
	for _, t := range r.Targets {
		if last = r.down[t.Shard]; last != nil {
			continue
		}
		if last = t.CheckMigrating(); last == nil {
			if last = c.checkQuota(t); errors.Is(last, covey.OverQuota) {
				r.full[t.ID] = last
			}
		}
		usable = usable || last == nil || len(r.forwards) > 0 || c.s.cfg.Forward.onOldServer(t)
	}
	if usable {
		return nil
	}
	return last
}

// ErrMembersOnly is wrapped in the error for a sender who is not verified, or is not a member of a
// restricted alias. A verified sender may get directory.ErrNamedSenders instead.
var ErrMembersOnly = directory.ErrMembersOnly

// maxTargets limits the accounts of one transaction, unless it has a single recipient.
const maxTargets = 2 * directory.MaxMembers

// Admit checks whether r can be added to a transaction that has the given sender and earlier
// recipients. The user is nil if the sender has not logged in. A Limit error means that r needs a
// transaction of its own.
func (r *Recipient) Admit(ctx context.Context, from covey.Address, user *directory.Account, earlier []Recipient) error {
	if r.sendOnly && !from.IsZero() {
		return directory.ErrSendOnly
	}
	if r.bounceOnly && !from.IsZero() {
		return covey.Errorf(covey.NotFound, "%s accepts only bounces", r.Address)
	}
	if user != nil && len(r.restricted) > 0 {
		if err := r.checkAuthor(ctx, author{account: user.ID}); err != nil {
			return err
		}
	}
	if len(earlier) == 0 {
		return nil
	}
	// Without a login, membership is known only after DATA, where one reply covers all recipients.
	if user == nil && len(r.restricted)+len(earlier[0].restricted) > 0 {
		return covey.Errorf(covey.Limit, "%w", covey.Bound("A restricted address needs a transaction of its own"))
	}
	targets, external := r.targetCount(), r.externalCount()
	for i := range earlier {
		targets, external = targets+earlier[i].targetCount(), external+earlier[i].externalCount()
	}
	if targets > maxTargets || external > storage.MaxAddressees {
		return covey.Errorf(covey.Limit, "%w", covey.Bound("Too many recipients after alias expansion"))
	}
	return nil
}

func (r *Recipient) targetCount() int {
	if r.collapsed != nil {
		return r.collapsed.targets
	}
	return len(r.Targets)
}

func (r *Recipient) externalCount() int {
	if r.collapsed != nil {
		return r.collapsed.forwards
	}
	if r.externalDomain != "" {
		return 1
	}
	return len(r.forwards)
}

// An author is the verified origin of a message: an account that logged in, or an address.
type author struct {
	account covey.AccountID
	address covey.Address
}

// checkAuthor returns an error unless the author may post to each of r's restricted aliases.
func (r *Recipient) checkAuthor(ctx context.Context, a author) error {
	if r.collapsed != nil {
		return r.collapsed.authorErr
	}
	for _, alias := range r.restricted {
		if err := r.directory.CheckAuthor(ctx, alias, a.account, a.address); err != nil {
			return err
		}
	}
	return nil
}

// checkSender returns an error if a recipient does not accept a message from its sender.
func (s *Service) checkSender(ctx context.Context, e Envelope, v *inbound.Verdict, summary *message.Summary) error {
	for i := range e.Recipients {
		r := &e.Recipients[i]
		if r.bounceOnly && !e.From.IsZero() {
			return covey.Errorf(covey.NotFound, "%s accepts only bounces", r.Address)
		}
		if len(r.restricted) == 0 {
			continue
		}
		a, err := s.authorOf(ctx, e, v, summary)
		if err == nil {
			err = r.checkAuthor(ctx, a)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// authorOf identifies the author of a message by login or DMARC.
func (s *Service) authorOf(ctx context.Context, e Envelope, v *inbound.Verdict, summary *message.Summary) (author, error) {
	if e.Submission != nil && !e.Submission.relayed {
		return author{account: e.Submission.Account.ID}, nil
	}
	from, unambiguous := summary.From()
	switch {
	case v != nil && v.DMARC.Result == inbound.TempError:
		return author{}, covey.Errorf(covey.Unavailable, "cannot verify the sender: DMARC lookup failed")
	case v == nil || v.DMARC.Result != inbound.Pass || !unambiguous || len(from) != 1:
		return author{}, ErrMembersOnly
	}
	a := author{address: from[0]}
	if domain, err := queueDomain(a.address.Domain); err == nil {
		a.address.Domain = domain
	}
	owners, err := s.cfg.Forward.Directory.Owners(ctx, from[0])
	if damage.Is(err) { // a list would reject its own member
		return author{}, err
	}
	if len(owners) == 1 {
		a.account = owners[0].ID
	} else {
		a.account = s.cfg.Forward.pendingAuthor(from[0])
	}
	return a, nil
}
