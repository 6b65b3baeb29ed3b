package admin

import "github.com/covey-mail/covey"

// UserNearlyFull lists the accounts that use at least 80% of their quota.
const UserNearlyFull = "user.nearly-full" // NearlyFullRequest → NearlyFull

// A NearlyFullRequest selects among the nearly full accounts.
type NearlyFullRequest struct {
	Domains []string `json:"domains"`         // nil selects all domains, and an empty list none
	Limit   int      `json:"limit,omitempty"` // the default and maximum is 1,000
}

// NearlyFull lists the accounts that use at least 80% of their quota.
type NearlyFull struct {
	Accounts []QuotaUsage `json:"accounts"` // fullest first
	Total    int          `json:"total"`    // including those beyond the limit

	// Incomplete is set if a shard's leader did not respond, or has not checked all its accounts.
	Incomplete bool `json:"incomplete,omitempty"`
}

// QuotaUsage says how full an account is.
type QuotaUsage struct {
	Address string          `json:"address"`
	ID      covey.AccountID `json:"id"`
	Bytes   int64           `json:"bytes"`
	Quota   int64           `json:"quota"`
	Percent int             `json:"percent"` // rounded down; can exceed 100
}
