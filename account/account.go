// Package account manages the data that users maintain themselves: preferences, sender identities,
// contacts, filters, the vacation reply and the senders whose remote images are always shown.
//
// Identities come from the directory. Contacts are vCards in address books, once every node is
// upgraded, and the rest are records. Both are stored in the user's shard, so the data
// is replicated and moves with the mail. The package validates and stores this data for any
// front end and does not depend on a protocol. Package rules evaluates filters and vacation replies
// during delivery.
//
// Validation errors wrap a covey.Bound, whose text can be shown to the user.
package account

import (
	"log/slog"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/mailbox"
)

// Config holds the settings that all accounts share.
type Config struct {
	Directory *directory.Service
	Undo      time.Duration // undo-send period for users who have not chosen one
	Logger    *slog.Logger  // required

	// Collections caches the indexes of address books. If it is nil, each User builds its own.
	Collections *collection.Service
}

// A User gives access to the data of one account. It caches the preferences, so create one per
// request. It is not safe for concurrent use.
type User struct {
	cfg     Config
	account directory.Account
	mail    *mailbox.Account
	prefs   *Preferences // nil until first read
}

// New returns the User for an account and its mailbox. It does no I/O.
func New(cfg Config, a directory.Account, mail *mailbox.Account) *User {
	return &User{cfg: cfg, account: a, mail: mail}
}

// ErrUpgrading means that a record cannot be stored until every node runs a version that supports it.
var ErrUpgrading = feature.ErrUpgrading

// RequireLevel returns ErrUpgrading if the cluster has not reached the given level.
func (u *User) RequireLevel(level uint32) error {
	if u.cfg.Directory.Level() < level {
		return ErrUpgrading
	}
	return nil
}

func (u *User) warn(msg string, err error) {
	u.cfg.Logger.Warn(msg, "account", u.account.Address.String(), "err", err)
}

// maxAttempts limits the attempts at a read-modify-write that conflicts with another request.
const maxAttempts = 3
