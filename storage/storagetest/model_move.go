package storagetest

import (
	"strings"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// A moveSide is one of the two shards of a move.
type moveSide struct {
	storage.Reader
	id    covey.ShardID
	apply func(storage.Command) *storage.Result
}

// move occasionally moves an account to another shard and back, which must not change its mailboxes.
func (w *model) move(rt *rapid.T) {
	if rapid.IntRange(0, 63).Draw(rt, "moving") != 23 { // a move takes dozens of commands
		return
	}
	a, log := w.account(rt), &Log{SegmentSize: 2 << 10}
	other := storage.OpenMemory(storage.Config{Shard: Shard + 1})
	there := moveSide{other, Shard + 1, func(c storage.Command) *storage.Result {
		return other.Apply([]seglog.Command{log.Append(c)})[0].(*storage.Result)
	}}
	here := moveSide{w.state, Shard, func(c storage.Command) *storage.Result { return w.apply(rt, c) }}
	mailboxes := func() []storage.Mailbox {
		list, err := allMailboxes(w.state, a)
		if err != nil {
			rt.Fatal(err)
		}
		for i := range list {
			list[i].ID = 0
		}
		return list
	}
	before := mailboxes()
	removed := len(removedOf(w.t, w.state, a))
	usage, _ := w.state.Account(a)
	accountMove{rt, a, w.next(), here, there}.run()
	accountMove{rt, a, w.next(), there, here}.run()
	if now, err := w.state.Account(a); err != nil || now.Messages != usage.Messages {
		rt.Fatalf("account %d had %d messages, and now has %d: %v", a, usage.Messages, now.Messages, err)
	}
	if now := len(removedOf(w.t, w.state, a)); now != removed {
		rt.Fatalf("account %d had %d removed messages, and now has %d", a, removed, now)
	}
	if d := cmp.Diff(before, mailboxes()); d != "" {
		rt.Fatalf("mailboxes of account %d (-before +after):\n%s", a, d)
	}
}

// An accountMove is the simplest mover: it freezes the account before it copies anything.
type accountMove struct {
	rt       *rapid.T
	account  covey.AccountID
	id       covey.DeliveryID
	from, to moveSide
}

func (v accountMove) check(err error) {
	if err != nil {
		v.rt.Fatalf("move account %d from shard %d: %v", v.account, v.from.id, err)
	}
}

func (v accountMove) step(at moveSide, c storage.MoveStep) {
	c.Account, c.Move, c.Time = v.account, v.id, noon
	for more := true; more; {
		r := at.apply(c)
		v.check(r.Err)
		more = r.More
	}
}

func (v accountMove) run() {
	v.step(v.from, storage.MoveStep{Op: storage.MoveLeave, Peer: v.to.id})
	v.step(v.to, storage.MoveStep{Op: storage.MoveArrive, Peer: v.from.id})
	freeze := storage.MoveStep{Op: storage.MoveFreeze}
	queued, err := v.from.OutgoingAfter(0, 1000)
	v.check(err)
	for _, m := range queued {
		freeze.Outgoing = append(freeze.Outgoing, m.Number)
	}
	v.step(v.from, freeze)
	source, err := v.from.MoveSource(v.account)
	v.check(err)
	batch := uint64(0)
	for _, box := range source.Mailboxes {
		v.copy(storage.MoveQuery{Part: storage.MoveMessages, Mailbox: box.ID}, &batch)
	}
	for part := storage.MoveRetained; part <= storage.MoveDeliveries; part++ {
		v.copy(storage.MoveQuery{Part: part}, &batch)
	}
	v.step(v.from, storage.MoveStep{Op: storage.MoveDepart})
	v.step(v.to, storage.MoveStep{Op: storage.MoveActivate})
	v.step(v.from, storage.MoveStep{Op: storage.MoveRelease})
	v.step(v.from, storage.MoveStep{Op: storage.MoveClean})
	v.step(v.to, storage.MoveStep{Op: storage.MoveClean})
}

func (v accountMove) copy(q storage.MoveQuery, batch *uint64) {
	q.Account = v.account
	for more := true; more; {
		p, err := v.from.MovePage(q)
		v.check(err)
		for _, id := range p.Bodies {
			list, err := v.from.MovedBodies(v.account, []covey.BodyID{id})
			v.check(err)
			extents, err := v.from.Body(id)
			v.check(err)
			size := 0
			for _, e := range extents {
				size += int(e.Length)
			}
			v.check(v.to.apply(storage.MoveBody{Account: v.account, Move: v.id, MovedBody: list[0], Body: inline(strings.Repeat("x", size))}).Err)
		}
		for _, rows := range append(p.Batches, p.Rows) {
			*batch++
			v.check(v.to.apply(storage.MoveRows{Account: v.account, Move: v.id, Batch: *batch, Rows: rows}).Err)
		}
		q, more = p.Next, p.More
	}
}
