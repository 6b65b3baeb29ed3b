package settings

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/node/admin"
)

// A Store reads and changes the cluster settings.
type Store struct {
	Directory *directory.Service
	Hostname  string // this node's
	AddShards func(context.Context, int) error
	Remote    bool // the caller uses the console or the API; see Setting.LowerOnHost
}

// An accessor reads and writes one setting. Update calls set in a dry run first, so set must change
// nothing but the directory.
type accessor struct {
	get func() json.RawMessage
	set func(context.Context, json.RawMessage) error
}

func stored[T any](get func() T, set func(context.Context, T) error) accessor {
	return accessor{
		func() json.RawMessage { return encode(get()) },
		func(ctx context.Context, b json.RawMessage) error { return set(ctx, decode[T](b)) },
	}
}

func batched[T any](get func() T, add func(T)) accessor {
	return stored(get, func(_ context.Context, v T) error { add(v); return nil })
}

// Current returns all settings from the local replica.
func (s Store) Current() (admin.Settings, error) {
	v := Values{}
	for _, setting := range s.settings(nil) {
		v[setting.Field()] = setting.store.get()
	}
	return Decode[admin.Settings](v)
}

// Update changes the settings that are set in r. It changes nothing if one of them is invalid, but
// they take several commands, so losing the quorum can leave some of them changed.
func (s Store) Update(ctx context.Context, r admin.Settings) error {
	if err := s.Validate(ctx, r); err != nil {
		return err
	}
	return s.apply(ctx, ValuesOf(r))
}

// Validate returns the error with which Update would reject r. It changes nothing.
func (s Store) Validate(ctx context.Context, r admin.Settings) error {
	return s.apply(dryrun.With(ctx), ValuesOf(r))
}

// WouldChange validates r, and reports whether Update would change anything. Unlike a comparison with
// Current, it allows for values that are stored in another form, such as a host name in upper case.
func (s Store) WouldChange(ctx context.Context, r admin.Settings) (bool, error) {
	if err := s.Validate(ctx, r); err != nil {
		return false, err
	}
	values := ValuesOf(r)
	var batch directory.SetSettings
	for _, setting := range s.settings(&batch) {
		value, ok := values[setting.Field()]
		if !ok || bytes.Equal(value, setting.store.get()) {
			continue
		}
		err := setting.store.set(dryrun.With(ctx), value)
		if err != nil && !errors.Is(err, dryrun.ErrUnchanged) {
			return true, nil
		}
	}
	return batch != directory.SetSettings{}, nil
}

func (s Store) apply(ctx context.Context, v Values) error {
	var batch directory.SetSettings
	list := s.settings(&batch)
	// The order is that of earlier versions. A setting that is not listed comes first.
	order := []string{"time_zone", "shards", "authserv_id", "junk_filing", "junk_expiry", "user_forwarding", "client_hostname", "mta_sts", "admin_two_factor"}
	slices.SortStableFunc(list, func(a, b Setting) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) })
	for _, setting := range list {
		if value, ok := v[setting.Field()]; ok && !s.isUnchangedAndTooNew(setting, value) {
			if err := s.permit(setting, value); err != nil {
				return err
			}
			if err := setting.store.set(ctx, value); err != nil && !errors.Is(err, dryrun.ErrValid) {
				return err
			}
		}
	}
	if batch != (directory.SetSettings{}) {
		if err := s.Directory.SetSettings(ctx, batch); !errors.Is(err, dryrun.ErrValid) {
			return err
		}
	}
	return nil
}

// isUnchangedAndTooNew lets a client send back all that it has read while the cluster is being upgraded.
func (s Store) isUnchangedAndTooNew(setting Setting, value json.RawMessage) bool {
	return !setting.Feature.On(s.Directory.Level()) && bytes.Equal(value, setting.store.get())
}

func (s Store) permit(setting Setting, value json.RawMessage) error {
	switch current := setting.store.get(); {
	case !setting.Feature.On(s.Directory.Level()):
		return covey.Errorf(covey.Unavailable, "%w", covey.Boundf("cannot change %s: %v", setting.Name, setting.Feature.Err()))
	case s.Remote && setting.LowerOnHost && decode[int64](value) < decode[int64](current):
		return covey.Errorf(covey.Denied, "%w", covey.Bound("this setting can be lowered only on a node, with covey cluster set --"+setting.Flag()))
	}
	return nil
}
