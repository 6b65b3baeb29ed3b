package account

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/textclean"
)

// Select returns one page of the contacts and groups that match, sorted by label, and the number of all
// that match. It reads no vCards, and needs far less time and memory than List. An offset past the end
// gives an empty page.
func (b *AddressBooks) Select(ctx context.Context, match func(*collection.Entry) bool, offset, limit int) (page []ContactSummary, total int, _ error) {
	books, pending, err := b.open(ctx)
	if err != nil {
		return nil, 0, err
	}
	type candidate struct {
		label string
		book  *collection.Key
		entry *collection.Entry
	}
	var found []candidate
	add := func(book *collection.Key, e *collection.Entry) {
		if match(e) {
			label := Contact{Name: e.Person.Name, Addresses: e.Person.Addresses}.Label()
			found = append(found, candidate{textclean.Fold(label), book, e})
		}
	}
	for _, c := range pending {
		person := &collection.Person{Name: c.Name, Addresses: c.Addresses}
		add(&defaultBook, &collection.Entry{Name: c.ID + cardExtension, Type: collection.Contact, Person: person})
	}
	err = eachEntry(ctx, books, func(book *collection.Collection, e *collection.Entry) error {
		add(&book.Key, e)
		return nil
	})
	slices.SortFunc(found, func(a, b candidate) int {
		if a.label == b.label {
			return strings.Compare(a.entry.Name, b.entry.Name)
		}
		return strings.Compare(a.label, b.label)
	})
	rest := found[min(offset, len(found)):]
	for _, c := range rest[:min(limit, len(rest))] {
		page = append(page, summaryOf(*c.book, c.entry))
	}
	return page, len(found), err
}

// DeleteVersion is like User.DeleteContact, but fails with covey.Conflict if the vCard has changed since
// the ETag was read.
func (b *AddressBooks) DeleteVersion(ctx context.Context, id, etag string) error {
	book, e, err := b.find(ctx, id)
	if err == nil {
		err = b.store.Delete(ctx, book.Key, e.Name, collection.IfETag(etag))
	}
	if err != nil && !isGone(err) {
		return err
	}
	if r, err := b.record(ctx, id); r == nil {
		return err
	}
	return b.user.DeleteContact(ctx, id)
}
