package account

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/textclean"
)

// Members returns the people in the groups and the category with a name, ignoring case, sorted by
// label. It includes nested groups, and skips members that were deleted. A member may have no
// address, and one that is only an address has no ID.
func (b *AddressBooks) Members(ctx context.Context, name string) ([]ContactSummary, error) {
	books, _, err := b.open(ctx)
	if err != nil {
		return nil, err
	}
	name = textclean.LineChars(name, addrlist.MaxName)
	matches := func(s string) bool { return strings.EqualFold(textclean.LineChars(s, addrlist.MaxName), name) }
	x := expansion{books: books, seen: make(map[string]bool)}
	err = eachEntry(ctx, books, func(book *collection.Collection, e *collection.Entry) error {
		categories, err := book.Categories(ctx, e)
		if err != nil && !isGone(err) {
			return err
		}
		if e.Type == collection.Group && matches(e.Person.Name) || slices.ContainsFunc(categories, matches) {
			x.add(book, e)
		}
		return nil
	})
	for i := 0; i < len(x.groups) && err == nil; i++ {
		err = x.expand(ctx, x.groups[i])
	}
	return sortedContacts(x.people), err
}

// An expansion collects the members of groups.
type expansion struct {
	books  []*collection.Collection
	seen   map[string]bool // IDs and mailto URIs
	groups []groupEntry
	people []ContactSummary
}

type groupEntry struct {
	book  *collection.Collection
	entry *collection.Entry
}

func (x *expansion) add(book *collection.Collection, e *collection.Entry) {
	id := contactID(book.Key, e.Name)
	switch {
	case x.seen[id]:
	case e.Type == collection.Group:
		x.groups = append(x.groups, groupEntry{book, e})
	default:
		x.people = append(x.people, summaryOf(book.Key, e))
	}
	x.seen[id] = true
}

func (x *expansion) expand(ctx context.Context, g groupEntry) error {
	o, err := g.book.Read(ctx, g.entry)
	if isGone(err) {
		return nil
	} else if err != nil {
		return err
	}
	card, err := vcard.Parse(o.Data)
	if err != nil {
		return err
	}
	books := append([]*collection.Collection{g.book}, x.books...) // a UID is unique only within a book
	for _, member := range card.Fields().Members {
		book, e, err := findUID(ctx, books, member, "urn:uuid:"+member)
		addresses := validAddresses(vcard.WithoutScheme(member, "mailto:"))
		isAddress := strings.HasPrefix(strings.ToLower(member), "mailto:") && addresses != nil
		switch {
		case len(x.people) > collection.MaxObjects:
			return collection.ErrFull
		case err == nil:
			x.add(book, e)
		case !isGone(err):
			return err
		case isAddress && !x.seen[member]:
			x.seen[member] = true
			x.people = append(x.people, ContactSummary{Contact: Contact{Addresses: addresses}})
		}
	}
	return nil
}
