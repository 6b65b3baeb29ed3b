package queues

import (
	"testing"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func TestRequestsThatSelectJournalEntries(t *testing.T) {
	entry := storage.Addressee{Address: "vault@far.test", Domain: "@a.test", Forward: storage.Forward{Journal: new(storage.Journal)}}
	m := &storage.OutgoingMessage{Sender: "ann@a.test", Recipients: []storage.OutgoingRecipient{{Addressee: entry}}}
	for _, c := range []struct {
		request admin.OutgoingRequest
		want    int
	}{
		{admin.OutgoingRequest{}, 1},
		{admin.OutgoingRequest{Change: admin.RetryOutgoing, To: "far.test"}, 1},
		{admin.OutgoingRequest{Change: admin.DropOutgoing, To: "vault@far.test"}, 1},
		{admin.OutgoingRequest{Change: admin.DropOutgoing, From: "ann@a.test"}, 0},
		{admin.OutgoingRequest{Change: admin.DropOutgoing, To: "far.test"}, 0},
		{admin.OutgoingRequest{Domains: []string{"a.test"}, All: true}, 0},
		{admin.OutgoingRequest{Author: 1}, 0},
	} {
		if got := len(matchingRecipients(&c.request, m)); got != c.want {
			t.Errorf("%+v selects %d entries, want %d", c.request, got, c.want)
		}
	}
}
