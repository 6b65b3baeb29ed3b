package account

import (
	"context"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// Filters returns the user's filters and the version of their record, which is 0 if there is no record.
func (u *User) Filters(ctx context.Context) (rules.Set, uint64, error) {
	r, err := u.mail.Record(ctx, storage.FilterRecord, rules.FiltersKey)
	if errors.Is(err, covey.NotFound) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	set, err := rules.Decode(r.Value)
	return set, r.Version, err
}

// SetFilters replaces the user's filters. It returns covey.Conflict if they have changed since version.
func (u *User) SetFilters(ctx context.Context, set rules.Set, version uint64) error {
	if err := u.RequireLevel(directory.LevelFilters); err != nil {
		return err
	}
	b, err := set.Encode()
	if err != nil {
		return err
	}
	change := storage.RecordChange{Kind: storage.FilterRecord, Key: rules.FiltersKey, Value: b, Conditional: true, Version: version}
	if len(set) == 0 { // without the record, delivery skips filtering
		if change.Op, change.Value = storage.DropRecord, nil; version == 0 {
			return nil
		}
	}
	return u.mail.ChangeRecords(ctx, change)
}

// RenameFilterFolder updates the filters after a folder has been renamed. It is idempotent.
func (u *User) RenameFilterFolder(ctx context.Context, from, to string) error {
	to, err := storage.CleanName(to)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		set, version, err := u.Filters(ctx)
		if err != nil || !set.Refile(from, to) {
			return err
		}
		err = u.SetFilters(ctx, set, version)
		if !errors.Is(err, covey.Conflict) || attempt == maxAttempts {
			return err
		}
	}
}

// Vacation returns the vacation reply, or the zero value if none is stored.
func (u *User) Vacation(ctx context.Context) (rules.Vacation, error) {
	r, err := u.mail.Record(ctx, storage.FilterRecord, rules.VacationKey)
	if errors.Is(err, covey.NotFound) {
		return rules.Vacation{}, nil
	} else if err != nil {
		return rules.Vacation{}, err
	}
	return rules.DecodeVacation(r.Value)
}

// SetVacation stores the vacation reply, or deletes it if it is off and empty. A change does not reset
// the one-week interval between replies to the same sender.
func (u *User) SetVacation(ctx context.Context, v rules.Vacation) error {
	if err := u.RequireLevel(directory.LevelFilters); err != nil {
		return err
	}
	b, err := v.Encode()
	if err != nil {
		return err
	}
	change := storage.RecordChange{Kind: storage.FilterRecord, Key: rules.VacationKey, Value: b}
	if !v.On && v.Subject == "" && strings.TrimSpace(v.Text) == "" {
		change.Op, change.Value = storage.DropRecord, nil
	}
	return u.mail.PutRecords(ctx, change)
}
