package account

import (
	"cmp"
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/sieve"
	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
)

// maxScriptAttempts is higher than maxAttempts because changes to different scripts conflict too.
// Each conflict means that another session's change succeeded.
const maxScriptAttempts = 50

// SieveExtensions returns the extensions that scripts may require at a cluster level.
func SieveExtensions(level uint32) string {
	switch {
	case feature.SieveInclude.On(level):
		return sieve.AllExtensions
	case feature.SieveReject.On(level):
		return sieve.Extensions
	}
	return sieve.BaseExtensions
}

// Scripts returns the user's Sieve scripts. If none is active, the simple rules apply.
func (u *User) Scripts(ctx context.Context) (sievestore.Catalog, error) {
	records, err := u.mail.Records(ctx, storage.ScriptRecord)
	if err != nil {
		return sievestore.Catalog{}, err
	}
	return sievestore.NewCatalog(records)
}

// Script returns the source of a script as it was stored, or covey.NotFound.
func (u *User) Script(ctx context.Context, name string) (src []byte, err error) {
	err = u.withScripts(ctx, func(c sievestore.Catalog) error {
		src, err = u.scriptSource(c, name)
		return err
	})
	return src, err
}

// RunningScripts returns the names of the active script, if there is one, and of those that it includes
// directly or indirectly. It parses one script at a time.
func (u *User) RunningScripts(ctx context.Context) (names []string, err error) {
	err = u.withScripts(ctx, func(c sievestore.Catalog) (err error) {
		names = nil
		active, ok := c.Active()
		if !ok {
			return nil
		}
		var existing []string
		for _, s := range c.Scripts {
			existing = append(existing, s.Name)
		}
		names = sieve.Reachable(active.Name, existing, func(name string) sieve.Outline {
			src, readErr := u.scriptSource(c, name)
			err = cmp.Or(err, readErr)
			return sieve.Inspect(src)
		})
		return err
	})
	if damage.IsBadItem(err) { // delivery does not get past that script either
		return names, nil
	}
	return names, err
}

// PutScript creates or replaces a script. The caller checks that it compiles.
func (u *User) PutScript(ctx context.Context, name string, src []byte) error {
	if err := u.mail.Room(); err != nil {
		return err
	}
	return u.changeScripts(ctx, func(c sievestore.Catalog) ([]storage.RecordChange, error) { return c.Put(name, src) })
}

// RenameScript renames a script. It returns covey.Exists if the new name is in use.
func (u *User) RenameScript(ctx context.Context, from, to string) error {
	return u.changeScripts(ctx, func(c sievestore.Catalog) ([]storage.RecordChange, error) { return c.Rename(from, to) })
}

// DeleteScript deletes a script. It returns covey.InUse for the active script.
func (u *User) DeleteScript(ctx context.Context, name string) error {
	return u.changeScripts(ctx, func(c sievestore.Catalog) ([]storage.RecordChange, error) { return c.Delete(name) })
}

// ActivateScript makes delivery run a script instead of the simple rules. Imported scripts may not
// compile, so it first passes the source to check, and returns check's error if there is one.
func (u *User) ActivateScript(ctx context.Context, name string, check func(src []byte) error) error {
	return u.changeScripts(ctx, func(c sievestore.Catalog) ([]storage.RecordChange, error) {
		src, err := u.scriptSource(c, name)
		if err != nil {
			return nil, err
		}
		if err := check(src); err != nil {
			return nil, err
		}
		return c.Activate(name)
	})
}

// DeactivateScript makes delivery use the simple rules again. It is idempotent.
func (u *User) DeactivateScript(ctx context.Context) error {
	return u.withScripts(ctx, func(c sievestore.Catalog) error {
		if _, ok := c.Active(); !ok {
			return nil
		}
		changes, err := c.Activate("")
		if err != nil {
			return err
		}
		return u.mail.ChangeRecords(ctx, changes...)
	})
}

func (u *User) scriptSource(c sievestore.Catalog, name string) ([]byte, error) {
	s, err := c.Find(name)
	if err != nil {
		return nil, err
	}
	return s.Source(localRecords{u}, u.account.ID)
}

// localRecords reads the user's records from the local replica, which is at least as new as the
// catalog that was just read.
type localRecords struct{ u *User }

func (r localRecords) Record(_ covey.AccountID, kind storage.RecordKind, key string) (storage.Record, error) {
	return r.u.mail.RecordHere(kind, key)
}

func (u *User) changeScripts(ctx context.Context, plan func(sievestore.Catalog) ([]storage.RecordChange, error)) error {
	if err := feature.Sieve.Require(u.cfg.Directory.Level()); err != nil {
		return err
	}
	return u.withScripts(ctx, func(c sievestore.Catalog) error {
		changes, err := plan(c)
		if err != nil {
			return err
		}
		return u.mail.ChangeRecords(ctx, changes...)
	})
}

// withScripts calls fn with the current catalog, and again if another session changed it meanwhile.
func (u *User) withScripts(ctx context.Context, fn func(sievestore.Catalog) error) error {
	var previous sievestore.Catalog
	for attempt := 1; ; attempt++ {
		c, err := u.Scripts(ctx)
		if err != nil {
			return err
		}
		if attempt > 1 && c.Equal(previous) { // no change explains the wrong checksum
			return covey.Errorf(covey.Corrupt, "%w", covey.Boundf("the stored script is damaged; upload it again"))
		}
		previous = c
		if err = fn(c); !errors.Is(err, covey.Conflict) || attempt == maxScriptAttempts {
			return err
		}
	}
}
