package junk

import (
	"testing"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
)

func TestContactsInAddressBooks(t *testing.T) {
	f := newFixture(t, mailboxtest.New(t, 1))
	store := collection.Open(mailbox.Objects{Account: f.user})
	work := collection.Key{Kind: collection.AddressBook, Name: "work"}
	f.must(store.Create(t.Context(), work, collection.Properties{}))
	f.want("From: cy@example.net", spam, "junk filter")

	const card = "BEGIN:VCARD\nVERSION:3.0\nUID:1\nFN:Cy\nEMAIL:Cy@Example.net\nEMAIL:cy@bücher.example\nEND:VCARD\n"
	_, err := store.Put(t.Context(), collection.Put{Key: work, Name: "cy", Data: []byte(card)})
	f.must(err)
	f.want("From: cy@example.net", spam, "pass correspondent")
	f.want("From: cy@xn--bcher-kva.example", spam, "pass correspondent")
	f.want("From: cy@example.net", unauthenticated, "junk filter")
	f.want("From: di@example.net", spam, "junk filter")

	f.must(store.Delete(t.Context(), work, "cy", nil))
	f.want("From: cy@example.net", spam, "junk filter")
}
