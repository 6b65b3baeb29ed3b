package account

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/storage"
)

const (
	cardExtension = ".vcf"
	encodedIDMark = "~"
	plainID       = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
)

var defaultBook = collection.Key{Kind: collection.AddressBook, Name: collection.DefaultName}

// contactID returns an ID for an object that needs no escaping in a URL. For a converted record, it
// is the record's key.
func contactID(key collection.Key, name string) string {
	id, ok := strings.CutSuffix(name, cardExtension)
	if ok && key == defaultBook && id != "" && strings.Trim(id, plainID) == "" {
		return id
	}
	return encodedIDMark + base64.RawURLEncoding.EncodeToString([]byte(key.Name+"/"+name))
}

// locate is the inverse of contactID.
func locate(id string) (key collection.Key, name string) {
	encoded, marked := strings.CutPrefix(id, encodedIDMark)
	path, err := base64.RawURLEncoding.DecodeString(encoded)
	if !marked || err != nil {
		return defaultBook, id + cardExtension
	}
	book, name, _ := strings.Cut(string(path), "/")
	return collection.Key{Kind: collection.AddressBook, Name: book}, name
}

func isGone(err error) bool {
	return errors.Is(err, collection.ErrNoObject) || errors.Is(err, collection.ErrNoCollection)
}

// find returns the object with an ID, or collection.ErrNoObject. The ID of a contact from webmail is
// also its UID, so it stays valid when a device moves the contact.
func (b *AddressBooks) find(ctx context.Context, id string) (*collection.Collection, *collection.Entry, error) {
	books, err := b.store.List(ctx, collection.AddressBook)
	if err != nil {
		return nil, nil, err
	}
	key, name := locate(id)
	for _, book := range books {
		if book.Key != key {
			continue
		}
		if e, err := book.Lookup(ctx, name); !isGone(err) {
			return book, e, err
		}
	}
	return findUID(ctx, books, id)
}

func findUID(ctx context.Context, books []*collection.Collection, uids ...string) (*collection.Collection, *collection.Entry, error) {
	for _, book := range books {
		for _, uid := range uids {
			if e, err := book.LookupUID(ctx, uid); !isGone(err) {
				return book, e, err
			}
		}
	}
	return nil, nil, collection.ErrNoObject
}

// A storedCard is a contact's vCard and its place.
type storedCard struct {
	key  collection.Key
	name string
	etag string // empty if the contact is new, or only in a record
	data []byte // nil if the contact is new
}

func readCard(ctx context.Context, book *collection.Collection, e *collection.Entry) (storedCard, error) {
	o, err := book.Read(ctx, e)
	if err != nil {
		return storedCard{}, err
	}
	return storedCard{key: book.Key, name: o.Name, etag: o.ETag(), data: o.Data}, nil
}

// record returns the record of a contact, or nil.
func (b *AddressBooks) record(ctx context.Context, id string) (*storage.Record, error) {
	r, err := b.user.mail.Record(ctx, storage.PersonRecord, id)
	if errors.Is(err, covey.NotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &r, nil
}

// load returns the contact with an ID, which may be a new one.
func (b *AddressBooks) load(ctx context.Context, id string) (s storedCard, _ error) {
	r, err := b.record(ctx, id) // before the vCard, as in open
	if err != nil {
		return s, err
	}
	book, e, err := b.find(ctx, id)
	if err == nil {
		s, err = readCard(ctx, book, e)
	}
	if !isGone(err) {
		return s, err
	}
	s.key, s.name = locate(id)
	if r == nil {
		return s, nil
	}
	s.data, err = ContactCard(*r)
	return s, err
}

// loadUID returns the vCard with a UID, or collection.ErrNoObject.
func (b *AddressBooks) loadUID(ctx context.Context, uid string) (storedCard, error) {
	books, err := b.store.List(ctx, collection.AddressBook)
	if err != nil {
		return storedCard{}, err
	}
	book, e, err := findUID(ctx, books, uid)
	if err != nil {
		return storedCard{}, err
	}
	return readCard(ctx, book, e)
}

// card parses the vCard, or starts one with the given UID.
func (s storedCard) card(uid string) (*vcard.Card, error) {
	if s.data == nil {
		return vcard.New(uid), nil
	}
	return vcard.Parse(s.data)
}

// replacement returns the Put that stores card unless the contact has changed since it was loaded.
func (s storedCard) replacement(card *vcard.Card) collection.Put {
	put := collection.Put{Key: s.key, Name: s.name, Data: card.Encode(), If: collection.IfAbsent}
	if s.etag != "" {
		put.If = collection.IfETag(s.etag)
	}
	return put
}
