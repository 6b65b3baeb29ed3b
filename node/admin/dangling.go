package admin

// DanglingList is the operation that lists the references that receive no mail: Empty → Dangling.
const DanglingList = "dangling.list"

// Dangling lists alias targets, forwarding addresses and a postmaster setting whose account or alias
// is gone.
type Dangling struct {
	LargeLists   []string `json:"large_lists,omitempty"`   // warnings about lists of everyone that are near or above their limit
	Patterns     []string `json:"patterns,omitempty"`      // the first aliases and accounts whose addresses look like patterns
	MorePatterns int      `json:"more_patterns,omitempty"` // the number of patterns that were left out

	NoPostmaster bool `json:"no_postmaster,omitempty"` // the cluster has customers, and the postmaster setting names nobody

	References []DanglingReference `json:"references"`
	More       int                 `json:"more,omitempty"` // the number of references that were left out
}

// A DanglingReference is an address that receives no mail from the place that names it. If neither
// Alias nor Forwarder is set, that place is the cluster's postmaster setting.
type DanglingReference struct {
	Alias      string `json:"alias,omitempty"`
	Forwarder  string `json:"forwarder,omitempty"`
	Target     string `json:"target"`
	RemovedID  uint64 `json:"removed_id,omitempty"` // the removed account that it stands for, if that can be recovered
	Reassigned bool   `json:"reassigned,omitempty"` // the address has a new owner
}
