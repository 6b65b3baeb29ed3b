package admin

import (
	"fmt"
	"time"

	"github.com/covey-mail/covey"
)

// Operations on the sending limits and holds of accounts. A name is an address or id:N.
const (
	SendingHeld      = "sending.held"       // Empty → []AccountHold
	SendingShow      = "sending.show"       // Name → Sending; the name can also be a domain
	SendingHold      = "sending.hold"       // HoldAccountRequest → Done
	SendingRelease   = "sending.release"    // Name → HeldMail; ends the hold and sends the mail
	SendingRemove    = "sending.remove"     // Name → HeldMail; deletes the mail without bounces and ends the hold
	SendingLimits    = "sending.limits"     // Empty → []SendLimitOverride
	SendingSetLimits = "sending.set-limits" // SendLimitsRequest → Done
)

// CodeAccountsHeld is the code of the finding about accounts on hold.
const CodeAccountsHeld Code = "accounts_held"

// An AccountHold describes the hold on an account's outbound mail.
type AccountHold struct {
	Address string    `json:"address"`
	Reason  string    `json:"reason"`
	Since   time.Time `json:"since"`
	Ending  bool      `json:"ending,omitempty"` // a release or removal is in progress, or has failed and must be repeated

	// FormerID is set if the account has been removed, or handed over to another person. Operations then
	// need the name id:N, because the address may have a new user.
	FormerID covey.AccountID `json:"former_id,omitempty"`

	// PlacedBy is set in a domain with a plan, where only an operator can end an operator's hold.
	PlacedBy HoldOrigin `json:"placed_by,omitempty"`
}

// A HoldOrigin says who placed a hold.
type HoldOrigin string

// The origins of holds.
const (
	HeldByOperator    HoldOrigin = "operator" // also if the origin is unknown
	HeldByDomainAdmin HoldOrigin = "domain-admin"
	HeldByLimit       HoldOrigin = "limit"
)

// Describe returns a phrase for display, or "" for the zero value.
func (o HoldOrigin) Describe() string {
	switch o {
	case HeldByOperator:
		return "placed by an operator, and only an operator can end it"
	case HeldByDomainAdmin:
		return "placed by a domain admin"
	case HeldByLimit:
		return "placed automatically"
	}
	return ""
}

// Name returns the address for display, with the ID of a removed account.
func (h AccountHold) Name() string {
	if h.FormerID == 0 {
		return h.Address
	}
	return fmt.Sprintf("%s (removed, id:%d)", h.Address, h.FormerID)
}

// A HoldAccountRequest puts an account on hold.
type HoldAccountRequest struct {
	Address string `json:"address"`
	Reason  string `json:"reason,omitempty"` // shown to administrators and to the user
}

// Sending describes an account's outbound mail. For a domain, Address is its name, and only Limits is set.
type Sending struct {
	Address  string       `json:"address"`
	Limits   SendLimits   `json:"limits"`         // in effect on the node that responds
	Used     *SendUsage   `json:"used,omitempty"` // nil if there are no limits, or the count is unreachable
	Hold     *AccountHold `json:"hold,omitempty"` // nil if the account is not on hold
	HeldMail              // zero if the account is not on hold
}

// SendUsage holds the external recipients that count toward an account's SendLimits.
type SendUsage struct {
	Hourly    int `json:"hourly"`
	Daily     int `json:"daily"`
	Delivered int `json:"delivered"` // in the last day
	Bounced   int `json:"bounced"`   // in the last day
}

// HeldMail counts the queued mail of an account on hold.
type HeldMail struct {
	Messages   int `json:"messages"`
	Recipients int `json:"recipients"`
}

// SendLimits holds limits on an account's outbound mail. 0 means no limit, and -1 the default.
type SendLimits struct {
	Hourly  int `json:"hourly"`  // external recipients per hour
	Daily   int `json:"daily"`   // external recipients per day
	Bounces int `json:"bounces"` // percentage of recipients that bounce
}

// A SendLimitOverride holds the limits of an account, or of each account in a domain.
type SendLimitOverride struct {
	Name string `json:"name"` // an address or a domain
	SendLimits
}

// A SendLimitsRequest changes the limits that are not nil; see SendLimitOverride.
type SendLimitsRequest struct {
	Name    string `json:"name"`
	Hourly  *int   `json:"hourly,omitempty"`
	Daily   *int   `json:"daily,omitempty"`
	Bounces *int   `json:"bounces,omitempty"`
}
