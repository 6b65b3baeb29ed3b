package rejoin

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func TestRemovalAfterTheForkIsReported(t *testing.T) {
	dir, _ := directorytest.Open(t)
	a := directorytest.Add(t, dir, "ann@example.org", "")
	shards := mailboxtest.New(t, int(a.Shard))
	for _, c := range []storage.Command{
		storage.Append{Account: a.ID, Mailbox: storage.Inbox, Time: time.Now()},
		storage.RemoveMessages{Account: a.ID, Mailbox: 1, UIDs: []storage.UIDRange{{First: 1, Last: 1}}, Time: time.Now(), Removal: storage.Removal{ID: 7}},
	} {
		if _, err := shards.Propose(t.Context(), a.Shard, c); err != nil {
			t.Fatal(err)
		}
	}
	for fork, want := range map[uint64]int{1: 1, 2: 0} {
		m := &merge{old: OldNode{Directory: dir, Mail: transfer.NewClient(transfertest.Server(shards).Serve)}}
		m.plan.Forks = make([]bounds, a.Shard+1)
		m.plan.Forks[a.Shard].High = fork
		s := shardMerge{merge: m, id: a.Shard}
		if err := s.noteRemovals(t.Context(), a.ID); err != nil || len(m.report.Changes) != want {
			t.Errorf("fork at %d: reported %v, error %v", fork, m.report.Changes, err)
		}
	}
}
