package queues

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func TestReplyExplainsRemovedAccount(t *testing.T) {
	t.Parallel()
	dir := directorytest.New(t)
	s := &Service{cfg: Config{Directory: dir}}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a := directorytest.Add(t, dir, "ivy@example.org", "")
	must(dir.SetMigrating(t.Context(), directory.SetMigrating{Account: a.ID, Migrating: true}))
	rcpt := storage.OutgoingRecipient{State: storage.Waiting, Reply: dir.CheckMigrating(a.ID).Error()}
	rcpt.Forward.Member = a.ID
	wantReply := func(want string) {
		t.Helper()
		m := &storage.OutgoingMessage{Recipients: []storage.OutgoingRecipient{rcpt}}
		desc := describeOutgoing(new(admin.OutgoingRequest), m)
		s.explainRemoved(&desc, m)
		if got := desc.Recipients[0].Reply; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	wantReply("being migrated")
	must(dir.RetainAccount(t.Context(), a.Address))
	wantReply(fmt.Sprintf("`covey undelete id:%d`", a.ID))
	must(dir.ReviveAccount(t.Context(), a.ID, covey.Address{}))
	wantReply("being migrated")
}
