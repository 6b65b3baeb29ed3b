package storage

import (
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage/seglog"
)

func removedSample() *Retained {
	return &Retained{Index: 3, Message: Message{Body: 9, Date: time.Unix(1, 0).UTC(), UIDL: "u"}, Removal: Removal{300, true}, UserDeleted: true}
}

// The mark follows the fields that earlier versions wrote, and is absent from an entry without one.
func TestGoldenRetainedDetail(t *testing.T) {
	const unmarked = "000002000300017500"
	e := removedSample()
	if got := hex.EncodeToString(appendRetainedDetail(nil, e)); got != unmarked+"ac020101" {
		t.Errorf("with a mark: %s", got)
	}
	e.Removal, e.UserDeleted = Removal{}, false
	b := appendRetainedDetail(nil, e)
	if got := hex.EncodeToString(b); got != unmarked {
		t.Errorf("without a mark: %s", got)
	}
	if err := decodeRetainedDetail(append(b, 0, 1, 1), e); err == nil {
		t.Error("a mark without an ID was accepted")
	}
}

func FuzzRetainedDetail(f *testing.F) {
	f.Add(appendRetainedDetail(nil, removedSample()))
	f.Fuzz(func(t *testing.T, b []byte) {
		one := Retained{Message: Message{Body: 9}}
		again := one
		if decodeRetainedDetail(b, &one) != nil {
			return
		}
		err := decodeRetainedDetail(appendRetainedDetail(nil, &one), &again)
		if d := cmp.Diff(one, again); d != "" || err != nil {
			t.Errorf("(-want +got), error %v:\n%s", err, d)
		}
	})
}

// Entries are marked and unmarked after the move has copied them.
func TestMoveKeepsMarks(t *testing.T) {
	pagesize.Set(t, 2)
	from, to := OpenMemory(Config{Shard: 1}), OpenMemory(Config{Shard: 2})
	now, move := time.Unix(1e9, 0), covey.DeliveryID{Node: 1}
	var index, batch uint64
	apply := func(s State, c Command) *Result {
		t.Helper()
		index++
		r := s.Apply([]seglog.Command{{Index: index, Data: Encode(c)}})[0].(*Result)
		if r.Err != nil {
			t.Fatalf("%+v: %v", c, r.Err)
		}
		return r
	}
	step := func(s State, op MoveOp, peer covey.ShardID) {
		t.Helper()
		for apply(s, MoveStep{Op: op, Account: 1, Move: move, Time: now, Peer: peer}).More {
		}
	}
	copyPart := func(part MovePart) {
		t.Helper()
		for p := (MovePage{Next: MoveQuery{Account: 1, Part: part}, More: true}); p.More; {
			var err error
			if p, err = from.MovePage(p.Next); err != nil {
				t.Fatal(err)
			}
			for _, id := range p.Bodies {
				apply(to, MoveBody{Account: 1, Move: move, MovedBody: MovedBody{ID: id}})
			}
			for _, rows := range append(p.Batches, p.Rows) {
				batch++
				apply(to, MoveRows{1, move, batch, rows})
			}
		}
	}

	first, second := Removal{ID: 7, ByOperator: true}, Removal{ID: 8}
	for i := range 5 {
		p := apply(from, Append{Account: 1, Mailbox: Inbox, Time: now}).Placed[0]
		uids := []UIDRange{{p.UID, p.UID}}
		if i%2 == 0 {
			apply(from, Expunge{Account: 1, Mailbox: p.Mailbox, UIDs: uids, Retain: Retention{Time: now}})
		} else {
			apply(from, RemoveMessages{1, p.Mailbox, uids, now, first})
		}
	}
	apply(from, HideRetained{1, []uint64{1}, first})
	if source, err := from.MoveSource(1); err != nil || source.Retained.Messages != 5 {
		t.Errorf("the source has %+v, error %v", source.Retained, err)
	}
	step(from, MoveLeave, 2)
	step(to, MoveArrive, 1)
	copyPart(MoveRetained)
	apply(from, UndoRemoval{1, []uint64{1, 2}, now, first})
	apply(from, HideRetained{1, []uint64{3}, second})
	step(from, MoveFreeze, 0)
	copyPart(MoveRetainedChanges)

	type mark struct {
		Removal
		userDeleted bool
	}
	var got []mark
	list, err := to.OldestRetained(10)
	for _, e := range list {
		got = append(got, mark{e.Removal, e.UserDeleted})
	}
	if want := []mark{{}, {second, true}, {first, false}, {}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v; error %v", got, want, err)
	}
	if total, _ := to.RetainedTotal(1); total.Messages != 2 {
		t.Errorf("the account has %d deleted messages, want 2", total.Messages)
	}
	step(to, MoveDiscard, 0)
	step(to, MoveClean, 0)
	if total, _ := to.RetainedTotal(0); total.Messages != 0 {
		t.Errorf("%d entries remain of a discarded move", total.Messages)
	}
}
