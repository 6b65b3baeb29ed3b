package move

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// deliver stores a message in one shard. All such messages have the same date.
func (w *world) deliver(shard covey.ShardID, subject string) {
	text := []byte("Subject: " + subject + "\r\n\r\n")
	must(w.c.Propose(w.t.Context(), shard, storage.Deliver{
		ID: w.c.Service.NewDeliveryID(), Time: time.Unix(1_700_000_000, 0), Hash: [16]byte{subject[0], 0, 2}, Summary: text,
		Recipients: []storage.Recipient{{Account: user, Mailbox: storage.Inbox}}, Body: storage.Body{Inline: text, Size: int64(len(text))},
	}))
}

// subjects returns the first bytes of the subjects in a shard's inbox, sorted.
func (w *world) subjects(shard covey.ShardID) string {
	var list []byte
	box := must(w.reader(shard).Mailbox(user, storage.Inbox))
	must(0, w.reader(shard).Messages(w.t.Context(), storage.Query{Mailbox: box.ID}, func(m *storage.Message) error {
		list = append(list, w.text(shard, m.Body)[len("Subject: ")])
		return nil
	}))
	slices.Sort(list)
	return string(list)
}

// Shard 1 has forgotten that the account moved to shard 2. It has an old copy, and has accepted mail.
func TestStrayCopy(t *testing.T) {
	pagesize.Set(t, 2)
	for _, trigger := range []string{"the leader's check", "a move"} {
		t.Run(trigger, func(t *testing.T) {
			inEmptyWorld(t, func(w *world) {
				w.home, w.version = 2, 1
				for shard, subjects := range map[covey.ShardID]string{1: "abc", 2: "abd"} {
					for _, s := range subjects {
						w.deliver(shard, string(s))
					}
				}
				must(w.c.Propose(w.t.Context(), 2, storage.Expunge{
					Account: user, Mailbox: must(w.reader(2).Mailbox(user, storage.Inbox)).ID,
					UIDs: []storage.UIDRange{{First: 1, Last: 1}}, Retain: storage.Retention{Time: time.Now()},
				}))
				if trigger == "a move" {
					w.moveTo(1)
				} else {
					w.runFor(time.Minute)
				}
				other := 3 - w.home
				if got := w.subjects(w.home); got != "bcd" {
					w.t.Errorf("the account has messages %q, want bcd", got)
				}
				if s := must(w.reader(other).MoveState(user)); s.Phase != storage.Away || s.Peer != w.home || must(w.reader(other).Account(user)).Messages > 0 {
					w.t.Errorf("shard %d still has a copy: %+v", other, s)
				}
			})
		})
	}
}

func (w *world) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	w.mover(1 << 30).Run(ctx)
}

// The source was lost after the destination was activated, but before the directory was updated.
func TestOnlyTheStrayCopyRemains(t *testing.T) {
	inWorld(t, func(w *world) {
		w.moveTo(2)
		w.quiet = true // shard 3 must stay empty
		w.home, w.version = 3, 0
		w.settleIn(2)
	})
}

func TestMailOfAnAccountThatNeverMovedIsLeftAlone(t *testing.T) {
	inEmptyWorld(t, func(w *world) {
		w.deliver(1, "a")
		w.deliver(2, "b")
		if w.runFor(time.Minute); w.subjects(1) != "a" || w.subjects(2) != "b" {
			w.t.Errorf("the shards have %q and %q", w.subjects(1), w.subjects(2))
		}
	})
}

func TestStrayCopyStaysUnlessVerified(t *testing.T) {
	inEmptyWorld(t, func(w *world) {
		w.home, w.version = 2, 1
		w.deliver(1, "a")
		w.deliver(2, "b")
		inbox := must(w.reader(2).Mailbox(user, storage.Inbox)).ID
		lossy := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
			must(w.c.Propose(ctx, 2, storage.Expunge{Account: user, Mailbox: inbox, UIDs: []storage.UIDRange{{First: 2, Last: 9}}}))
			return w.server.Serve(ctx, shard, request)
		})
		err := New(Config{Directory: w, Mail: lossy}).repairStray(w.t.Context(), transfer.Account{ID: user, Shard: 1})
		if !errors.Is(err, covey.Corrupt) || w.subjects(1) != "a" {
			w.t.Errorf("the stray copy has %q; error %v", w.subjects(1), err)
		}
	})
}
