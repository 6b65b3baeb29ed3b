package restore

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func TestRestoreKeepsJournalEntries(t *testing.T) {
	t.Parallel()
	const messages, members = 40, 15_000
	c := newCluster(t, 1)
	a := c.addAccount("a")
	list := storage.JournalRecipient{Address: "all@example.org", Members: slices.Repeat([]string{"user@example.org"}, members)}
	entry := storage.Addressee{Address: "vault@example.net", Domain: "@example.org"}
	entry.Forward.Journal = &storage.Journal{Domain: "example.org", Recipients: []storage.JournalRecipient{list}}
	for i := range messages {
		c.deliver(1, text(fmt.Sprint(i)), storage.Deliver{Recipients: []storage.Recipient{{Account: a.ID}}, Journal: []storage.Addressee{entry}})
	}
	src := c.backup()
	whole, _ := restoreInto(t, src, 1)
	nothing := func(context.Context, covey.ShardID) error { return nil }
	must(Shards(t.Context(), src, LostShards{IDs: []covey.ShardID{1}, Directory: c.dir.Dump, Mail: c.mail, Prepare: nothing, Open: nothing}, nil))
	for _, restored := range []*testCluster{whole, c} {
		var queue []storage.OutgoingMessage
		err := restored.mail.Outgoing(t.Context(), 1, func(m *storage.OutgoingMessage) error {
			queue = append(queue, *m)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "entries", len(queue), messages)
		got := queue[0].Recipients[0]
		equal(t, "held", got.Held, false)
		equal(t, "members", len(got.Forward.Journal.Recipients[0].Members), members)
	}
}
