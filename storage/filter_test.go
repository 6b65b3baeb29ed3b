package storage

import (
	"fmt"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// Callers take a short page for the last one, so the records of moving accounts must not count.
func TestOwedContinuesAfterMovingAccounts(t *testing.T) {
	t.Parallel()
	s := OpenMemory(Config{Shard: 1})
	index := uint64(0)
	apply := func(c Command) {
		t.Helper()
		index++
		result := s.Apply([]seglog.Command{{Index: index, Data: Encode(c)}})[0].(*Result)
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
	for id := covey.AccountID(1); id <= 6; id++ {
		for _, key := range []string{"a", "b"} {
			apply(ChangeRecords{Account: id, Changes: []RecordChange{{Kind: ReplyRecord, Key: key, Value: []byte("owed")}}})
		}
	}
	for _, id := range []covey.AccountID{1, 3, 4, 6} {
		for _, op := range []MoveOp{MoveLeave, MoveFreeze} {
			apply(MoveStep{Op: op, Account: id, Move: covey.DeliveryID{Node: 1, Seq: uint64(id)}, Peer: 2, Time: noon})
		}
	}
	all := []string{"2a", "2b", "5a", "5b"}
	for limit := range 14 {
		list, err := s.Owed(0, "", limit)
		var got []string
		for _, o := range list {
			got = append(got, fmt.Sprintf("%d%s", o.Account, o.Key))
		}
		want := all[:min(limit, len(all))]
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("limit %d: got %v, %v; want %v", limit, got, err, want)
		}
	}
}
