package spam

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	// seedLessons is how many lessons of each kind Seed takes from one account.
	seedLessons = minShare

	// Seed takes up to seedCorrespondents addresses from the last sentWindow UIDs of a Sent folder.
	// That is half of what an account remembers.
	seedCorrespondents = storage.MaxRecords / 2
	sentWindow         = 10_000
)

// Seed learns from the mail of an account that nobody has vouched for, such as an imported one, and
// returns the number of new lessons of each class. Unlike Train, it takes read mail as implicit
// lessons, stops when the cluster has as many lessons as a model uses, and records correspondents.
func (s *Service) Seed(ctx context.Context, a directory.Account) ([2]int, error) {
	learned, err := s.seedAccount(ctx, a.Shard, a.ID, s.state.Load().stored)
	return learned.byClass(), err
}

// SeedAll is like Seed for every account.
func (s *Service) SeedAll(ctx context.Context) ([2]int, error) {
	if !s.protects() {
		return [2]int{}, feature.SpamAutolearn.Err()
	}
	s.refresh(ctx)
	stored := s.state.Load().stored
	var learned quota
	for _, shard := range s.shards() {
		err := s.eachAccount(ctx, shard, func(id covey.AccountID) error {
			n, err := s.seedAccount(ctx, shard, id, stored.plus(learned))
			learned = learned.plus(n)
			return err
		})
		if err != nil {
			return learned.byClass(), err
		}
	}
	return learned.byClass(), nil
}

// seedAccount takes the kinds of lessons of which the cluster does not store enough yet.
func (s *Service) seedAccount(ctx context.Context, shard covey.ShardID, id covey.AccountID, stored quota) (quota, error) {
	if !s.protects() {
		return quota{}, feature.SpamAutolearn.Err()
	}
	share := func(stored int) int {
		if stored >= maxModelLessons || s.cfg.Replaced {
			return 0
		}
		return seedLessons
	}
	limit := quota{[2]int{share(stored.Explicit[Good]), share(stored.Explicit[Spam])}, share(stored.Implicit)}
	resp, err := s.call(ctx, request{Op: opSeed, Shard: shard, Account: id, Limit: limit})
	return resp.Learned, err
}

// seed is Seed for an account in a local shard.
func (s *Service) seed(ctx context.Context, shard covey.ShardID, id covey.AccountID, limit quota) (quota, error) {
	s.seeding.Add(1)
	defer s.seeding.Add(-1)
	r, err := s.cfg.Shards.Read(ctx, shard)
	if err != nil {
		return quota{}, err
	}
	boxes, err := r.Mailboxes(id)
	if err != nil {
		return quota{}, err
	}
	to, err := recipients(ctx, r, boxes)
	if err == nil && len(to) > 0 {
		err = s.cfg.Correspondents(ctx, id, to)
	}
	if err != nil || limit == (quota{}) {
		return quota{}, err
	}
	list, err := selectStored(ctx, r, boxes, limit)
	if err != nil {
		return quota{}, err
	}
	return s.learnStored(ctx, s.cfg.Mailboxes.Account(id, shard, 0), list)
}

// recipients returns the addresses that an account has written to most recently, oldest first.
func recipients(ctx context.Context, r storage.Reader, boxes []storage.Mailbox) ([]covey.Address, error) {
	var list []covey.Address
	trim := func() {
		seen := make(map[covey.Address]bool)
		slices.Reverse(list)
		list = slices.DeleteFunc(list, func(a covey.Address) bool {
			repeated := seen[a]
			seen[a] = true
			return repeated
		})
		slices.Reverse(list)
		list = newest(list, seedCorrespondents)
	}
	for _, box := range boxes {
		if box.Messages == 0 || mailbox.LikelyUse(&box) != storage.Sent {
			continue
		}
		err := r.Messages(ctx, storage.Query{Mailbox: box.ID, UIDs: lastUIDs(&box, sentWindow), Summary: true, Heading: true}, func(m *storage.Message) error {
			if list = append(list, addressees(m)...); len(list) > 4*seedCorrespondents {
				trim()
			}
			return nil
		})
		if err != nil && !errors.Is(err, covey.NotFound) {
			return nil, err
		}
	}
	trim()
	return list, nil
}

// addressees returns the recipients of a message that the user wrote. Mail that was received and then
// filed in Sent has none, and neither has an automatic reply, which may well have gone to a spammer.
func addressees(m *storage.Message) (list []covey.Address) {
	h, err := message.DecodeHeading(m.Heading)
	if err == nil && strings.HasPrefix(strings.ToLower(h.AutoSubmitted), "auto-") || inbound.HasDecision(m.Prefix) {
		return nil
	}
	e, err := message.BorrowEnvelope(m.Summary)
	if err != nil {
		return nil
	}
	for _, to := range slices.Concat(e.To, e.Cc, e.Bcc) {
		if a, err := covey.ParseAddress(to.Mailbox + "@" + to.Host); err == nil {
			list = append(list, a.Key())
		}
	}
	return list
}
