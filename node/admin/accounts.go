package admin

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// Operations on removed, renamed and restored accounts.
const (
	FindAccount    = "user.find"    // Name (an address or id:N) → Found
	UserRemoved    = "user.removed" // RemovedPage → []Account
	UserPurge      = "user.purge"   // Name (an address or id:N) → Removed
	UserRevive     = "user.revive"  // ReviveRequest → Account
	UserRename     = "user.rename"  // RenameRequest → User
	RestoreAccount = "user.restore" // RestoreAccountRequest → Account
)

// An Account identifies a current or removed account. ID and Created together identify it across
// clusters and backups.
type Account struct {
	Address   string          `json:"address"`
	ID        covey.AccountID `json:"id"`
	Shard     covey.ShardID   `json:"shard"`
	Created   time.Time       `json:"created"`
	Quota     int64           `json:"quota"` // bytes; 0 for no limit
	Migrating bool            `json:"migrating,omitempty"`
	Removed   time.Time       `json:"removed,omitzero"`    // zero for a current account
	KeptUntil time.Time       `json:"kept_until,omitzero"` // when a removed account is purged, unless a disk runs low

	OnOldServer bool `json:"on_old_server,omitempty"` // see UserRequest
}

// CheckImported returns a Conflict error with the next step if the account is being migrated. Mail must
// not be copied to such an account, because the old server still assigns its UIDs.
func (a Account) CheckImported() error {
	switch {
	case !a.Migrating:
		return nil
	case !a.Removed.IsZero():
		return covey.Errorf(covey.Conflict, "account %s was removed while it was being migrated, so recover it and finish the import first; start with `covey undelete id:%d`", a.Address, a.ID)
	case a.OnOldServer:
		return covey.Errorf(covey.Conflict, "account %s is being migrated and is still on the old server, so move it first; run `covey user set %[1]s --no-on-old-server`, and then finish the import", a.Address)
	}
	return covey.Errorf(covey.Conflict, "account %s is being migrated; finish the import first", a.Address)
}

// Found lists the accounts that an address or ID refers to. If there are none, FindAccount fails
// with NotFound.
type Found struct {
	Current *Account  `json:"current,omitempty"`
	Removed []Account `json:"removed,omitempty"` // previous owners that are still kept, most recently removed first
}

// A RemovedPage requests part of the removed accounts that are still kept, oldest removal first. An
// empty response marks the end.
type RemovedPage struct {
	Prefix string  `json:"prefix,omitempty"` // as in Page
	After  Account `json:"after,omitzero"`   // last account of the previous page
}

// A ReviveRequest brings back a removed account with its mail, but without app passwords or sessions.
type ReviveRequest struct {
	ID      covey.AccountID `json:"id"`
	Address string          `json:"address,omitempty"` // a free address; the default is the one that the account had
	Confirm bool            `json:"confirm,omitempty"` // see UndeleteRequest
}

// A RenameRequest changes an account's address.
type RenameRequest struct {
	Address string `json:"address"`
	To      string `json:"to"`
}

// A RestoreAccountRequest creates an account from a dump; see directory.Service.RestoreAccount.
type RestoreAccountRequest struct {
	Account directory.DumpedAccount `json:"account"`
	Address string                  `json:"address,omitempty"` // a free address; the default is the one in the dump
	Saved   time.Time               `json:"saved,omitzero"`    // when the dump was made, if known
	Confirm bool                    `json:"confirm,omitempty"` // see UndeleteRequest
}

// Migrating describes the accounts that defer mail and logins because they are being imported.
type Migrating struct {
	OnOldServer int `json:"on_old_server,omitempty"` // how many of them get their mail through a split route

	Accounts int      `json:"accounts"`
	First    []string `json:"first"` // the addresses of a few of them
}
