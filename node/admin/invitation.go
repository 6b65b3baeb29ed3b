package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// Operations on invitations, which are links with which the owner of an account chooses its password.
const (
	UserInvite    = "user.invite"     // InviteRequest → Invitation
	UserInviteAll = "user.invite-all" // InviteAllRequest → []Invitation
	UserUninvite  = "user.uninvite"   // Name → Done
)

// An InviteRequest creates an invitation, and the account if it does not exist.
type InviteRequest struct {
	Address string    `json:"address"`
	To      string    `json:"to,omitempty"`     // mail the link to this outside address instead of returning it
	Expires time.Time `json:"expires,omitzero"` // at most 30 days from now; the default is 7 days

	Account covey.AccountID `json:"id,omitempty"`       // if set, the address must belong to this account
	OnlyNew bool            `json:"only_new,omitempty"` // fail if the account exists

	// These apply only to an account that is created.
	FullName string `json:"full_name,omitempty"`
	Quota    *int64 `json:"quota,omitempty"` // as in UserRequest
}

// An InviteAllRequest creates invitations for those of up to 1,000 accounts that are enabled, are managed
// by Covey, and have neither a password nor a link to single sign-on. It skips the other addresses.
type InviteAllRequest struct {
	Addresses []string `json:"addresses"`
}

// An Invitation is a new invitation. Its URL is not stored, and cannot be retrieved later.
type Invitation struct {
	Address string    `json:"address"`
	Name    string    `json:"name,omitempty"` // the person's
	URL     string    `json:"url,omitempty"`  // empty if it was mailed
	SentTo  string    `json:"sent_to,omitempty"`
	Expires time.Time `json:"expires"`
	Created bool      `json:"created,omitempty"` // the account is new
	Warning string    `json:"warning,omitempty"`
}

// An ImportJob is the state of an import that a node runs in the background.
type ImportJob struct {
	Total   int          `json:"total"` // accounts in the file
	Result  ImportResult `json:"result"`
	Running bool         `json:"running,omitempty"`
	Problem string       `json:"problem,omitempty"` // why it stopped before the end of the file

	// WithoutPassword lists the accounts for which the file has no password, once the import has ended.
	WithoutPassword []string `json:"without_password,omitempty"`
}
