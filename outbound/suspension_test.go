package outbound

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

func TestWhatASuspensionCovers(t *testing.T) {
	const suspended, other = covey.AccountID(1), covey.AccountID(2)
	lookup := SuspensionLookup(func(domain string, accounts ...covey.AccountID) directory.Suspension {
		return directory.Suspension{Active: domain == "unpaid.example" || slices.Contains(accounts, suspended)}
	})
	for _, tt := range []struct {
		name, sender string
		account      covey.AccountID
		local, later bool
		forward      storage.Forward
		want         bool
	}{
		{name: "external", sender: "a@unpaid.example", account: suspended, want: true},
		{name: "null sender", account: suspended, want: true},
		{name: "sent as the domain", sender: "a@unpaid.example", account: other, want: true},
		{name: "written by a delegate", sender: "b@paid.example", account: other, forward: storage.Forward{Cause: storage.Cause{Writer: suspended}}, want: true},
		{name: "another customer", sender: "b@paid.example", account: other},
		{name: "local", sender: "a@unpaid.example", account: suspended, local: true},
		{name: "local and scheduled", sender: "a@unpaid.example", account: suspended, local: true, later: true, want: true},
		{name: "a bounce"},
		{name: "an alias", sender: "c@far.example", forward: storage.Forward{Via: "list@unpaid.example"}, want: true},
		{name: "a renamed forwarder", sender: "c@far.example", forward: storage.Forward{Via: "a@paid.example", Account: suspended}, want: true},
		{name: "another customer's forward", sender: "a@unpaid.example", forward: storage.Forward{
			Via: "b@paid.example", Account: other, Cause: storage.Cause{Writer: suspended},
		}},
		{name: "a forward to another customer's list", sender: "c@far.example", want: true, forward: storage.Forward{
			Via: "list@paid.example", Cause: storage.Cause{Forwarder: suspended},
		}},
		{name: "a local redirect", sender: "c@far.example", local: true, forward: storage.Forward{Via: "a@unpaid.example", Account: suspended}},
		{name: "a forged sender", sender: "a@unpaid.example", forward: storage.Forward{Via: "list@paid.example"}},
		{name: "a journal entry", sender: "a@unpaid.example", account: suspended, forward: storage.Forward{Journal: new(storage.Journal)}},
	} {
		m := &storage.OutgoingMessage{Sender: tt.sender}
		m.Account = tt.account
		if tt.later {
			m.NotBefore = time.Unix(1_800_000_000, 0)
		}
		r := &storage.OutgoingRecipient{Addressee: storage.Addressee{Forward: tt.forward}}
		if got := lookup.Of(m, r, func(string) bool { return tt.local }).Active; got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestSuspensionStopsExpiry(t *testing.T) {
	m := &storage.OutgoingMessage{Time: time.Unix(1_800_000_000, 0), Sender: "alice@example.org"}
	m.Account, m.Expires = 1, m.Time.Add(Lifetime)
	r := &storage.OutgoingRecipient{Addressee: storage.Addressee{Domain: "example.net"}}
	for suspension, want := range map[directory.Suspension]time.Time{
		{}:                                 m.Expires,
		{Active: true}:                     {},
		{Lifted: m.Time.Add(-time.Hour)}:   m.Expires,
		{Lifted: m.Time.Add(2 * Lifetime)}: m.Time.Add(3 * Lifetime),
	} {
		cfg := New(Config{Suspension: func(string, ...covey.AccountID) directory.Suspension { return suspension }}).cfg
		if got := cfg.expiry(m, r); !got.Equal(want) {
			t.Errorf("%+v: expires at %v, want %v", suspension, got, want)
		}
	}
}
