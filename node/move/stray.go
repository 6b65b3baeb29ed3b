package move

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A stray copy is mail of an account in a shard that the directory does not name. It arises when a
// shard is recreated or rolled back and so forgets a move.

// repairStrays removes the stray copies from a shard. The search reads only local replicas, so it
// does not wake an idle group.
func (m *Mover) repairStrays(ctx context.Context, shard covey.ShardID, r storage.Reader) (last error) {
	const pageSize = 512
	if !feature.AccountMoves.On(m.cfg.Directory.Level()) {
		return nil
	}
	for after := covey.AccountID(0); ctx.Err() == nil; {
		list, err := r.Fingerprints(after, pagesize.Of(pageSize))
		if err != nil || len(list) == 0 {
			return errors.Join(err, last)
		}
		for _, f := range list {
			after = f.Account
			a, err := m.cfg.Directory.ByID(ctx, f.Account)
			if err == nil && a.Shard != shard {
				err = m.repairStray(ctx, transfer.Account{ID: f.Account, Shard: shard})
			}
			if err != nil && !errors.Is(err, covey.NotFound) {
				last = fmt.Errorf("account %d: %w", f.Account, err)
			}
		}
	}
	return ctx.Err()
}

// repairStray does nothing unless a shard has a stray copy of an account. The order of its reads
// matters: after a move has activated a copy, the source is not Settled until the directory changes.
func (m *Mover) repairStray(ctx context.Context, at transfer.Account) error {
	a, version, err := m.cfg.Directory.Locate(ctx, at.ID)
	if err != nil || a.Shard == at.Shard {
		return err
	}
	v := move{account: at.ID, from: at.Shard, to: a.Shard, version: version}
	s, err := m.cfg.Mail.MoveState(ctx, at)
	// If the account has never moved, this may be the mail of an earlier account with the same ID.
	if err != nil || s.Phase != storage.Settled || version == 0 && !s.Arrived {
		return err
	}
	stray, err := m.cfg.Mail.MoveSource(ctx, at)
	if err != nil || len(stray.Mailboxes) == 0 {
		return err
	}
	if s, err = m.cfg.Mail.MoveState(ctx, v.destination()); err == nil && s.Phase == storage.Away {
		return m.repair(ctx, v.destination())
	} else if err != nil || s.Phase != storage.Settled {
		return err
	}
	home, err := m.cfg.Mail.MoveSource(ctx, v.destination())
	if err != nil {
		return err
	}
	if len(home.Mailboxes) > 0 || home.Retained.Messages > 0 {
		return m.evict(ctx, v)
	}
	m.cfg.Logger.Warn("an account's shard is empty, but another has its mail; correcting the directory",
		"account", uint64(at.ID), "shard", uint32(a.Shard), "to", uint32(at.Shard))
	return m.cfg.Directory.MoveAccount(ctx, directory.MoveAccount{Account: at.ID, From: a.Shard, To: at.Shard, Version: version})
}

// evict freezes the stray copy in v.from, adds its messages to the account in v.to, and deletes it.
// It uses the source's steps of a move, so Run ends it if it is interrupted.
func (m *Mover) evict(ctx context.Context, v move) (err error) {
	if v.id, err = m.cfg.Mail.NewDeliveryID(ctx, v.from); err != nil {
		return err
	}
	var added int
	err = m.whileLeaving(ctx, v, func(ctx context.Context) error {
		if err := m.apply(ctx, v.from, v.step(storage.MoveFreeze)); err != nil {
			return err
		}
		var err error
		added, err = m.merge(ctx, v)
		if err != nil {
			return err
		}
		if err := m.mergeObjects(ctx, v); err != nil {
			return err
		}
		// Two shards must never each delete their copy in favor of the other.
		s, err := m.cfg.Mail.MoveState(ctx, v.destination())
		if err != nil {
			return err
		}
		moved, err := m.recorded(ctx, move{account: v.account, from: v.to, version: v.version})
		if err == nil && (moved || s.Phase != storage.Settled) {
			return covey.Errorf(covey.Conflict, "account %d was moved concurrently", v.account)
		}
		return err
	})
	if err != nil {
		return errors.Join(err, unlessConflict(m.apply(ctx, v.from, v.step(storage.MoveCancel))))
	}
	for _, op := range []storage.MoveOp{storage.MoveDepart, storage.MoveRelease} {
		if err := m.apply(ctx, v.from, v.step(op)); err != nil {
			return err
		}
	}
	m.cfg.Logger.Warn("merged a stray copy of an account into its shard",
		"account", uint64(v.account), "from", uint32(v.from), "to", uint32(v.to), "messages", added)
	return m.clean(ctx, v.source())
}

// merge appends the messages of the source that the destination has neither in a folder nor among its
// retained mail, and verifies the result. It can be run again.
func (m *Mover) merge(ctx context.Context, v move) (added int, err error) {
	mail := m.cfg.Mail
	verifier := copier.Verifier{Mail: mail, From: v.source(), To: v.destination(), Compare: copier.SameDelivery}
	if _, err := verifier.Mark(ctx); err != nil {
		return 0, err
	}
	boxes, err := copier.Mailboxes(ctx, mail, v.source())
	if err != nil {
		return 0, err
	}
	var source []copier.Folder
	for _, box := range boxes {
		source = append(source, copier.Folder{Name: box.Name, Subscribed: box.Subscribed, Messages: copier.FromMailbox(mail, v.source(), box, nil)})
	}
	count := func(_ *copier.Folder, _ *copier.Message, o copier.Outcome) error {
		if o.State == copier.Stored {
			added++
		}
		return o.Err
	}
	err = copier.Copy(ctx, mail, source, v.destination(), copier.Options{Compare: copier.SameDelivery, KeepDeletions: true, Report: count})
	if err != nil {
		return added, err
	}
	missing, err := verifier.Missing(ctx)
	if missing > 0 {
		return added, covey.Errorf(covey.Corrupt, "after the merge, shard %d lacks %d of the stray copy's messages", v.to, missing)
	}
	return added, err
}

// mergeObjects is like merge, for calendars and address books. Where both copies have an object, the
// destination keeps its version.
func (m *Mover) mergeObjects(ctx context.Context, v move) error {
	from := collection.Open(transfer.Objects{Client: m.cfg.Mail, Account: v.source()})
	to := collection.Open(transfer.Objects{Client: m.cfg.Mail, Account: v.destination()})
	o := collection.MergeOptions{KeepDeletions: true, Report: func(r collection.Merged) error { return r.Err }}
	merged, err := to.Merge(ctx, from, o)
	if err != nil {
		return err
	}
	if merged.Added+merged.Different > 0 {
		m.cfg.Logger.Warn("merged the events and contacts of a stray copy of an account",
			"account", uint64(v.account), "added", merged.Added, "discarded_versions", merged.Different)
	}
	missing, err := to.Compare(ctx, from, o)
	if missing.Added > 0 {
		return covey.Errorf(covey.Corrupt, "after the merge, shard %d lacks %d of the stray copy's events and contacts", v.to, missing.Added)
	}
	return err
}
