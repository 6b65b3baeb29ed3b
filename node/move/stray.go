package move

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A stray copy is mail of an account in a shard that the directory does not name. It arises when a
// shard is recreated or rolled back and so forgets a move.

// repairStrays removes the stray copies from a shard. The search reads only local replicas, so it
// does not wake an idle group.
func (m *Mover) repairStrays(ctx context.Context, shard covey.ShardID, r storage.Reader) (last error) {
	const pageSize = 512
	if m.cfg.Directory.Level() < directory.LevelGrow {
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
	merge := merger{mail: m.cfg.Mail, move: v, dates: map[dateAndSize]bool{}, have: map[messageSum]bool{}}
	err = m.whileLeaving(ctx, v, func(ctx context.Context) error {
		if err := m.apply(ctx, v.from, v.step(storage.MoveFreeze)); err != nil {
			return err
		}
		if err := merge.run(ctx); err != nil {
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
		"account", uint64(v.account), "from", uint32(v.from), "to", uint32(v.to), "messages", merge.added)
	return m.clean(ctx, v.source())
}

// A merger appends the messages of the source that the destination has neither in a folder nor
// among its retained mail. It can be run again.
type merger struct {
	mail *transfer.Client
	move
	dates map[dateAndSize]bool // of the source's messages; only those that match are read in the destination
	have  map[messageSum]bool
	added int
}

type dateAndSize struct{ date, size int64 }

// A messageSum identifies a message by its date and content, because UIDs may have been reused.
type messageSum struct {
	date    int64
	content [sha256.Size]byte
}

func (g *merger) run(ctx context.Context) error {
	err := g.eachBatch(ctx, g.source(), func(_ string, list []storage.Message) error {
		for _, msg := range list {
			g.dates[dateAndSize{msg.Date.Unix(), msg.Size}] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	remember := func(_ string, list []storage.Message) error {
		list = slices.DeleteFunc(list, func(msg storage.Message) bool { return !g.dates[dateAndSize{msg.Date.Unix(), msg.Size}] })
		return g.eachSum(ctx, g.to, list, func(_ storage.Message, sum messageSum) { g.have[sum] = true })
	}
	if err := g.eachBatch(ctx, g.destination(), remember); err != nil {
		return err
	}
	err = g.mail.EachRetained(ctx, g.destination(), storage.RetainedFilter{}, func(entries []storage.Retained) error {
		var list []storage.Message
		for _, e := range entries {
			if !e.IsFolder() {
				list = append(list, e.Message)
			}
		}
		return remember("", list)
	})
	if err != nil {
		return err
	}
	return g.eachBatch(ctx, g.source(), func(folder string, list []storage.Message) error { return g.addMissing(ctx, folder, list) })
}

// eachBatch calls fn with the messages of each of an account's folders, in batches.
func (g *merger) eachBatch(ctx context.Context, a transfer.Account, fn func(folder string, list []storage.Message) error) error {
	listing, err := g.mail.Folders(ctx, a)
	if err != nil {
		return err
	}
	for _, box := range listing.Folders {
		if box.Messages == 0 {
			continue
		}
		var list []storage.Message
		err := g.mail.Messages(ctx, a, box.ID, 0, func(msg *storage.Message) (err error) {
			if list = append(list, *msg); len(list) == pagesize.Of(bodyBatch) {
				list, err = nil, fn(box.Name, list)
			}
			return err
		})
		if err == nil {
			err = fn(box.Name, list)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (g *merger) eachBody(ctx context.Context, shard covey.ShardID, list []storage.Message, fn func(storage.Message, io.Reader) error) error {
	var ids []covey.BodyID
	for _, msg := range list {
		ids = append(ids, msg.Body)
	}
	return g.mail.Bodies(ctx, shard, ids, func(_ covey.BodyID, r io.Reader) error {
		msg := list[0]
		list = list[1:]
		return fn(msg, r)
	})
}

func (g *merger) eachSum(ctx context.Context, shard covey.ShardID, list []storage.Message, fn func(storage.Message, messageSum)) error {
	return g.eachBody(ctx, shard, list, func(msg storage.Message, r io.Reader) error {
		h := sha256.New()
		h.Write(msg.Prefix)
		if _, err := io.Copy(h, r); err != nil {
			return err
		}
		fn(msg, messageSum{msg.Date.Unix(), [sha256.Size]byte(h.Sum(nil))})
		return nil
	})
}

func (g *merger) addMissing(ctx context.Context, folder string, list []storage.Message) error {
	var missing []storage.Message
	err := g.eachSum(ctx, g.from, list, func(msg storage.Message, sum messageSum) {
		if !g.have[sum] {
			missing = append(missing, msg)
		}
	})
	if err != nil || len(missing) == 0 {
		return err
	}
	results, err := g.mail.ApplyIdempotent(ctx, g.to, storage.CreateMailbox{Account: g.account, Name: folder, Time: time.Now(), IfMissing: true})
	if err != nil {
		return err
	} else if results[0].Err != nil {
		return results[0].Err
	}
	appender := g.mail.NewAppender(g.destination(), results[0].Mailbox)
	var rejected error
	done := func(s transfer.Stored) {
		if g.added++; s.Err != nil {
			rejected = s.Err
		}
	}
	err = g.eachBody(ctx, g.from, missing, func(msg storage.Message, r io.Reader) error {
		return appender.Add(ctx, transfer.NewMessage{Flags: msg.Flags, Date: msg.Date, Prefix: msg.Prefix, Done: done}, r)
	})
	if err == nil {
		err = appender.Flush(ctx)
	}
	if err != nil {
		return err
	}
	return rejected
}
