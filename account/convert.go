package account

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/storage"
)

// ConvertContacts moves the contacts that earlier releases stored as records into the default
// address book, regardless of the quota. It does nothing until every node is upgraded, and costs one
// query if there are no records. Restoring a backup brings records back, so call it before each use
// of the address books. It never changes an existing vCard, and the next call resumes after an error.
func (u *User) ConvertContacts(ctx context.Context) error {
	b := u.AddressBooks()
	if !b.Enabled() {
		return nil
	}
	records, err := u.mail.Records(ctx, storage.PersonRecord)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(records, contactBatchSize) {
		if err := b.convertBatch(ctx, batch); err != nil {
			return fmt.Errorf("convert contacts: %w", err)
		}
	}
	return nil
}

func (b *AddressBooks) convertBatch(ctx context.Context, records []storage.Record) (err error) {
	var drops []storage.RecordChange
	for _, r := range records {
		data, corrupt := ContactCard(r)
		if corrupt != nil {
			continue // the record stays, and listing the contacts logs it
		}
		if err = b.convert(ctx, r, data); err != nil {
			break
		}
		drops = append(drops, storage.RecordChange{Op: storage.DropRecord, Kind: r.Kind, Key: r.Key, Conditional: true, Version: r.Version})
	}
	if len(drops) == 0 {
		return err
	}
	dropErr := b.user.mail.ChangeRecords(ctx, drops...)
	if errors.Is(dropErr, covey.Conflict) { // another request was faster; the next call drops what is left
		return err
	}
	return cmp.Or(err, dropErr)
}

// convert returns nil if a vCard for the record can be read, or if the record is gone.
func (b *AddressBooks) convert(ctx context.Context, r storage.Record, data []byte) error {
	if _, err := b.loadUID(ctx, r.Key); !errors.Is(err, collection.ErrNoObject) {
		return err
	}
	// Another request may have converted and deleted the contact, which must not come back.
	var recordErr error
	put := collection.Put{Key: defaultBook, Name: r.Key + cardExtension, Data: data, IgnoreQuota: true}
	put.If = func(current *collection.Entry) bool {
		_, recordErr = b.user.mail.RecordHere(r.Kind, r.Key)
		return current == nil && recordErr == nil
	}
	_, err := b.store.Put(ctx, put)
	switch {
	case errors.Is(recordErr, covey.NotFound):
		return nil
	case errors.Is(err, collection.ErrCondition), errors.Is(err, collection.ErrName):
		_, err = b.store.Add(ctx, put) // finds another name, unless the card is there by now
	}
	if err != nil {
		return err
	}
	_, err = b.loadUID(ctx, r.Key) // verifies the checksum
	return err
}

// open converts what it can, and returns the address books and the contacts that are only in
// records. Those stay readable if the disk is full.
func (b *AddressBooks) open(ctx context.Context) (books []*collection.Collection, pending []Contact, err error) {
	if err := b.user.ConvertContacts(ctx); err != nil && ctx.Err() == nil {
		b.user.warn("cannot convert contacts to vCards; will retry", err)
	}
	// Records are read first, so that a contact that is being converted is in at least one list.
	records, err := b.user.contactRecords(ctx)
	if err != nil {
		return nil, nil, err
	}
	books, err = b.store.List(ctx, collection.AddressBook)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range records {
		if _, _, err := findUID(ctx, books, c.ID); errors.Is(err, collection.ErrNoObject) {
			pending = append(pending, c)
		} else if err != nil {
			return nil, nil, err
		}
	}
	return books, pending, nil
}
