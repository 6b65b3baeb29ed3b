package move

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

// inWorld runs a test with an account that has some history in shard 1.
func inWorld(t *testing.T, fn func(*world)) {
	inEmptyWorld(t, func(w *world) {
		w.quiet = false
		for range 20 {
			w.change()
		}
		fn(w)
	})
}

// inEmptyWorld runs a test with an account that only the test changes.
func inEmptyWorld(t *testing.T, fn func(*world)) {
	c := mailboxtest.New(t, 4)
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, c: c, server: transfertest.Server(c), rand: rand.New(rand.NewPCG(1, 1)), home: 1, objects: map[string]string{}}
		w.quiet = true
		fn(w)
	})
}

func (w *world) propose(shard covey.ShardID, steps ...storage.MoveStep) {
	for _, s := range steps {
		must(w.c.Propose(w.t.Context(), shard, s))
	}
}

func (w *world) moveTo(shard covey.ShardID) {
	must(0, w.mover(1<<30).Move(w.t.Context(), Request{Account: user, To: shard}))
}

// settleIn lets the cluster end all moves, and checks that the account is then whole in a shard.
func (w *world) settleIn(want covey.ShardID) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	if w.mover(1 << 30).Run(ctx); w.home != want {
		w.t.Fatalf("the account is in shard %d, want %d", w.home, want)
	}
	w.check()
}

func TestDestinationLosesItsCopy(t *testing.T) {
	for _, loss := range []string{"all", "some batches"} {
		t.Run(loss, func(t *testing.T) {
			inWorld(t, func(w *world) {
				v := move{id: w.c.Service.NewDeliveryID(), account: user, from: 1, to: 2, batch: 9}
				leave := v.step(storage.MoveLeave)
				leave.Peer = v.to
				w.propose(1, leave, v.step(storage.MoveFreeze), v.step(storage.MoveDepart))
				if loss != "all" {
					w.propose(2, v.step(storage.MoveArrive))
				}
				w.settleIn(1)
				if s := must(w.reader(2).MoveState(user)); s.Phase != storage.Away || s.Peer != 1 {
					w.t.Errorf("shard 2 would not pass mail back: %+v", s)
				}
				w.moveTo(2)
				w.settleIn(2)
			})
		})
	}
}

func TestDirectoryForgetsMoves(t *testing.T) {
	inWorld(t, func(w *world) {
		w.moveTo(2)
		w.moveTo(3)
		w.home, w.version = 1, 0
		w.settleIn(3)
	})
}

// The destination is Arriving again, and incomplete, after the source has deleted its copy.
func TestNoShardHasTheAccount(t *testing.T) {
	inWorld(t, func(w *world) {
		v := move{id: w.c.Service.NewDeliveryID(), account: user, from: 1, to: 2, batch: 9}
		leave := v.step(storage.MoveLeave)
		leave.Peer = v.to
		w.propose(1, leave, v.step(storage.MoveFreeze), v.step(storage.MoveDepart), v.step(storage.MoveRelease))
		w.propose(2, v.step(storage.MoveArrive))
		w.home, w.version = 2, 1
		must(w.c.Propose(w.t.Context(), modelShard, storage.DropAccount{Account: user}))
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		w.mover(1 << 30).Run(ctx)
		if s := must(w.reader(2).MoveState(user)); s.Phase != storage.Settled || s.Unfinished() {
			w.t.Errorf("the account cannot be used: %+v", s)
		}
	})
}

// A mover stalls after its lookup, while the account moves away and back.
func TestMoveWithOutdatedLookup(t *testing.T) {
	inWorld(t, func(w *world) {
		m, r := w.mover(1<<30), Request{Account: user, To: 3, Progress: func(Progress) {}}
		v := must(m.prepare(w.t.Context(), r))
		w.moveTo(2)
		w.moveTo(1)
		if err := m.attempt(w.t.Context(), r, v); !errors.Is(err, covey.Conflict) {
			w.t.Errorf("got %v, want Conflict", err)
		}
		w.settleIn(1)
	})
}

func TestRenewalCancelsMove(t *testing.T) {
	inWorld(t, func(w *world) {
		v := move{id: w.c.Service.NewDeliveryID(), account: user, from: 2}
		w.propose(1, v.step(storage.MoveLeave), v.step(storage.MoveFreeze))
		must(w.c.Propose(w.t.Context(), 1, storage.RenewValidity{Time: time.Now()}))
		if _, err := w.c.Propose(w.t.Context(), 1, v.step(storage.MoveDepart)); !errors.Is(err, covey.Conflict) {
			w.t.Errorf("got %v, want Conflict", err)
		}
	})
}

type upgrading struct{ Directory }

func (upgrading) Level() uint32 { return directory.LevelGrow - 1 }

func TestMoveWaitsForTheUpgrade(t *testing.T) {
	err := New(Config{Directory: upgrading{}}).Move(t.Context(), Request{Account: user, To: 2})
	if !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), "finish the upgrade") {
		t.Errorf("got %v, want a rejection that names the upgrade", err)
	}
}

// A message that is being sent stays where its outcome will arrive. Any other moves.
func TestMoveDuringDeliveryAttempt(t *testing.T) {
	inWorld(t, func(w *world) {
		now := time.Unix(1_800_000_000, 0)
		submit := func(sender string) uint64 {
			return must(w.c.Propose(w.t.Context(), 1, storage.Deliver{
				ID: w.c.Service.NewDeliveryID(), Time: now, Sender: sender, Body: storage.Body{Inline: []byte("\r\n"), Size: 2},
				Outgoing: &storage.Outgoing{Envelope: storage.Envelope{Account: user}, Recipients: []storage.Addressee{{Address: "a@example.net", Domain: "example.net"}}},
			})).Placed[0].Outgoing
		}
		queued := func(shard covey.ShardID) (senders string) {
			for _, m := range must(w.reader(shard).OutgoingAfter(0, 100)) {
				senders += m.Sender
			}
			return senders
		}
		submit("waiting")
		sending := storage.Selection{Message: submit("sending"), Recipients: []uint32{0}}
		must(w.c.Propose(w.t.Context(), 1, storage.Attempt{Node: 1, Time: now, Messages: []storage.Selection{sending}}))
		if w.moveTo(2); queued(1) != "sending" || queued(2) != "waiting" {
			w.t.Fatalf("shard 1 has %q and shard 2 has %q", queued(1), queued(2))
		}
		must(w.c.Propose(w.t.Context(), 1, storage.Outcome{Node: 1, Time: now, Results: []storage.AttemptResult{{Selection: sending, End: storage.Accepted}}}))
		if queued(1) != "" {
			w.t.Error("the old shard ignored the outcome")
		}
	})
}

// An autosaved draft can be read only if its parts have the same version.
func TestMoveKeepsDraftsWhole(t *testing.T) {
	inWorld(t, func(w *world) {
		const drafts, parts = 12, 5
		for d := range drafts {
			save := storage.ChangeRecords{Account: user, Time: time.Unix(1_800_000_000, 0)}
			for n := range parts {
				save.Changes = append(save.Changes, storage.RecordChange{Kind: storage.LetterRecord, Key: fmt.Sprintf("z%02d.%02d", d, n), Value: make([]byte, 10_000)})
			}
			must(w.c.Propose(w.t.Context(), 1, save))
		}
		w.moveTo(2)
		list := must(w.reader(2).Records(user, storage.LetterRecord, "z", 100))
		if len(list) != drafts*parts {
			w.t.Fatalf("%d records, want %d", len(list), drafts*parts)
		}
		for i, r := range list {
			if first := list[i-i%parts]; r.Version != first.Version {
				w.t.Errorf("%s has version %d, but %s has %d", r.Key, r.Version, first.Key, first.Version)
			}
		}
	})
}

func TestDestinationDiesDuringFreeze(t *testing.T) {
	inWorld(t, func(w *world) {
		var died, thawed time.Time // virtual time
		m := New(Config{Directory: w, Mail: transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if frozen := must(w.reader(1).MoveState(user)).Phase == storage.Frozen; frozen && died.IsZero() {
				died = time.Now()
			} else if !frozen && !died.IsZero() && thawed.IsZero() {
				thawed = time.Now()
			}
			if shard == 2 && !died.IsZero() {
				return nil, covey.Errorf(covey.Unavailable, "no leader")
			}
			return w.server.Serve(ctx, shard, request)
		})})
		if err := m.Move(w.t.Context(), Request{Account: user, To: 2}); err == nil || thawed.Sub(died) != stallTimeout {
			w.t.Errorf("the account was frozen for %v; error %v", thawed.Sub(died), err)
		}
		w.settleIn(1)
	})
}

func TestLockedMessagesAreNotDue(t *testing.T) {
	inEmptyWorld(t, func(w *world) {
		now := time.Unix(1_800_000_000, 0)
		var numbers []uint64
		for i, account := range []covey.AccountID{user, user, user, user + 1, user + 1} {
			numbers = append(numbers, must(w.c.Propose(w.t.Context(), 1, storage.Deliver{
				ID: w.c.Service.NewDeliveryID(), Time: now, Hash: [16]byte{byte(i + 1)}, Body: storage.Body{Inline: []byte("\r\n"), Size: 2},
				Outgoing: &storage.Outgoing{Envelope: storage.Envelope{Account: account}, Recipients: []storage.Addressee{{Address: "a@example.net", Domain: "example.net"}}},
			})).Placed[0].Outgoing)
		}
		expect := func(want uint64) {
			if due := must(w.reader(1).DueOutgoing("example.net", now, 1)); len(due) != 1 || due[0].Number != want {
				w.t.Errorf("got %+v, want message %d", due, want)
			}
		}
		v := move{id: w.c.Service.NewDeliveryID(), account: user, from: 2}
		freeze := v.step(storage.MoveFreeze)
		freeze.Outgoing = numbers
		w.propose(1, v.step(storage.MoveLeave), freeze)
		expect(numbers[3])
		w.propose(1, v.step(storage.MoveCancel))
		expect(numbers[0])
	})
}

// An account moves after the first batch of a COPY. The client's retry must not duplicate that batch.
func TestInterruptedCopyIsUndone(t *testing.T) {
	inEmptyWorld(t, func(w *world) {
		const messages = 1024
		ctx := w.t.Context()
		w.deliver(1, "a")
		inbox := must(w.reader(1).Mailbox(user, storage.Inbox))
		all := []storage.UIDRange{{First: 1, Last: messages}}
		for n := 1; n < messages; n *= 2 {
			must(w.c.Propose(ctx, 1, storage.Copy{Account: user, Mailbox: inbox.ID, UIDs: all, To: storage.Inbox, Time: time.Now()}))
		}
		must(w.c.Propose(ctx, 1, storage.CreateMailbox{Account: user, Name: "Box", Time: time.Now()}))
		shards := &movesAfterCopy{Cluster: w.c, move: sync.OnceFunc(func() { w.moveTo(2) })}
		s := mailbox.New(mailbox.Config{Shards: shards, Uploads: mailbox.NewSequence(1, 2), Now: w.c.Now})
		view := must(s.Account(user, 1, 0).Open(ctx, storage.Inbox))
		defer view.Close()
		if _, err := view.Copy(ctx, all, "Box"); !errors.Is(err, storage.ErrMoved) {
			w.t.Errorf("got %v, want ErrMoved", err)
		}
		if box := must(w.reader(2).Mailbox(user, "Box")); box.Messages != 0 || box.UIDNext == 1 {
			w.t.Errorf("the target has %d messages and UIDNEXT %d", box.Messages, box.UIDNext)
		}
	})
}

type movesAfterCopy struct {
	*mailboxtest.Cluster
	move func()
}

func (s *movesAfterCopy) ProposeOnce(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	if _, ok := cmd.(storage.Copy); ok {
		defer s.move()
	}
	return s.Cluster.ProposeOnce(ctx, id, cmd)
}
