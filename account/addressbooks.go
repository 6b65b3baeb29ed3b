package account

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// AddressBooks presents the contacts of all of a user's address books, and those that are still in
// records, as one list. Like a User, it belongs to one request.
type AddressBooks struct {
	user  *User
	store *collection.Store
}

// AddressBooks returns the user's contacts with all their fields. It does no I/O.
func (u *User) AddressBooks() *AddressBooks {
	if u.cfg.Collections == nil {
		const cacheBytes = 16 << 20
		u.cfg.Collections = collection.NewService(cacheBytes, u.cfg.Directory.Level)
	}
	return &AddressBooks{user: u, store: u.cfg.Collections.Open(mailbox.Objects{Account: u.mail})}
}

// Enabled reports whether every node can store vCards. Until then, a contact has only the fields of
// a Contact; saving others, and NewImport, fail with ErrUpgrading.
func (b *AddressBooks) Enabled() bool { return b.user.RequireLevel(feature.Collections.Level()) == nil }

// A ContactSummary is a contact or a group in a list.
type ContactSummary struct {
	Contact    // with the valid addresses, and without Phone and Note
	Categories []string
	Group      bool
}

func summaryOf(key collection.Key, e *collection.Entry) ContactSummary {
	c := Contact{ID: contactID(key, e.Name), Name: textclean.LineChars(e.Person.Name, addrlist.MaxName)}
	c.Addresses = validAddresses(e.Person.Addresses...)
	if len(c.Addresses) > 0 && c.Name == c.Addresses[0] { // a vCard must have a name
		c.Name = ""
	}
	return ContactSummary{Contact: c, Categories: e.Person.Categories, Group: e.Type == collection.Group}
}

// validAddresses filters what a device stored, which can be any text.
func validAddresses(texts ...string) (valid []string) {
	for _, text := range texts {
		if list, err := addrlist.Parse(textclean.Line(text, addrlist.MaxAddress)); err == nil && len(list) == 1 {
			valid = append(valid, list[0].Address.String())
		}
	}
	return valid
}

// List returns all contacts and groups, sorted by label. It reads no vCards.
func (b *AddressBooks) List(ctx context.Context) (list []ContactSummary, _ error) {
	books, pending, err := b.open(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range pending {
		list = append(list, ContactSummary{Contact: Contact{ID: c.ID, Name: c.Name, Addresses: c.Addresses}})
	}
	err = eachEntry(ctx, books, func(book *collection.Collection, e *collection.Entry) error {
		list = append(list, summaryOf(book.Key, e))
		return nil
	})
	return sortedContacts(list), err
}

func eachEntry(ctx context.Context, books []*collection.Collection, fn func(*collection.Collection, *collection.Entry) error) error {
	for _, book := range books {
		entries, err := book.Entries(ctx)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := fn(book, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// ContactDetails is one version of a contact or a group.
type ContactDetails struct {
	vcard.Fields
	ID   string
	UID  string // as in the Members of a group
	ETag string // for Save; it does not change when a record is converted
	Data []byte // the vCard
}

func detailsOf(id string, data []byte) (ContactDetails, error) {
	card, err := vcard.Parse(data)
	if err != nil {
		return ContactDetails{}, err
	}
	return ContactDetails{Fields: card.Fields(), ID: id, UID: vcard.MemberUID(card.Text("UID")), ETag: etagOf(data), Data: data}, nil
}

func etagOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// Get returns a contact, or an error of kind covey.NotFound.
func (b *AddressBooks) Get(ctx context.Context, id string) (ContactDetails, error) {
	s, err := b.load(ctx, id)
	if err != nil {
		return ContactDetails{}, err
	}
	if s.data == nil {
		return ContactDetails{}, collection.ErrNoObject
	}
	return detailsOf(id, s.data)
}

// Each reads every contact and group, in no particular order, until fn returns an error.
func (b *AddressBooks) Each(ctx context.Context, fn func(ContactDetails) error) error {
	books, pending, err := b.open(ctx)
	if err != nil {
		return err
	}
	visit := func(id string, data []byte) error {
		details, err := detailsOf(id, data)
		if err != nil {
			return err
		}
		return fn(details)
	}
	for _, c := range pending {
		if err := visit(c.ID, c.card()); err != nil {
			return err
		}
	}
	return eachEntry(ctx, books, func(book *collection.Collection, e *collection.Entry) error {
		o, err := book.Read(ctx, e)
		if isGone(err) {
			return nil
		} else if err != nil {
			return err
		}
		return visit(contactID(book.Key, e.Name), o.Data)
	})
}

// Save changes the fields of a contact, and keeps the rest of its vCard. To add a contact to the
// default address book, pass an unused ID of 32 hexadecimal digits and no ETag. The error has the kind
// covey.Conflict if the contact was changed or deleted since the ETag was read, unless it already has
// these fields.
func (b *AddressBooks) Save(ctx context.Context, id, etag string, f vcard.Fields) error {
	s, err := b.load(ctx, id)
	if err != nil {
		return err
	}
	card, err := s.card(id)
	if err != nil {
		return err
	}
	card.Apply(f)
	switch {
	case bytes.Equal(card.Encode(), s.data):
		return nil
	case s.data == nil && etag != "", s.data != nil && etag != etagOf(s.data):
		return collection.ErrCondition
	case b.Enabled():
		_, err = b.store.Put(ctx, s.replacement(card))
		return err
	case !fitsRecord(card.Fields()):
		return ErrUpgrading
	}
	c := contactOf(id, card.Fields())
	c.Sanitize()
	return b.user.SaveContact(ctx, c)
}

// put stores the fields of c unconditionally. Like a record, it is not subject to the quota.
func (b *AddressBooks) put(ctx context.Context, c Contact) error {
	for range maxAttempts {
		s, err := b.load(ctx, c.ID)
		if err != nil {
			return err
		}
		card, err := s.card(c.ID)
		if err != nil {
			return err
		}
		c.applyTo(card)
		put := s.replacement(card)
		put.IgnoreQuota = true
		if _, err := b.store.Put(ctx, put); !errors.Is(err, collection.ErrCondition) {
			return err
		}
	}
	return collection.ErrCondition
}

// DeleteContact deletes a contact or a group. It succeeds if there is none with the ID.
func (u *User) DeleteContact(ctx context.Context, id string) error {
	b := u.AddressBooks()
	if _, _, err := b.open(ctx); err != nil { // only a vCard can be recovered
		return err
	}
	// The record goes first, or it could be converted again.
	r, err := b.record(ctx, id)
	if r != nil {
		err = u.mail.ChangeRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: r.Kind, Key: id})
	}
	if err != nil {
		return err
	}
	book, e, err := b.find(ctx, id)
	if err == nil {
		err = b.store.Delete(ctx, book.Key, e.Name, nil)
	}
	if isGone(err) {
		return nil
	}
	return err
}
