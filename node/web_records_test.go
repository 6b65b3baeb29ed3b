package node

import (
	"strconv"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// However many people got a vacation reply, the user can log in and import contacts.
func TestWebRecordKindsHaveOwnLimits(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < storage.MaxRecords; i += 100 {
		changes := make([]storage.RecordChange, 100)
		for j := range changes {
			changes[j] = storage.RecordChange{Kind: storage.ReplyRecord, Key: strconv.Itoa(i + j)}
		}
		if err := n.engine.mailboxes.Account(a.ID, a.Shard, 0).PutRecords(t.Context(), changes...); err != nil {
			t.Fatal(err)
		}
	}
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret").expect(t, "Your inbox is empty.")
	b.upload("/contacts/import", nil, "a.csv", "Name,Email\nAnn,ann@a.example\n").expect(t, "1 contact added.")
}
