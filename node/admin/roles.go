package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// Operations on roles, API tokens, required two-factor authentication and the audit log.
const (
	RoleSet       = "role.set"       // RoleRequest → Admin
	RoleRemove    = "role.remove"    // Name → Done
	RoleList      = "role.list"      // Empty → []Admin
	TokenCreate   = "token.create"   // TokenRequest → NewToken
	TokenList     = "token.list"     // Empty → []Token
	TokenRevoke   = "token.revoke"   // Name → Done
	DomainRequire = "domain.require" // RequireRequest → Done
	AuditList     = "audit.list"     // AuditRequest → AuditPage
)

// A Role determines which operations an account or an API token may call.
type Role string

// The roles.
const (
	Operator    Role = "operator"     // everything
	DomainAdmin Role = "domain-admin" // the accounts, aliases and mail of some domains
	ReadOnly    Role = "read-only"    // sees all domains, but no secrets, and changes nothing
)

// A RoleRequest gives an account a role, in place of the one that it has.
type RoleRequest struct {
	Address string   `json:"address"`
	Role    Role     `json:"role"`
	Domains []string `json:"domains,omitempty"` // required for DomainAdmin, and not allowed otherwise
}

// An Admin is an account that has a role.
type Admin struct {
	Address   string          `json:"address"`
	ID        covey.AccountID `json:"id"`
	Role      Role            `json:"role"`
	Domains   []string        `json:"domains,omitempty"`
	TwoFactor bool            `json:"two_factor"` // it has set up two-factor authentication
}

// A TokenRequest creates an API token.
type TokenRequest struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Domains []string  `json:"domains,omitempty"` // as in RoleRequest
	Expires time.Time `json:"expires,omitzero"`  // zero for never
}

// A Token describes an API token, without its secret.
type Token struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Domains []string  `json:"domains,omitempty"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"`
	Expired bool      `json:"expired"`

	// CreatedBy and CreatedVia are as Who and Via in an AuditEntry. They are empty for a token from an
	// older version whose audit entry has expired.
	CreatedBy  string `json:"created_by,omitempty"`
	CreatedVia string `json:"created_via,omitempty"`

	CreatorID covey.AccountID `json:"creator_id,omitempty"` // as in directory.Token
}

// A NewToken is a token that was just created. The secret cannot be retrieved again.
type NewToken struct {
	Token
	Secret string `json:"token"`
}

// A RequireRequest sets whether a domain's accounts must use two-factor authentication.
type RequireRequest struct {
	Domain    string `json:"domain"`
	TwoFactor bool   `json:"two_factor"`
}

// An AuditRequest requests a page of the audit log, newest first. Empty filters match all entries.
type AuditRequest struct {
	Who       string    `json:"who,omitempty"`       // a Unix user, an admin's address or a token's name
	Operation string    `json:"operation,omitempty"` // such as user.add, or user for all of user.*
	Target    string    `json:"target,omitempty"`    // an address, a domain with its addresses, or another name
	Failed    bool      `json:"failed,omitempty"`    // only entries whose outcome is not "ok"
	Since     time.Time `json:"since,omitzero"`      // at or after this time
	Until     time.Time `json:"until,omitzero"`      // before this time
	Before    uint64    `json:"before,omitempty"`    // the previous page's Next value
	Limit     int       `json:"limit,omitempty"`     // default 100, at most 1,000
}

// An AuditPage is part of the audit log, newest first.
type AuditPage struct {
	Entries []AuditEntry `json:"entries"`
	Next    uint64       `json:"next,omitempty"` // the Before value for the next page; 0 on the last page
	Off     bool         `json:"off,omitempty"`  // nothing is recorded until every node has been upgraded
}

// An AuditEntry records one operation.
type AuditEntry struct {
	ID        uint64            `json:"id"`
	Time      time.Time         `json:"time"`
	Who       string            `json:"who"`
	Role      Role              `json:"role"`
	Via       string            `json:"via"`              // cli, console, api or webmail
	Remote    string            `json:"remote,omitempty"` // the client's IP address; empty for the CLI
	Node      string            `json:"node"`             // host name of the node that received the request
	Operation string            `json:"operation"`
	Target    string            `json:"target,omitempty"`  // the address, domain or other name that it applied to
	Request   map[string]string `json:"request,omitempty"` // the request's fields; secrets appear as "(not logged)"
	Outcome   string            `json:"outcome"`           // "ok", "failed: " and the kind of error, or "started" if no result was recorded
}
