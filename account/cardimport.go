package account

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/textclean"
)

// A CardImport adds the contacts in vCard and CSV files to the default address book. It recognizes
// a contact in any address book by its UID or, if the file has none, as an Import does. It only adds
// missing details to those, so an import can be repeated.
type CardImport struct {
	Added, Updated, Unchanged int
	BadAddress                string // the first invalid address; it is stored as written

	books  *AddressBooks
	known  *Import      // finds duplicates
	report vcard.Report // of the current file
}

// NewImport starts an import.
func (b *AddressBooks) NewImport(ctx context.Context) (*CardImport, error) {
	if !b.Enabled() {
		return nil, ErrUpgrading
	}
	if err := b.user.ConvertContacts(ctx); err != nil {
		return nil, err
	}
	list, err := b.List(ctx)
	if err != nil {
		return nil, err
	}
	var people []Contact
	for _, c := range list {
		if !c.Group {
			people = append(people, c.Contact)
		}
	}
	return &CardImport{books: b, known: NewImport(people)}, nil
}

// Read imports a file, and reports what it left out. It stores each contact as it is read, so after
// an error those that were counted remain.
func (in *CardImport) Read(ctx context.Context, r io.Reader) (vcard.Report, error) {
	in.report = vcard.Report{}
	report, err := vcard.Split(r, func(item vcard.Item) error {
		err := in.add(ctx, item)
		for n := 1; n < maxAttempts && errors.Is(err, collection.ErrCondition); n++ {
			err = in.add(ctx, item)
		}
		if errors.Is(err, collection.ErrTooBig) || errors.Is(err, vcard.ErrSyntax) { // merging exceeded a limit
			in.report.Add(item.Name, vcard.CardOmitted, covey.BoundOf(err, ""))
			return nil
		}
		return err
	})
	for _, p := range in.report.Problems {
		report.Add(p.Card, p.Cause, p.Detail)
	}
	report.MoreProblems += in.report.MoreProblems
	return report, err
}

func (in *CardImport) add(ctx context.Context, item vcard.Item) error {
	for _, address := range item.Addresses {
		if validAddresses(address) == nil {
			in.BadAddress = cmp.Or(in.BadAddress, textclean.Line(address, 100))
		}
	}
	person := Contact{Name: item.Name, Addresses: item.Addresses}
	in.known.trim(&person)
	s, err := in.books.loadUID(ctx, item.UID)
	duplicate := -1
	if isGone(err) && item.DerivedUID && !item.Group {
		duplicate = in.known.find(&person)
	}
	if duplicate >= 0 {
		s, err = in.books.load(ctx, in.known.list[duplicate].ID)
	}
	switch {
	case err != nil && !isGone(err):
		return err
	case s.data == nil:
		return in.create(ctx, item, person)
	case duplicate >= 0:
		in.known.merge(&in.known.list[duplicate], &person)
		in.known.index(duplicate)
		return in.merge(ctx, s, item, &person)
	}
	return in.merge(ctx, s, item, new(Contact))
}

func (in *CardImport) create(ctx context.Context, item vcard.Item, person Contact) error {
	outcome, err := in.books.store.Add(ctx, collection.Put{Key: defaultBook, Data: item.Data})
	if err != nil {
		return err
	}
	if outcome != collection.Added {
		return collection.ErrCondition
	}
	in.Added++
	book, err := in.books.store.Collection(ctx, defaultBook)
	if err != nil || item.Group {
		return err
	}
	e, err := book.LookupUID(ctx, item.UID)
	if err != nil {
		return err
	}
	person.ID = contactID(defaultBook, e.Name)
	in.known.list = append(in.known.list, person)
	in.known.index(len(in.known.list) - 1)
	return nil
}

// merge adds the details of item to a stored contact, and the name of person if that is fuller.
func (in *CardImport) merge(ctx context.Context, s storedCard, item vcard.Item, person *Contact) error {
	card, err := vcard.Parse(s.data)
	if err != nil {
		return err
	}
	from, err := vcard.Parse(item.Data)
	if err != nil {
		return err
	}
	f := card.Fields()
	if old := contactOf("", f); len(person.nameWords()) > len(old.nameWords()) {
		f.Name = item.Name
		card.Apply(f)
	}
	omitted := card.Absorb(from)
	count := &in.Unchanged
	if put := s.replacement(card); !bytes.Equal(put.Data, s.data) {
		if _, err := in.books.store.Put(ctx, put); err != nil {
			return err
		}
		count = &in.Updated
	}
	*count++
	for _, name := range omitted {
		in.report.Add(item.Name, vcard.LineOmitted, name)
	}
	return nil
}
