// Package delivery stores a message from a front end (SMTP, LMTP or webmail) in its recipients'
// mailboxes. It resolves the recipients, proposes one Raft command to each shard involved, and
// reports an outcome for each recipient.
//
// Success means that the recipient's shard has committed and applied the message. When one reply
// covers all recipients (SMTP), it can also mean that another shard has committed the message and
// will deliver it later (see Queue).
//
// Outbound mail is queued in the shard of the sender's account, as is scheduled mail and mail that
// requests a success notification. Package outbound sends it, calling DeliverHere for local
// recipients.
//
// The front end sends the reply, and calls Confirm once the sender has definitely received it. As a
// result, a message that is resent after a lost reply is stored once, while a message that is
// deliberately sent twice is stored twice. See DESIGN.md.
package delivery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
)

// MaxReceived is the number of Received fields above which a message is considered to be looping
// (RFC 5321 section 6.3).
const MaxReceived = 100

// Directory resolves recipients. It is implemented by *directory.Service.
type Directory interface {
	// Resolve returns the accounts that an address delivers to. On success there is at least one.
	Resolve(ctx context.Context, to covey.Address) ([]directory.Account, error)
}

// Config holds the dependencies of a Service.
type Config struct {
	Directory Directory        // required
	Mailboxes *mailbox.Service // required
	Shards    mailbox.Shards   // required
	Room      func() error     // disk space check: returns covey.DiskFull while every shard is full; optional

	// TraceSubjects reports whether the operator wants subjects in the mail log. It is optional.
	TraceSubjects func() bool

	// VirusCheck, if set, examines every message that is passed to Deliver, whoever sent it. If it
	// fails, nothing is stored. Its Envelope has only From, Reserve, and the delivery ID as ID.
	VirusCheck inbound.Check

	// Sent is called while a message that a user wrote to external recipients is being stored. The
	// user waits for it. It is optional.
	Sent func(context.Context, Sent)

	// Reachable returns nil if a shard can accept messages, waiting up to two seconds. It is
	// optional.
	Reachable func(context.Context, covey.ShardID) error

	// Used returns the storage used, in bytes, by an account whose shard has no replica on this
	// node. It returns 0 unless the shard's leader has reported the account as over quota. It is
	// optional.
	Used func(covey.ShardID, covey.AccountID) int64

	// QueueSupported reports whether every node in the cluster supports the cross-shard queue (see
	// Queue). A nil function is treated as true.
	QueueSupported func() bool

	// QueueKeepsVerdict reports whether every node supports storage.Enqueue.Fields. A nil function
	// is treated as true.
	QueueKeepsVerdict func() bool

	// AbandonedSupported reports whether every node supports storage.Deliver.Abandoned. A nil
	// function is treated as true.
	AbandonedSupported func() bool

	// RejectSupported reports whether every node supports Sieve's reject action, and so calls
	// CutSubmitter. A nil function is treated as false.
	RejectSupported func() bool

	// Node and Boot must match the delivery IDs that Mailboxes assigns.
	Node covey.NodeID
	Boot uint64

	// AskNode calls MayBeResendOf on another node. It is nil on a single node.
	AskNode func(ctx context.Context, node covey.NodeID, d ResendQuestion) ([]covey.DeliveryID, error)

	Outgoing *OutgoingConfig // nil disables outbound mail
	Forward  *ForwardConfig  // nil disables forwarding and lists

	// ExpansionMemory covers the members of large lists, which use at most half of it. It is optional.
	ExpansionMemory *memory.Budget

	Now func() time.Time // default time.Now

	// CheckMigrating returns an error if an account's mail must wait because it is being migrated.
	// It is optional; see directory.Service.CheckMigrating.
	CheckMigrating func(covey.AccountID) error
}

// A Service delivers messages. It is safe for concurrent use.
type Service struct {
	cfg             Config
	confirmations   confirmations
	open            *openDeliveries
	localDeliveries localDeliveryList
	limiter         *rateLimiter
	plans           *planLimiter
	backlog         *backlogLimiter
	checks          recipientChecker
	lists           listExpander
}

// New returns a Service. It does no I/O.
func New(cfg Config) *Service {
	if cfg.Room == nil {
		cfg.Room = func() error { return nil }
	}
	if cfg.Reachable == nil {
		cfg.Reachable = func(context.Context, covey.ShardID) error { return nil }
	}
	if cfg.Used == nil {
		cfg.Used = func(covey.ShardID, covey.AccountID) int64 { return 0 }
	}
	if cfg.QueueSupported == nil {
		cfg.QueueSupported = func() bool { return true }
	}
	if cfg.AbandonedSupported == nil {
		cfg.AbandonedSupported = func() bool { return true }
	}
	if cfg.CheckMigrating == nil {
		cfg.CheckMigrating = func(covey.AccountID) error { return nil }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &Service{cfg: cfg, confirmations: newConfirmations(), open: newOpenDeliveries(), limiter: new(rateLimiter)}
	s.plans = &planLimiter{cfg: &s.cfg}
	s.backlog = &backlogLimiter{cfg: &s.cfg, accepted: make(map[covey.AccountID]backlog)}
	s.checks.s = s
	s.lists.s = s
	s.lists.lookupMemory = cfg.ExpansionMemory.Portion(expansionPortion)
	s.lists.deliveryMemory = cfg.ExpansionMemory.Portion(expansionPortion)
	if cfg.Outgoing != nil {
		s.limiter.limit = cfg.Outgoing.HourlyRecipients
		s.limiter.accounts, _ = cfg.Outgoing.Limiter.(accountRateLimiter)
	}
	return s
}

// A Recipient is one accepted recipient of a transaction.
type Recipient struct {
	Address covey.Address       // as given by the client
	Targets []directory.Account // the accounts it delivers to; empty for an external recipient; see also RecipientFor

	// DSN parameters from an authenticated sender.
	Notify   Notify
	Original string // ORCPT (RFC 3461 section 4.2), if given

	externalDomain string // the domain of an external recipient; empty for a local one
	route
}

// Recipient resolves a local recipient and checks that it can receive mail. The error kinds are:
//
//   - NotFound: no such user
//   - Denied: the domain is not hosted here
//   - OverQuota: one of its mailboxes is full
//   - DiskFull: its shard is out of disk space
//   - Unavailable: the lookup failed temporarily, its shard is unreachable, or it is being migrated
//
// An address with several destinations is accepted as long as one of them can receive mail.
func (s *Service) Recipient(ctx context.Context, to covey.Address) (Recipient, error) {
	return s.recipientAt(ctx, to, time.Time{})
}

// recipientAt is like Recipient for an address that was recorded at the given time, unless that is zero.
func (s *Service) recipientAt(ctx context.Context, to covey.Address, when time.Time) (Recipient, error) {
	r, err := s.expandAt(ctx, to, when)
	switch {
	case err != nil:
	case r.shared:
		err = s.checks.checkMembers(ctx, &r)
	default:
		err = s.checks.checkTargets(ctx, &r)
	}
	if err == nil {
		err = s.checks.addSpamRoute(ctx, to, &r)
	}
	if err != nil {
		return Recipient{}, err
	}
	return r, nil
}

// A recipientChecker finds out which accounts of a recipient can receive mail now.
type recipientChecker struct{ s *Service }

// checkTargets returns an error unless all of a recipient's accounts can receive mail.
func (c *recipientChecker) checkTargets(ctx context.Context, r *Recipient) error {
	if err := c.verify(ctx, r); err != nil {
		return err
	}
	for _, t := range r.Targets {
		err := t.CheckMigrating()
		if err == nil {
			err = c.checkShard(ctx, t.Shard)
		}
		if err == nil && r.keepsCopy(t.ID) {
			err = c.checkQuota(t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkMigrating returns an error if one of the accounts has started migrating since it was resolved.
func (c *recipientChecker) checkMigrating(targets []directory.Account) error {
	for _, t := range targets {
		if err := c.s.cfg.CheckMigrating(t.ID); err != nil {
			return err
		}
	}
	return nil
}

// checkQuota compares an account's usage with its quota. This is the only quota check, because a
// message is never rejected for quota after its data has been received.
func (c *recipientChecker) checkQuota(t directory.Account) error {
	if t.Quota == 0 {
		return nil
	}
	used, err := c.used(t)
	if err == nil && used >= t.Quota {
		err = covey.Errorf(covey.OverQuota, "%w", &QuotaError{t.Address, used, t.Quota})
	}
	return err
}

// A QuotaError reports that an account is full. Its Kind is covey.OverQuota.
type QuotaError struct {
	Account     covey.Address
	Holds, Most int64 // Holds is the current usage and Most is the quota, in bytes
}

// Error implements error.
func (e *QuotaError) Error() string {
	return fmt.Sprintf("account %s uses %d of %d bytes", e.Account, e.Holds, e.Most)
}

// used returns the storage used by an account, according to this node's latest information.
func (c *recipientChecker) used(t directory.Account) (int64, error) {
	r, err := c.s.cfg.Shards.Local(t.Shard)
	if errors.Is(err, covey.Unavailable) { // no replica on this node
		return c.s.cfg.Used(t.Shard, t.ID), nil
	}
	if err != nil {
		return 0, err
	}
	account, err := r.Account(t.ID)
	return account.Bytes, err
}

// Room returns covey.DiskFull while there is no disk space for mail. Front ends call it to defer a
// message before its data is sent.
func (s *Service) Room() error { return s.cfg.Room() }

// temporary reports whether a retry may succeed.
func temporary(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || covey.KindOf(err).Temporary()
}
