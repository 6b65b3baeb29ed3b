package accountdata

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// DisableFilters turns off an account's simple filters and its Sieve script. They must be read
// first, so the shard's leader does the work.
func (s *Service) DisableFilters(ctx context.Context, addr covey.Address) error {
	if err := feature.DisableFilters.Require(s.cfg.Directory.Level()); err != nil {
		return err
	}
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err != nil {
		return err
	}
	leader, err := s.cfg.Table.Leader(ctx, a.Shard)
	switch {
	case err != nil:
	case leader == s.cfg.Self:
		err = s.user(a).DisableFilters(ctx)
	default:
		_, err = s.cfg.Links.Call(ctx, leader, cluster.MethodDisableFilters, wire.AppendUint(nil, uint64(a.ID)))
	}
	if err != nil {
		return fmt.Errorf("cannot turn off the filters; try again: %w", err)
	}
	return nil
}

func (s *Service) serveDisableFilters(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	id := covey.AccountID(r.Uint())
	handOver := r.Len() > 0 && r.Byte() == handOverFlag
	if err := r.End(); err != nil {
		return nil, err
	}
	a, err := s.cfg.Directory.ByID(ctx, id)
	if err != nil {
		return nil, err
	}
	if handOver {
		return nil, s.handOverHere(ctx, a)
	}
	return nil, s.user(a).DisableFilters(ctx)
}

// user gives access to an account's settings. It needs a replica of the account's shard.
func (s *Service) user(a directory.Account) *account.User {
	return account.New(account.Config{Directory: s.cfg.Directory, Logger: s.cfg.Logger}, a, s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota))
}

// DropFilterRecord deletes one of an account's filter records.
func (s *Service) DropFilterRecord(ctx context.Context, a directory.Account, key string) error {
	return s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).PutRecords(ctx, storage.RecordChange{
		Op:   storage.DropRecord,
		Kind: storage.FilterRecord,
		Key:  key,
	})
}

// EndLeaving turns off the reply of a disabled account that is about to be enabled. It would otherwise
// return if the account were disabled for another reason.
func (s *Service) EndLeaving(ctx context.Context, a directory.Account) error {
	if !feature.Leaving.On(s.cfg.Directory.Level()) {
		return nil
	}
	return s.DropFilterRecord(ctx, a, rules.LeavingKey)
}
