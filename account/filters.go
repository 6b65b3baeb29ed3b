package account

import (
	"context"
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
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

// SetFilters replaces the user's filters. It returns covey.Conflict if they have changed since
// Filters returned the given version.
func (u *User) SetFilters(ctx context.Context, set rules.Set, version uint64) error {
	needed := feature.Filters
	switch {
	case set.UsesBodyOrNot():
		needed = feature.BodyFilters
	case set.Extended():
		needed = feature.ExtendedFilters
	}
	if err := needed.Require(u.cfg.Directory.Level()); err != nil {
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
	return u.updateFilters(ctx, func(set rules.Set) bool { return set.Refile(from, to) })
}

// DisableFilters turns off every filter and the active Sieve script, and deletes nothing. It is
// idempotent.
func (u *User) DisableFilters(ctx context.Context) error {
	// The filters come first, because they take effect when the script is deactivated.
	err := u.updateFilters(ctx, func(set rules.Set) (changed bool) {
		for i := range set {
			changed, set[i].Off = changed || !set[i].Off, true
		}
		return changed
	})
	if err != nil {
		return err
	}
	return u.DeactivateScript(ctx)
}

// updateFilters lets change modify the filters, and stores them if it returns true.
func (u *User) updateFilters(ctx context.Context, change func(rules.Set) bool) error {
	for attempt := 1; ; attempt++ {
		set, version, err := u.Filters(ctx)
		if err != nil || !change(set) {
			return err
		}
		err = u.SetFilters(ctx, set, version)
		if !errors.Is(err, covey.Conflict) || attempt == maxAttempts {
			return err
		}
	}
}

// maxFiltered is the number of most recent Inbox messages that ApplyFilters examines.
const maxFiltered = 10_000

// ApplyFilters runs filters on the 10,000 most recent messages in the Inbox, and returns how many of
// them matched. A message whose target folder does not exist stays in the Inbox. No message is
// forwarded.
func (u *User) ApplyFilters(ctx context.Context, set rules.Set) (matched int, err error) {
	view, err := u.mail.Open(ctx, storage.Inbox)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	if view.Len() == 0 {
		return 0, nil
	}
	recent := view.Within(uidset.From(view.UID(view.Len() - min(view.Len(), maxFiltered) + 1)))
	flags, folders := make(map[covey.SystemFlags][]storage.UIDRange), make(map[string][]storage.UIDRange)
	err = view.Messages(ctx, storage.Query{UIDs: recent, Summary: true, Heading: true, Extents: set.Extended()}, func(m *storage.Message) error {
		actions, err := runFilters(set, m, view.Source(ctx, m))
		if damage.IsBadItem(err) || errors.Is(err, covey.NotFound) {
			return nil // skip a message that is corrupt or has just been deleted
		} else if err != nil {
			return err
		}
		if actions.Matched > 0 {
			matched++
		}
		out := actions.Deliveries[0]
		uid := storage.UIDRange{First: m.UID, Last: m.UID}
		if added := out.Flags.System &^ m.Flags.System; added != 0 {
			flags[added] = append(flags[added], uid)
		}
		if out.Folder != rules.Inbox {
			folders[out.Folder] = append(folders[out.Folder], uid)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	for f, uids := range flags {
		if _, err := view.Store(mailbox.Automatic(ctx), mailbox.Flags{UIDs: uidset.Normalize(uids), Op: storage.AddFlags, Flags: covey.Flags{System: f}}); err != nil {
			return 0, err
		}
	}
	for to, uids := range folders {
		if _, err := view.Move(mailbox.Automatic(ctx), uidset.Normalize(uids), to); err != nil && !errors.Is(err, covey.NotFound) {
			return 0, err
		}
	}
	return matched, nil
}

// runFilters runs filters on a stored message. m is as for FilterInput.
func runFilters(set rules.Set, m *storage.Message, src message.Source) (rules.Actions, error) {
	sum, heading, err := decodeMetadata(m)
	if err != nil {
		return rules.Actions{}, err
	}
	open := func() (io.ReaderAt, error) {
		r, err := src.Open()
		return io.NewSectionReader(r, int64(src.Prefix), sum.Size), err
	}
	return set.Run(&rules.Input{Message: &rules.Message{Summary: sum, Heading: heading, Open: open}, Prefix: m.Prefix})
}

// FilterInput returns the header fields that filters test. m must have been loaded with
// Query.Summary and Query.Heading set.
func FilterInput(m *storage.Message) (rules.Mail, error) {
	sum, heading, err := decodeMetadata(m)
	if err != nil {
		return rules.Mail{}, err
	}
	return rules.Mail{Header: &sum.Header, Heading: heading}, nil
}

func decodeMetadata(m *storage.Message) (*message.Summary, *message.Heading, error) {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return nil, nil, err
	}
	h := message.HeadingOf(sum)
	if len(m.Heading) > 0 {
		h, err = message.DecodeHeading(m.Heading)
	}
	return sum, &h, err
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
	if err := feature.Filters.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	change, err := vacationChange(v)
	if err != nil {
		return err
	}
	return u.mail.PutRecords(ctx, change)
}
