package storage

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// FuzzMoveRows checks that no rows can make a shard panic, which would stop all of its replicas.
func FuzzMoveRows(f *testing.F) {
	message := Message{UID: 3, ModSeq: 4, Body: 9, Conversation: 2}
	for _, row := range []movedRow{
		movedExpunge{1, []UIDRange{{1, 5}}}, &movedMessage{mailbox: 1, Message: message}, &movedMailbox{Mailbox: Mailbox{ID: 1, Name: Inbox, UIDNext: 1}},
		movedAccount{5, []string{"Junk"}, []string{Inbox}}, formerValue{owner: 1}, &movedRetained{Retained: Retained{ID: 1, Mailbox: 1, Message: message}},
		&movedRetained{Retained: Retained{ID: 1, Mailbox: 1, Message: message, Removal: Removal{ID: 7}}},
		&movedRecord{Kind: ReplyRecord, Key: "a"}, movedDelivery{&delivery{hash: [16]byte{1}, placed: []Placed{{Mailbox: 1}}}},
		&movedOutgoing{OutgoingMessage: OutgoingMessage{Number: 9, Recipients: make([]OutgoingRecipient, 1)}},
	} {
		f.Add(row.encode(nil))
	}
	f.Fuzz(func(t *testing.T, rows []byte) {
		s, id := OpenMemory(Config{Shard: 1}), covey.DeliveryID{Node: 1}
		for i, c := range []Command{
			MoveStep{Op: MoveArrive, Account: 5, Move: id, Peer: 2}, MoveBody{Account: 5, Move: id, MovedBody: MovedBody{ID: 9}},
			MoveRows{5, id, 1, rows}, MoveRows{5, id, 1, rows}, MoveStep{Op: MoveDiscard, Account: 5, Move: id},
		} {
			s.Apply([]seglog.Command{{Index: uint64(i + 1), Data: Encode(c)}})
		}
		for i := uint64(10); s.Apply([]seglog.Command{{Index: i, Data: Encode(MoveStep{Op: MoveClean, Account: 5})}})[0].(*Result).More; i++ {
		}
		if _, err := s.Body(2); err == nil {
			t.Error("the body of a discarded move is still stored")
		}
	})
}
