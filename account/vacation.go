package account

import (
	"context"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// LocalVacation is like Vacation but reads the local replica, which is cheap enough for every page.
// If the record cannot be read, it logs the error and returns a reply that is off.
func (u *User) LocalVacation() rules.Vacation {
	var v rules.Vacation
	r, err := u.mail.RecordHere(storage.FilterRecord, rules.VacationKey)
	if err == nil {
		v, err = rules.DecodeVacation(r.Value)
	}
	if err != nil && !errors.Is(err, covey.NotFound) {
		u.warn("cannot read the vacation reply", err)
		return rules.Vacation{}
	}
	return v
}

// UpdateVacation passes the current vacation reply to the change function, and stores the result like
// SetVacation unless the function fails. If another request updates the reply first, it calls the
// function again.
func (u *User) UpdateVacation(ctx context.Context, change func(*rules.Vacation) error) error {
	if err := feature.Filters.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		r, err := u.mail.Record(ctx, storage.FilterRecord, rules.VacationKey)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
		v, _ := rules.DecodeVacation(r.Value) // a missing or corrupt reply is replaced
		if err := change(&v); err != nil {
			return err
		}
		write, err := vacationChange(v)
		if err != nil {
			return err
		}
		write.Conditional, write.Version = true, r.Version
		err = u.mail.ChangeRecords(ctx, write)
		if !errors.Is(err, covey.Conflict) || attempt == maxAttempts {
			return err
		}
	}
}

func vacationChange(v rules.Vacation) (storage.RecordChange, error) {
	b, err := v.Encode()
	change := storage.RecordChange{Kind: storage.FilterRecord, Key: rules.VacationKey, Value: b}
	if !v.On && v.Subject == "" && strings.TrimSpace(v.Text) == "" {
		change.Op, change.Value = storage.DropRecord, nil
	}
	return change, err
}
