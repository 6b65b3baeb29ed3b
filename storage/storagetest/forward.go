package storagetest

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// testForwardedOnce resends a message to an account that forwards without a copy. Whatever the two
// verdicts are, only the first has an effect.
func testForwardedOnce(t *testing.T, open Opener) {
	d := newDriver(t, open)
	for i, verdicts := range [][2]bool{{false, false}, {false, true}, {true, false}, {true, true}} {
		account := covey.AccountID(i + 1)
		before, _, _, _ := d.state.OutgoingLength()
		var earlier []covey.DeliveryID
		for _, spam := range verdicts {
			c := d.outgoing("text", "ann@far.example")
			c.Hash, c.AskAboutResends, c.ResendOf = [16]byte{9, byte(i)}, true, earlier
			c.Recipients = []storage.Recipient{{Account: account, Mailbox: "Junk"}}
			c.Outgoing.Recipients[0].Forward = storage.Forward{Via: "a@example.org", Account: account, Judge: account, NoCopy: true, Skip: spam}
			c.DropCopies()
			d.must(c)
			earlier = append(earlier, c.ID)
		}
		after, _, _, _ := d.state.OutgoingLength()
		usage, _ := d.state.Account(account)
		if stored := usage.Bytes > 0; stored != verdicts[0] || (after == before+1) == verdicts[0] || after > before+1 {
			d.t.Errorf("spam %v: stored %v, and %d forwards", verdicts, stored, after-before)
		}
	}
}

// testOwners checks that the outbound queue keeps the accounts behind a recipient and its sender.
func testOwners(t *testing.T, open Opener) {
	d := newDriver(t, open)
	c := d.outgoing("text", "staff@example.org")
	want := &c.Outgoing.Recipients[0]
	want.Forward = storage.Forward{Via: "a@example.org", Sender: storage.SenderLoggedIn, SenderAccount: 7}
	want.Forward.Cause = storage.Cause{Writer: 8, Forwarder: 9, Kept: true}
	want.Forward.Resolution = &storage.Resolution{Accounts: []covey.AccountID{1, 2}, External: []storage.AliasTarget{{Address: "x@far.example", Via: "staff@example.org"}}}
	d.must(c)
	list, err := d.state.OutgoingAfter(0, 1)
	if err != nil || len(list) != 1 {
		t.Fatalf("%d messages, %v", len(list), err)
	}
	if diff := cmp.Diff(*want, list[0].Recipients[0].Addressee); diff != "" {
		t.Error(diff)
	}
}
