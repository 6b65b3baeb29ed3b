package control

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// handOverFlag follows the account in a MethodDisableFilters request to ask for handOverHere. It is
// sent only at directory.LevelOwners and above.
const handOverFlag = 1

// HandOver prepares an account that was deleted at its source for the next user of its address. It
// turns off the filters, the Sieve script and the vacation reply, and moves scheduled messages back
// to Drafts. The directory has already revoked the rest. The account must not return unless HandOver
// has succeeded. HandOver checks no caller.
func (s *Server) HandOver(ctx context.Context, a directory.Account) error {
	leader, err := s.cfg.Table.Leader(ctx, a.Shard)
	switch {
	case err != nil:
	case leader == s.cfg.Folder.ID:
		err = s.handOverHere(ctx, a)
	case s.cfg.Directory.Level() >= directory.LevelOwners:
		_, err = s.cfg.Links.Call(ctx, leader, cluster.MethodDisableFilters, append(wire.AppendUint(nil, uint64(a.ID)), handOverFlag))
	case s.cfg.Directory.Level() >= directory.LevelTeam: // the leader may be too old to do more than this
		if err = s.disableFilters(ctx, a.Address); err == nil {
			err = s.dropFilterRecord(ctx, a, rules.VacationKey)
		}
	}
	if err != nil {
		return fmt.Errorf("turn off the filters and scheduled messages of the former user of %s: %w", a.Address, err)
	}
	if err := s.secure.HandOver(ctx, a); err != nil {
		return err
	}
	return s.resetSending(ctx, a)
}

// handOverIfWithdrawn calls HandOver before the covey command takes over an account that was deleted
// at its source.
func (s *Server) handOverIfWithdrawn(ctx context.Context, addr covey.Address) error {
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err == nil && a.Origin == directory.FromOutside { // the deletion may not have been noticed yet
		var c directory.Credentials
		c, err = s.cfg.Directory.Credentials(ctx, addr)
		a = c.Account
	}
	if err != nil || a.Origin != directory.Withdrawn {
		return nil // the command that follows reports a failing directory
	}
	return s.HandOver(ctx, a)
}

// handOverImported is handOverIfWithdrawn for the lines of an import. It does not query the source,
// which would slow down the import of all of its accounts.
func (s *Server) handOverImported(ctx context.Context, lines []string) error {
	for _, line := range lines {
		addr, ok := directory.ImportedAddress(line)
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		if a, err := s.cfg.Directory.Lookup(ctx, addr); err == nil && a.Origin == directory.Withdrawn {
			if err := s.HandOver(ctx, a); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Server) handOverHere(ctx context.Context, a directory.Account) error {
	if s.cfg.Directory.Level() >= directory.LevelFilters {
		user := s.accountData(a)
		err := user.DisableFilters(ctx)
		if errors.Is(err, covey.Corrupt) { // unreadable filters must not keep the account from returning
			if err = s.dropFilterRecord(ctx, a, rules.FiltersKey); err == nil {
				err = user.DisableFilters(ctx)
			}
		}
		if err != nil && !errors.Is(err, account.ErrUpgrading) { // a cluster that is too old for scripts has none
			return err
		}
		if err := s.endVacation(ctx, a); err != nil {
			return err
		}
	}
	if err := s.endLeaving(ctx, a); err != nil {
		return err
	}
	if err := s.scheduled().CancelAll(ctx, a); err != nil {
		return err
	}
	s.log.Info("turned off the filters, vacation reply and scheduled messages of a former user", "account", a.Address.String())
	return nil
}

// endVacation turns off the vacation reply, and forgets the replies that are pending or were sent.
func (s *Server) endVacation(ctx context.Context, a directory.Account) error {
	user, mail := s.accountData(a), s.cfg.Mailboxes.Account(a.ID, a.Shard, 0)
	v, err := user.Vacation(ctx)
	if errors.Is(err, covey.Corrupt) {
		err = s.dropFilterRecord(ctx, a, rules.VacationKey)
	} else if err == nil && v.On {
		v.On = false
		err = user.SetVacation(ctx, v)
	}
	if err != nil {
		return err
	}
	return mail.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecords, Kind: storage.ReplyRecord})
}

func (s *Server) dropFilterRecord(ctx context.Context, a directory.Account, key string) error {
	return s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).PutRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.FilterRecord, Key: key})
}
