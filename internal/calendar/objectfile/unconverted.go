package objectfile

import (
	"context"
	"errors"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// OpenAccount returns an account of a cluster. Its store ignores the quota.
func OpenAccount(client *transfer.Client, a transfer.Account) Account {
	return Account{
		Store:   collection.Open(transfer.Objects{Client: client, Account: a}),
		Records: func(ctx context.Context, fn func(storage.Record) error) error { return client.Records(ctx, a, fn) },
	}
}

func (a Account) contactRecords(ctx context.Context) (records []storage.Record, err error) {
	err = a.Records(ctx, func(r storage.Record) error {
		if r.Kind == storage.PersonRecord {
			records = append(records, r)
		}
		return nil
	})
	return records, err
}

// Unconverted returns vCards for the contacts that are only in records, because the owner has not used
// them since an upgrade or restore. Like the conversion, it skips corrupt records.
func (a Account) Unconverted(ctx context.Context) (cards [][]byte, _ error) {
	records, err := a.contactRecords(ctx)
	if err != nil || len(records) == 0 {
		return nil, err
	}
	books, err := a.Store.List(ctx, collection.AddressBook)
	if err != nil {
		return nil, err
	}
	for _, r := range records {
		converted, err := hasUID(ctx, books, r.Key)
		if err != nil {
			return nil, err
		}
		if card, err := account.ContactCard(r); err == nil && !converted {
			cards = append(cards, card)
		}
	}
	return cards, nil
}

func hasUID(ctx context.Context, books []*collection.Collection, uid string) (bool, error) {
	for _, c := range books {
		if _, err := c.LookupUID(ctx, uid); !errors.Is(err, collection.ErrNoObject) {
			return err == nil, err
		}
	}
	return false, nil
}

// StoreUnconverted adds those vCards to the default address book. The records stay until the owner's
// next request has read the cards back.
func (a Account) StoreUnconverted(ctx context.Context) error {
	cards, err := a.Unconverted(ctx)
	if err != nil {
		return err
	}
	book := collection.Key{Kind: collection.AddressBook, Name: collection.DefaultName}
	for _, card := range cards {
		if _, err := a.Store.Add(ctx, collection.Put{Key: book, Data: card, IgnoreQuota: true}); err != nil {
			return err
		}
	}
	return nil
}
