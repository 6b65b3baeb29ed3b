package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// Operations that find accounts and change several at once.
const (
	UserSearch = "user.search" // SearchRequest → SearchResult
	UserBulk   = "user.bulk"   // BulkRequest → []BulkOutcome
)

// A SearchRequest requests a page of the accounts that match a text; see directory.Search.
type SearchRequest struct {
	Text   string `json:"text,omitempty"`   // empty matches every account
	After  string `json:"after,omitempty"`  // Next of the previous page
	Limit  int    `json:"limit,omitempty"`  // default and maximum 1,000
	Logins bool   `json:"logins,omitempty"` // query all nodes for UserMatch.LastLogin

	Domains []string `json:"domains,omitempty"` // restricts the search, unless nil; set by the node for a domain admin
}

// A SearchResult is a page of accounts, sorted by domain and then by local part.
type SearchResult struct {
	Users   []UserMatch `json:"users"`
	Next    string      `json:"next,omitempty"`    // continues the search; empty at the end
	Stopped bool        `json:"stopped,omitempty"` // the search stopped early, so the page may be short or empty

	LoginsIncomplete bool `json:"logins_incomplete,omitempty"` // a node did not respond, and may know of later logins
}

// A UserMatch is an account that a search has found. It includes SecondFactor, and the name in Info.
type UserMatch struct {
	User
	LastLogin time.Time `json:"lastLogin,omitzero"` // zero if there is none in the login history, which covers 30 days
}

// MaxBulk is the maximum number of accounts in a BulkRequest.
const MaxBulk = 100

// A BulkAction is what a BulkRequest does to each account.
type BulkAction string

// The actions of a BulkRequest.
const (
	BulkDisable BulkAction = "disable"
	BulkEnable  BulkAction = "enable"
	BulkLogout  BulkAction = "logout"
	BulkQuota   BulkAction = "quota"
	BulkRemove  BulkAction = "remove"
)

// A BulkRequest applies one action to several accounts. Each is checked, changed and audited
// separately, and a failure does not undo or prevent the other changes.
type BulkRequest struct {
	Action   BulkAction    `json:"action"`
	Accounts []BulkAccount `json:"accounts"`
	Quota    *int64        `json:"quota,omitempty"` // for BulkQuota, as in UserRequest
}

// A BulkAccount names an account in a BulkRequest.
type BulkAccount struct {
	Address string          `json:"address"`
	ID      covey.AccountID `json:"id,omitempty"` // unless 0, the change fails if the address has another owner
}

// A BulkOutcome is the result for one account. Outcomes are in the order of the request.
type BulkOutcome struct {
	Address string `json:"address"`
	OK      bool   `json:"ok"`
	Error   string `json:"error,omitempty"`
	Warning string `json:"warning,omitempty"` // the change was made, but something is left to do
}
