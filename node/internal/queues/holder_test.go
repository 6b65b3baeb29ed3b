package queues

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func TestReplyNamesTheHolder(t *testing.T) {
	t.Parallel()
	dir := directorytest.New(t)
	s := &Service{cfg: Config{Directory: dir}}
	add := func(address string, hold directory.SendHold) covey.AccountID {
		id := directorytest.Add(t, dir, address, "").ID
		if err := dir.UpdateSendHold(t.Context(), id, func(h *directory.SendHold) { *h = hold }); err != nil {
			t.Fatal(err)
		}
		return id
	}
	free := add("free@example.org", directory.SendHold{})
	held := add("held@example.org", directory.SendHold{Since: time.Now()})
	released := add("released@example.org", directory.SendHold{Released: time.Now()})
	const removed = 99
	forward := func(writer, forwarder covey.AccountID) storage.Forward {
		return storage.Forward{Via: "via@example.org", Account: forwarder, Cause: storage.Cause{Writer: writer, Forwarder: forwarder}}
	}
	const mark = fixedtext.AccountHeld
	for _, tt := range []struct {
		author       covey.AccountID
		forward      storage.Forward
		domains      []string
		stored, want string
	}{
		{held, storage.Forward{}, nil, mark, mark},
		{0, forward(held, free), nil, mark, mark},
		{0, forward(0, held), nil, "451 Later", "451 Later"},
		{0, forward(free, held), nil, "note; " + mark, "note; the forwarding account held@example.org is on hold"},
		{0, forward(0, held), []string{"example.org"}, mark, "the forwarding account held@example.org is on hold"},
		{0, forward(0, held), []string{"other.example"}, mark, "the forwarding account is on hold"},
		{0, forward(released, removed), nil, mark, "the forwarding account id:99 is on hold"},
		{0, forward(free, released), nil, fixedtext.AccountReleased, "released from the hold on the forwarding account released@example.org"},
		{0, forward(released, free), nil, fixedtext.AccountReleased, fixedtext.AccountReleased},
		{free, storage.Forward{Cause: storage.Cause{Writer: held}}, nil, mark, "the delegate's account held@example.org is on hold"},
	} {
		to := storage.Addressee{Address: "x@far.test", Domain: "far.test", Forward: tt.forward}
		m := &storage.OutgoingMessage{Recipients: []storage.OutgoingRecipient{{Addressee: to, Reply: tt.stored}}}
		m.Account = tt.author
		r := &admin.OutgoingRequest{Domains: tt.domains}
		desc := describeOutgoing(r, m)
		s.nameHolders(t.Context(), r, &desc, m, []directory.FormerHold{{Account: removed}})
		if got := desc.Recipients[0].Reply; got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.forward.Cause, got, tt.want)
		}
	}
}
