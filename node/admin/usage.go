package admin

// A DomainUsage is the storage of a domain's accounts. Like their quotas, it leaves out removed accounts
// and deleted mail that can still be recovered.
type DomainUsage struct {
	UsedBytes         int64 `json:"used_bytes"`
	AssignedBytes     int64 `json:"assigned_bytes"`     // the sum of the accounts' quotas
	UnlimitedAccounts int64 `json:"unlimited_accounts"` // have no quota, and add nothing to AssignedBytes

	// Incomplete means that a shard was unreachable, so UsedBytes may be too low.
	Incomplete bool `json:"incomplete"`
}
