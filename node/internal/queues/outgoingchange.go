package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// removedText is the reason given in the bounce of a message that an operator removed.
const removedText = "the administrator of this server removed the message before it could be delivered"

// changes maps the changes in a request to those of the storage layer.
var changes = map[admin.OutgoingChange]storage.OutgoingChange{
	admin.RetryOutgoing:   storage.Retry,
	admin.HoldOutgoing:    storage.Hold,
	admin.ReleaseOutgoing: storage.Release,
	admin.BounceOutgoing:  storage.GiveUp,
	admin.DropOutgoing:    storage.Remove,
}

// changeOutgoing applies r.Change to the messages. It returns the messages that changed, each with
// only the affected recipients.
func (s *Service) changeOutgoing(ctx context.Context, r *admin.OutgoingRequest, list []storage.OutgoingMessage) ([]storage.OutgoingMessage, error) {
	var released []storage.Selection
	if r.Change == admin.RetryOutgoing {
		for i := range list { // held recipients are not retried, so do not report them
			list[i].Recipients = slices.DeleteFunc(list[i].Recipients, func(rcpt storage.OutgoingRecipient) bool {
				return rcpt.Held
			})
		}
		reopen := s.cfg.Reopen
		if len(r.Domains) > 0 && s.cfg.ReopenSites != nil {
			reopen = s.cfg.ReopenSites
		}
		reopen(ctx, domainsOf(list))
		var err error
		released, err = s.cfg.ReleaseStalled(ctx, r.Shard, list)
		if err != nil {
			return nil, err
		}
	}
	errs := make([]error, len(list))
	for first := 0; first < len(list); first += changeConcurrency {
		var wg sync.WaitGroup
		for i := first; i < min(first+changeConcurrency, len(list)); i++ {
			wg.Go(func() {
				stalled := takeSelected(&list[i], released)
				errs[i] = s.changeOne(ctx, r, &list[i])
				list[i].Recipients = append(list[i].Recipients, stalled...)
				if len(stalled) > 0 {
					s.logChange(r, &list[i], len(stalled))
				}
			})
		}
		wg.Wait()
	}
	list = slices.DeleteFunc(list, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 })
	return list, errors.Join(errs...)
}

// takeSelected removes the selected recipients from a message and returns them.
func takeSelected(m *storage.OutgoingMessage, list []storage.Selection) (taken []storage.OutgoingRecipient) {
	for _, s := range list {
		if s.Message != m.Number {
			continue
		}
		m.Recipients = slices.DeleteFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
			selected := slices.Contains(s.Recipients, rcpt.Number)
			if selected {
				taken = append(taken, rcpt)
			}
			return selected
		})
	}
	return taken
}

// logChange logs an operator's change to some recipients of a message, for `covey trace`.
func (s *Service) logChange(r *admin.OutgoingRequest, m *storage.OutgoingMessage, recipients int) {
	s.cfg.Logger.Info(fixedtext.Operator, "delivery", m.ID.String(), "from", m.Sender, "rcpts", recipients, "outcome", string(r.Change),
		"waited", time.Since(m.Time).Truncate(time.Millisecond))
}

// changeOne changes one message and reduces m.Recipients to those affected.
func (s *Service) changeOne(ctx context.Context, r *admin.OutgoingRequest, m *storage.OutgoingMessage) error {
	if len(m.Recipients) == 0 {
		return nil
	}
	if r.Change != admin.RetryOutgoing && r.Change != admin.ReleaseOutgoing { // enabling the sender must not undo the operator's decision
		if err := s.cfg.Scheduled.Forget(ctx, r.Shard, m); err != nil {
			m.Recipients = nil
			return err
		}
	}
	if r.Change == admin.WithdrawOutgoing {
		return s.withdraw(ctx, r.Shard, m)
	}
	if r.Change == admin.DropOutgoing && r.Author != 0 {
		guard := delivery.ForwardGuard{Service: s.cfg.Delivery}
		if err := guard.ReturnForwarded(ctx, r.Shard, m, r.Author); err != nil {
			m.Recipients = nil
			return fmt.Errorf("return message %s to the mailbox that forwarded it: %w", m.ID, err)
		}
	}
	cmd := storage.ChangeOutgoing{
		Selection: storage.Selection{Message: m.Number},
		Change:    changes[r.Change],
		Time:      time.Now(),
		Reason:    changeReason(r, m),
	}
	if r.Change == admin.BounceOutgoing {
		cmd.Reason = removedText
	}
	if r.Change == admin.HoldOutgoing && cmd.Reason == "" {
		cmd.Reason = s.holdMark(ctx, r, m)
	}
	for i := range m.Recipients {
		cmd.Recipients = append(cmd.Recipients, m.Recipients[i].Number)
	}
	// Use ProposeOnce: if leadership has moved to another node, Propose does not return what
	// changed.
	res, err := s.cfg.Shards.ProposeOnce(ctx, r.Shard, cmd)
	if err != nil {
		m.Recipients = nil
		if errors.Is(err, covey.NotFound) {
			return nil // already delivered or bounced
		}
		return err
	}
	m.Recipients = slices.DeleteFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
		return !slices.ContainsFunc(res.Outgoing, func(c storage.Selection) bool {
			return slices.Contains(c.Recipients, rcpt.Number)
		})
	})
	if n := len(m.Recipients); n > 0 {
		s.logChange(r, m, n)
	}
	return nil
}

// withdraw moves a message back to its sender's Drafts. If the message stays queued, withdraw
// clears m.Recipients.
func (s *Service) withdraw(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) error {
	_, err := s.cfg.Mailboxes.Account(m.Account, id, 0).TakeBack(ctx, m.Number, "Drafts", covey.Flags{System: covey.Draft | covey.Seen})
	if err != nil {
		m.Recipients = nil
		if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) {
			return nil // it has been sent, or may have been
		}
		return err
	}
	s.cfg.Logger.Info(fixedtext.Operator,
		"delivery", m.ID.String(), "from", m.Sender, "rcpts", len(m.Recipients), "outcome", string(admin.WithdrawOutgoing))
	return nil
}

func domainsOf(list []storage.OutgoingMessage) (domains []string) {
	for i := range list {
		for k := range list[i].Recipients {
			domains = append(domains, list[i].Recipients[k].Domain)
		}
	}
	slices.Sort(domains)
	return slices.Compact(domains)
}
