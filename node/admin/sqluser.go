package admin

// Operations on the SQL account database.
const (
	AccountsShow = "accounts.show" // Empty → Accounts
	AccountsSet  = "accounts.set"  // AccountsRequest → Accounts
	AccountsTry  = "accounts.try"  // AccountsRequest → AccountsFound
)

// Accounts holds the settings and status of the account database.
type Accounts struct {
	Setting string `json:"setting"`           // in package sqluser's format, without the password; empty if not configured
	Problem string `json:"problem,omitempty"` // why this node cannot use the database
}

// An AccountsRequest changes the database settings or looks up an address.
type AccountsRequest struct {
	Setting string `json:"setting,omitempty"` // if empty, AccountsSet removes the settings and AccountsTry uses the saved ones
	Untried bool   `json:"untried,omitempty"` // save the settings without testing them
	Address string `json:"address,omitempty"` // address to look up; @domain is a catch-all
}

// AccountsFound is the result of a database lookup.
type AccountsFound struct {
	Address  string   `json:"address"`
	Kind     string   `json:"kind"`               // account, alias or nothing
	Quota    int64    `json:"quota,omitempty"`    // bytes; 0 for no limit, -1 for the default
	Disabled bool     `json:"disabled,omitempty"` // login is disabled
	Password bool     `json:"password,omitempty"` // it has a password that Covey can verify
	Targets  []string `json:"targets,omitempty"`  // for an alias
	Notes    []string `json:"notes,omitempty"`    // values in the database that cannot be used as they are
}
