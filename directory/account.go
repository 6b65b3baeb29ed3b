package directory

import (
	"time"

	"github.com/covey-mail/covey"
)

// An Account is a user with a mail store.
type Account struct {
	ID       covey.AccountID
	Shard    covey.ShardID // the shard that stores its mail
	Address  covey.Address // case-folded
	Quota    int64         // in bytes; 0 means unlimited
	Disabled bool          // cannot log in, but still receives mail
	Created  time.Time     // in UTC and whole seconds
	Origin   Origin

	// Migrating is set while mail is imported from another server. New mail is deferred and logins
	// fail temporarily, so that the two servers never assign the same UID.
	Migrating bool

	// OnOldServer means that a migrating account has not moved yet. If its domain has a split route, its
	// mail goes to the old server instead of being deferred.
	OnOldServer bool `json:",omitempty"`

	// AsOf is the directory's log index (Service.Applied) just before the account was looked up for
	// a login, and otherwise 0. A revocation (see Ending) ends only the sessions whose AsOf is
	// below its own index.
	AsOf uint64

	// Session is a number that identifies the login on this node. It is set only during a login.
	Session uint64

	// AppPassword is the name of the app password used to log in, or empty if the main password was
	// used.
	AppPassword string

	// Delegate is set if another account has opened this one as a shared mailbox. Such a login gives
	// access to the mail only, never to settings or to a role. It must not be modified.
	Delegate *Delegate `json:"-"`
}

// Credentials holds an account and the data needed to authenticate it.
type Credentials struct {
	Account
	Hash     string // in the format of package password; if empty, no password matches
	Verifier string // SCRAM verifier; empty if not generated yet

	// Authenticators holds the account's other credentials. It is shared and must not be modified.
	Authenticators []Authenticator

	// TwoFactorRequired is the result of Service.RequiresTwoFactor. Only Service.Credentials sets it.
	TwoFactorRequired bool
}

// An Alias is an address whose mail is delivered to other addresses.
type Alias struct {
	Address covey.Address // an empty local part denotes the domain's catch-all
	Targets []covey.Address
	Origin  Origin // never Withdrawn
	Options AliasOptions
}

// String returns the alias's address, or @domain for a catch-all.
func (a Alias) String() string { return aliasName(a.Address) }

// A Domain is a local domain.
type Domain struct {
	Name     string // case-folded
	Created  time.Time
	Accounts int64
	Aliases  int64
}

// Settings holds the cluster-wide settings.
type Settings struct {
	Quota        int64         // default for new accounts, in bytes; 0 means unlimited
	Postmaster   covey.Address // receives postmaster mail for domains that have no such address; may be zero
	Replicas     int           // desired replicas per mailbox shard, if there are enough nodes: 1, 3 or 5
	RebuildAfter time.Duration // how long a node may be down before its replicas are rebuilt elsewhere
	KeepDeleted  time.Duration // how long deleted mail and removed accounts can be recovered; 0 means not at all
}

// Bounds of Settings.RebuildAfter.
const (
	MinRebuildAfter = time.Second
	MaxRebuildAfter = 365 * 24 * time.Hour
)
