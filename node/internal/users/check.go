package users

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/node/admin"
)

// An update holds the parts of a valid request, in the form in which they are stored.
type update struct {
	account covey.AccountID
	secret  string
	info    []directory.Field
	options map[string]string
}

// checkUpdate validates a request, and changes nothing. It leaves out that SQL or LDAP may own the
// password, quota and status, because UpdateUser changes those first.
func (s *Service) checkUpdate(ctx context.Context, addr covey.Address, r admin.UserRequest) (u update, err error) {
	c, err := s.cfg.Directory.Credentials(ctx, addr) // also finds accounts that so far exist only in the account database
	if err != nil {
		return u, err
	}
	u.account = c.ID
	if r.Password != nil || r.Hash != nil {
		if u.secret, err = s.cfg.Logins.AllowedSecret(ctx, addr, r); err != nil {
			return u, err
		}
		if r.Quota != nil { // it is changed before SetPassword can reject the secret
			if err := s.cfg.Directory.SetPassword(dryrun.With(ctx), addr, u.secret); !errors.Is(err, dryrun.ErrValid) {
				return u, err
			}
		}
	}
	if r.Forward != nil {
		if err := s.cfg.Aliases.CheckForwarding(ctx, &c, r.Forward); err != nil {
			return u, err
		}
	}
	if len(r.Info) > 0 {
		if u.info, err = s.checkInfo(ctx, c.Account, r.Info); err != nil {
			return u, err
		}
	}
	level := s.cfg.Directory.Level()
	u.options, err = settings.AccountOptions().Changes(level, r.Options)
	if err := cmp.Or(err, checkFeatures(level, r)); err != nil {
		return u, err
	}
	if r.Room != nil && *r.Room {
		if err := s.rooms().Set(dryrun.With(ctx), directory.RoomSetting{Account: c.ID, Room: true}); !errors.Is(err, dryrun.ErrValid) {
			return u, err // nil if it is a room already
		}
	}
	return u, nil
}

// checkFeatures rejects the switches that cannot be turned on until an upgrade is finished.
func checkFeatures(level uint32, r admin.UserRequest) error {
	values := settings.ValuesOf(r)
	for _, s := range settings.Account() {
		if string(values[s.Field()]) == "true" {
			if err := s.Feature.Require(level); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Service) checkInfo(ctx context.Context, a directory.Account, info map[string]string) (changes []directory.Field, _ error) {
	for _, key := range slices.Sorted(maps.Keys(info)) {
		changes = append(changes, directory.Field{Key: key, Value: info[key]})
	}
	if err := s.cfg.Directory.SetInfo(dryrun.With(ctx), a.Address, changes...); !errors.Is(err, dryrun.ErrValid) {
		return nil, err
	}
	current, err := s.cfg.Directory.Info(a.ID)
	result := make(map[string]string)
	for _, f := range append(current, changes...) {
		result[f.Key] = f.Value
	}
	maps.DeleteFunc(result, func(_, value string) bool { return value == "" })
	if len(result) > directory.MaxFields {
		return nil, covey.Errorf(covey.Limit, "account %s would have %d fields, but the limit is %d", a.Address, len(result), directory.MaxFields)
	}
	return changes, err
}
