package rejoin

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestMergeQueuedMail(t *testing.T) {
	pagesize.Set(t, 2)
	ctx := t.Context()
	ann := owner{ID: 7, Shard: 2}
	old := mailboxtest.New(t, 2)
	cluster := mailboxtest.New(t, 2)
	delivery := func(letter byte) storage.Deliver {
		body := storage.Body{Inline: []byte{'\r', '\n', letter}, Size: 3}
		return storage.Deliver{ID: covey.DeliveryID{Node: 1, Boot: 1, Seq: uint64(letter)}, Time: old.Now(), Body: body}
	}
	for letter, folder := range map[byte]string{'a': "Work", 'b': "Junk", 'c': "Gone", 'd': "Lists"} {
		cmd := delivery(letter)
		cmd.Rest = []storage.Rest{{Shard: ann.Shard, Account: ann.ID, Mailbox: folder}}
		must(old.Propose(ctx, 1, cmd))
	}

	// The cluster has delivered one of the messages too, and Ann has deleted it.
	must(cluster.Propose(ctx, ann.Shard, storage.CreateMailbox{Account: ann.ID, Name: "Work"}))
	lists := must(cluster.Propose(ctx, ann.Shard, storage.CreateMailbox{Account: ann.ID, Name: "Lists"})).Mailbox
	cmd := delivery('d')
	cmd.Recipients = []storage.Recipient{{Account: ann.ID, Mailbox: lists.Name}}
	must(cluster.Propose(ctx, ann.Shard, cmd))
	must(cluster.Propose(ctx, ann.Shard, storage.Expunge{
		Account: ann.ID, Mailbox: lists.ID, UIDs: []storage.UIDRange{{First: 1, Last: 1}}, Retain: storage.Retention{Time: time.Now()},
	}))

	m := &merge{
		old:     OldNode{Mail: transfertest.Client(old)},
		cluster: &Cluster{mail: transfertest.Client(cluster)},
		journal: must(openJournal(durable.OS(), t.TempDir())),
		owners:  map[covey.AccountID]owner{ann.ID: ann},
	}
	defer m.journal.close()
	shard := shardMerge{m, 1, must(old.Local(1)).(storage.State)}
	if err := shard.mergeQueue(ctx); err != nil {
		t.Fatal(err)
	}
	if r := m.report; r.Merged != 3 || r.Present != 1 || len(r.Problems) > 0 {
		t.Errorf("report %+v, want 3 merged messages and 1 present", r)
	}
	var folders []string
	for _, box := range must(m.cluster.mail.Folders(ctx, ann.account())).Folders {
		for range box.Messages {
			folders = append(folders, box.Name)
		}
	}
	if got, want := strings.Join(folders, " "), "INBOX Junk Work"; got != want {
		t.Errorf("the messages are in %q, want %q", got, want)
	}
}
