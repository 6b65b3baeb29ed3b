package admin

// A DomainUsage is what a domain has. Like quotas, it leaves out removed accounts and deleted mail that
// can still be recovered.
type DomainUsage struct {
	UsedBytes int64 `json:"used_bytes"` // by its own accounts

	// A plan limits these. If the domain has one, they include its domain aliases.
	Accounts          int64 `json:"accounts"`
	Aliases           int64 `json:"aliases"`
	AssignedBytes     int64 `json:"assigned_bytes"`     // the sum of the accounts' quotas
	UnlimitedAccounts int64 `json:"unlimited_accounts"` // have no quota, and add nothing to AssignedBytes

	// Incomplete means that a shard was unreachable, so UsedBytes may be too low.
	Incomplete bool `json:"incomplete"`
}
