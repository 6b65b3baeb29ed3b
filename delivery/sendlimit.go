package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// A SendLimiter applies the cluster-wide limits on each account's outbound mail. It is not called for
// automatic replies, forwards of incoming mail, or forwarding that an administrator has set.
type SendLimiter interface {
	// Admit counts the external recipients of a message that is about to be queued. An error defers it.
	// The due time is Submission.HoldUntil.
	Admit(ctx context.Context, from directory.Account, recipients int, size int64, due time.Time) error

	// Refund undoes Admit for a message that was not queued, or was canceled before any attempt.
	Refund(ctx context.Context, id covey.AccountID, recipients int, submitted, due time.Time)
}

// admit counts a user's message against the per-node and cluster-wide limits. The caller must call
// settle once the message has been committed or has failed.
func (s *Service) admit(ctx context.Context, e Envelope, p *plan, size int64) (settle func(), err error) {
	now := s.cfg.Now()
	if p.external > 0 {
		if err := s.limiter.take(p.sender, p.external, now); err != nil {
			return nil, err
		}
	}
	n := p.external + listMembers(e.Recipients...) + userForwards(e.Recipients...)
	if e.Submission == nil || n == 0 || s.cfg.Outgoing == nil || s.cfg.Outgoing.Limiter == nil {
		return func() {}, nil
	}
	if err := s.cfg.Outgoing.Limiter.Admit(ctx, e.Submission.Account, n, size, e.Submission.HoldUntil); err != nil {
		s.limiter.refund(p.sender, p.external, now)
		return nil, err
	}
	return func() {
		if !p.hasOutgoing() {
			return
		}
		// After an unknown outcome the message may be queued, so it stays counted.
		if first := &p.parts[0]; first.resend || !first.hasMessage() && covey.KindOf(first.err) != covey.Unknown {
			s.cfg.Outgoing.Limiter.Refund(ctx, p.sender, n, now, e.Submission.HoldUntil)
		}
	}, nil
}

// listMembers returns the number of external addresses that the recipients' aliases lead to.
func listMembers(rcpts ...Recipient) (n int) {
	for i := range rcpts {
		for _, f := range rcpts[i].forwards {
			if f.Account == 0 && !f.Application {
				n++
			}
		}
	}
	return n
}

// userForwards returns the number of external addresses to which the recipients' users forward their mail.
func userForwards(rcpts ...Recipient) (n int) {
	for i := range rcpts {
		for _, f := range rcpts[i].forwards {
			if f.Account != 0 && f.ChosenBy != 0 {
				n++
			}
		}
	}
	return n
}

// countTimeout limits the wait for a redirect to be counted, because the scripts of other recipients wait too.
const countTimeout = 500 * time.Millisecond

// AdmitRedirect counts a redirect that the Redirector allows against the limits of the user who wrote the
// message, if any. After an error, the message must stay in the account.
func (g ForwardGuard) AdmitRedirect(ctx context.Context, r Redirect) error {
	s := g.Service
	writer := writerOf(r.Prefix)
	if writer == 0 || s.cfg.Outgoing == nil || s.cfg.Outgoing.Limiter == nil {
		return nil
	}
	n := 1
	if delivers(s.cfg.Forward.Directory, r.To.Domain) {
		to, err := s.expand(ctx, r.To)
		n = listMembers(to) + userForwards(to)
		if err != nil || n == 0 {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	return s.cfg.Outgoing.Limiter.Admit(ctx, directory.Account{ID: writer}, n, r.Summary.Size, time.Time{})
}

// IsOutbound reports whether a user's message has external recipients, directly or through a list.
func (e *Envelope) IsOutbound() bool {
	if slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.collapsed != nil && r.collapsed.outbound }) {
		return true
	}
	return listMembers(e.Recipients...) > 0 || slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.externalDomain != "" })
}
