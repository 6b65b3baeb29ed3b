package accountdata

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// handOverFlag follows the account in a MethodDisableFilters request to ask for handOverHere. It is
// sent only if feature.HandOver is on.
const handOverFlag = 1

// HandOverShard has the leader of an account's shard call Config.HandOverOnLeader.
func (s *Service) HandOverShard(ctx context.Context, a directory.Account) error {
	leader, err := s.cfg.Table.Leader(ctx, a.Shard)
	switch {
	case err != nil:
	case leader == s.cfg.Self:
		err = s.handOverHere(ctx, a)
	case feature.HandOver.On(s.cfg.Directory.Level()):
		_, err = s.cfg.Links.Call(ctx, leader, cluster.MethodDisableFilters, append(wire.AppendUint(nil, uint64(a.ID)), handOverFlag))
	case feature.DisableFilters.On(s.cfg.Directory.Level()): // the leader may be too old to do more than this
		err = s.DisableFilters(ctx, a.Address)
		if err == nil {
			err = s.DropFilterRecord(ctx, a, rules.VacationKey)
		}
	}
	if err != nil {
		return fmt.Errorf("turn off the filters and scheduled messages of the former user of %s: %w", a.Address, err)
	}
	return nil
}

// EndVacation turns off the vacation reply, and forgets the replies that are pending or were sent.
func (s *Service) EndVacation(ctx context.Context, a directory.Account) error {
	if !feature.Filters.On(s.cfg.Directory.Level()) {
		return nil
	}
	user := s.user(a)
	mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, 0)
	v, err := user.Vacation(ctx)
	if damage.IsBadItem(err) {
		err = s.DropFilterRecord(ctx, a, rules.VacationKey)
	} else if err == nil && v.On {
		err = user.UpdateVacation(ctx, func(stored *rules.Vacation) error {
			stored.On = false
			return nil
		})
	}
	if err != nil {
		return err
	}
	return mail.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecords, Kind: storage.ReplyRecord})
}

// EndFilters turns off the filters and the Sieve script. It needs a replica of the account's shard.
func (s *Service) EndFilters(ctx context.Context, a directory.Account) error {
	if !feature.Filters.On(s.cfg.Directory.Level()) {
		return nil
	}
	user := s.user(a)
	err := user.DisableFilters(ctx)
	if damage.IsBadItem(err) { // unreadable filters must not keep the account from returning
		err = s.DropFilterRecord(ctx, a, rules.FiltersKey)
		if err == nil {
			err = user.DisableFilters(ctx)
		}
	}
	if errors.Is(err, account.ErrUpgrading) { // a cluster that is too old for scripts has none
		return nil
	}
	return err
}

func (s *Service) handOverHere(ctx context.Context, a directory.Account) error {
	if err := s.cfg.HandOverOnLeader(ctx, a); err != nil {
		return err
	}
	s.cfg.Logger.Info("turned off the filters, vacation reply and scheduled messages of a former user", "account", a.Address.String())
	return nil
}
