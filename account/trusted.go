package account

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// maxTrustedSenders limits the trusted senders of an account. Adding another evicts the oldest.
const maxTrustedSenders = 500

// TrustedSenders is the set of senders whose remote images are always shown. It is separate from the
// contacts, which would otherwise fill up with newsletters.
type TrustedSenders map[string]bool

// Has reports whether address is in the set, ignoring case.
func (t TrustedSenders) Has(address string) bool { return t[trustKey(address)] }

// trustKey returns the record key for a sender, or "" if the address cannot be used as a key.
func trustKey(address string) string {
	if address = strings.ToLower(address); !strings.Contains(address, "@") || len(address) > storage.MaxRecordKey {
		return ""
	}
	return address
}

// TrustedSenders returns the user's trusted senders. The result is non-nil unless there is an error.
func (u *User) TrustedSenders(ctx context.Context) (TrustedSenders, error) {
	records, err := u.mail.Records(ctx, storage.PictureRecord)
	if err != nil {
		return nil, err
	}
	set := make(TrustedSenders, len(records))
	for _, r := range records {
		set[r.Key] = true
	}
	return set, nil
}

// Trust adds address to the trusted senders.
func (u *User) Trust(ctx context.Context, address string) error {
	return u.changeTrust(ctx, storage.PutRecord, address)
}

// Distrust removes address from the trusted senders.
func (u *User) Distrust(ctx context.Context, address string) error {
	return u.changeTrust(ctx, storage.DropRecord, address)
}

func (u *User) changeTrust(ctx context.Context, op storage.RecordOp, address string) error {
	if err := feature.Preferences.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	key := trustKey(address)
	if key == "" {
		return covey.Errorf(covey.Invalid, "invalid sender address")
	}
	if op == storage.PutRecord {
		if err := u.evictTrusted(ctx); err != nil {
			return err
		}
	}
	return u.mail.PutRecords(ctx, storage.RecordChange{Op: op, Kind: storage.PictureRecord, Key: key})
}

// evictTrusted removes the oldest trusted sender if the account is at the limit.
func (u *User) evictTrusted(ctx context.Context) error {
	records, err := u.mail.Records(ctx, storage.PictureRecord)
	if err != nil || len(records) < maxTrustedSenders {
		return err
	}
	oldest := slices.MinFunc(records, func(a, b storage.Record) int { return cmp.Compare(a.Version, b.Version) })
	err = u.mail.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.PictureRecord, Key: oldest.Key})
	if errors.Is(err, covey.NotFound) {
		return nil
	}
	return err
}
