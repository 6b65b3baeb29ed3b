package rejoin

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/internal/submitter"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A recipientSet holds hashes of the recipients of outbound messages, since there may be millions.
type recipientSet struct {
	seed maphash.Seed
	has  map[uint64]bool
}

func (s *recipientSet) hash(id covey.DeliveryID, address string) uint64 {
	return maphash.String(s.seed, id.String()+" "+address)
}

func (m *merge) readSending(ctx context.Context) error {
	if m.sending != nil {
		return nil
	}
	m.sending = &recipientSet{maphash.MakeSeed(), map[uint64]bool{}}
	return m.eachShard(func(id covey.ShardID) error {
		return m.cluster.mail.Outgoing(ctx, id, func(o *storage.OutgoingMessage) error {
			for _, r := range o.Recipients {
				m.sending.has[m.sending.hash(o.ID, r.Address)] = true
			}
			return nil
		})
	})
}

// mergeOutbound queues a new outbound message in the cluster, on hold, for the recipients who do not
// have it yet.
func (s *shardMerge) mergeOutbound(ctx context.Context, o *storage.OutgoingMessage) error {
	k := key{Kind: inOutbound, Shard: s.id, A: o.Number}
	age, err := s.ageOf(o.Account, covey.BodyID(o.Number))
	if err != nil || age == beforeFork {
		return err
	}
	if canceled, err := s.isCanceled(ctx, o); err != nil || canceled {
		return err
	}
	author, err := s.ownerOf(ctx, o.Account)
	if err != nil {
		return err
	}
	out, hold, err := s.pendingPart(ctx, o)
	if err != nil || len(out.Recipients) == 0 || s.journal.done[k] {
		return err
	}
	// Mail whose author is unknown to the cluster is sent like that of a purged account.
	shard := author.Shard
	if out.Account = author.ID; author.ID == 0 {
		shard = min(s.id, s.cluster.Shards)
	}
	if author.Held {
		hold = restorehold.ByOperator
	}
	if s.isLost(shard, "outbound message "+o.ID.String()) {
		return nil
	}
	if err := s.readSending(ctx); err != nil {
		return err
	}
	out.Recipients = slices.DeleteFunc(out.Recipients, func(r storage.Addressee) bool {
		return s.sending.has[s.sending.hash(o.ID, r.Address)] || s.sending.has[s.sending.hash(mergedID(o.ID), r.Address)]
	})
	if len(out.Recipients) > 0 && age == inDoubt { // the cluster may have sent it
		return s.setAside(ctx, s.uncertain, 0, nil, covey.BodyID(o.Number))
	}
	if len(out.Recipients) > 0 {
		cmd := storage.Deliver{ID: mergedID(o.ID), Time: o.Time, Hash: hold.Mark(), Sender: o.Sender, Outgoing: out}
		if rejected, err := s.requeue(ctx, shard, cmd, covey.BodyID(o.Number)); err != nil {
			return err
		} else if rejected != nil {
			s.problem("outbound message %s: %v", o.ID, rejected)
			return nil
		}
		if s.report.Outbound++; hold == restorehold.ByOperator {
			s.report.AlreadyHeld++
		}
	}
	s.journal.add(k)
	return s.journal.sync()
}

// mergedID returns the delivery ID under which an outbound message is queued again. The cluster's
// delivery queue may still be using the original ID for local recipients, and relies on the shard's
// record of it to store each copy once. The changed bit is one that storage.OriginalID clears.
func mergedID(id covey.DeliveryID) covey.DeliveryID {
	id.Seq ^= 1 << 36
	return id
}

// isCanceled reports whether the sender of a scheduled message has deleted their copy of it.
func (s *shardMerge) isCanceled(ctx context.Context, o *storage.OutgoingMessage) (bool, error) {
	if o.Account == 0 || o.NotBefore.IsZero() {
		return false, nil
	}
	at, err := s.old.Mail.ScheduledCopy(ctx, transfer.Account{ID: o.Account, Shard: s.id}, o.Number)
	if errors.Is(err, covey.Corrupt) || ctx.Err() != nil { // otherwise the account has moved, and the copy with it
		return false, err
	}
	return at != nil && (&storage.Letter{OutgoingMessage: *o, Copy: *at}).Recalled(), nil
}

// pendingPart returns the part of a message that has yet to be sent, and why it will be held. It leaves
// out the recipients that stand for an account without an owner, and saves the message for those.
func (s *shardMerge) pendingPart(ctx context.Context, o *storage.OutgoingMessage) (*storage.Outgoing, restorehold.Kind, error) {
	out, hold := &storage.Outgoing{Envelope: o.Envelope, Held: true}, restorehold.ForReview
	for _, r := range o.Recipients {
		// A failure that was not reported yet is tried again, so that the sender gets a bounce.
		if r.State != storage.Waiting && r.State != storage.Trying && r.State != storage.Failed {
			continue
		}
		if r.Held && !r.IsJournal() && !r.Suspended() && restorehold.KindOf(o.Hash) != restorehold.ForReview {
			hold = restorehold.ByOperator
		}
		for _, id := range []covey.AccountID{r.Forward.Cause.Writer, r.Forward.Cause.Forwarder} {
			if user, err := s.ownerOf(ctx, id); err != nil {
				return nil, hold, err
			} else if user.Held {
				hold = restorehold.ByOperator
			}
		}
		if keep, err := s.translate(ctx, &r.Forward, covey.BodyID(o.Number)); err != nil {
			return nil, hold, err
		} else if keep {
			out.Recipients = append(out.Recipients, r.Addressee)
		}
	}
	return out, hold, nil
}

// translate removes the account IDs from a recipient that the cluster may have given to other people.
// It reports whether the recipient can still be queued.
func (s *shardMerge) translate(ctx context.Context, f *storage.Forward, body covey.BodyID) (keep bool, err error) {
	for _, id := range []*covey.AccountID{&f.SenderAccount, &f.Cause.Writer, &f.Cause.Forwarder} {
		if user, err := s.ownerOf(ctx, *id); err != nil {
			return false, err
		} else if user.ID == 0 {
			*id = 0
		}
	}
	fields := submitter.KeepAccounts([]byte(f.Fields), func(id covey.AccountID) bool {
		user, lookupErr := s.ownerOf(ctx, id)
		err = cmp.Or(err, lookupErr)
		return user.ID != 0
	})
	if err != nil {
		return false, err
	}
	f.Fields = string(fields)
	if f.Journal != nil {
		entry := *f.Journal
		archive, err := s.ownerOf(ctx, entry.Archive)
		entry.Archive = archive.ID
		f.Journal = &entry
		return true, err
	}
	unowned := func(id covey.AccountID) bool {
		if id == 0 || err != nil {
			return false
		}
		var o owner
		if o, err = s.ownerOf(ctx, id); err != nil || o.ID != 0 {
			return false
		}
		u, lookupErr := s.withoutOwner(ctx, id)
		if err = lookupErr; u != nil {
			err = s.saveFile(ctx, u, nil, body)
		}
		return true
	}
	keep = !unowned(f.Account) && !unowned(f.Member)
	if f.Resolution != nil && len(f.Resolution.Accounts) > 0 {
		left := *f.Resolution
		left.Accounts = slices.DeleteFunc(slices.Clone(left.Accounts), unowned)
		f.Resolution, keep = &left, keep && len(left.Accounts)+len(left.External) > 0
	}
	return keep, err
}

// requeue completes a Deliver with a body of the old node and applies it. The first result is set if
// this message cannot be queued, and the second if no other can be either.
func (s *shardMerge) requeue(ctx context.Context, shard covey.ShardID, cmd storage.Deliver, body covey.BodyID) (rejected, err error) {
	var up transfer.Upload
	err = s.read(ctx, body, func(r io.Reader) (err error) {
		up, err = s.cluster.mail.Upload(ctx, shard, r)
		return err
	})
	if errors.As(err, new(*transfer.ReadError)) {
		return err, ctx.Err()
	} else if err != nil {
		return nil, err
	}
	cmd.Heading, cmd.Summary, cmd.Body = up.Heading, up.Summary, up.Body
	// Its lifetime starts again, or it might bounce at its first deferral.
	now, out := time.Now(), cmd.Outgoing
	if due := slices.MaxFunc([]time.Time{cmd.Time, out.NotBefore}, time.Time.Compare); !out.Expires.IsZero() && due.Before(now) {
		out.Expires = now.Add(out.Expires.Sub(due))
	}
	cmd.Time = slices.MinFunc([]time.Time{cmd.Time, now}, time.Time.Compare)
	// One ID can have several outbound messages, and a shard that remembers it takes the next for a repeat.
	forget := storage.Confirm{IDs: []covey.DeliveryID{cmd.ID}}
	results, err := s.cluster.mail.Apply(ctx, shard, forget, cmd, forget)
	if err != nil {
		return nil, err
	}
	return results[1].Err, nil
}
