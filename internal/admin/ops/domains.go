package ops

import "github.com/covey-mail/covey/node/admin"

// DomainAddWithOptions adds a domain and stores its options in the same command. It has a name of its own
// so that an older node rejects the request, rather than adding an active domain.
const DomainAddWithOptions Op[admin.DomainRequest, admin.Done] = "domain.add.options"

// The operations whose responses stay small however many domains there are.
const (
	DomainSearch Op[DomainQuery, DomainPage]           = "domain.search"
	SummarizeDNS Op[admin.DiagnoseRequest, DNSSummary] = "diagnose.dns"
)

// A DomainQuery selects among the domains that the caller may see. The zero value matches all of them
// and describes none.
type DomainQuery struct {
	Only      []string `json:"only,omitzero"`        // restrict to these domains, unless nil
	Contains  string   `json:"contains,omitempty"`   // restrict to names with this text
	TwoFactor bool     `json:"two_factor,omitempty"` // restrict to domains that require two-factor authentication

	After string `json:"after,omitempty"` // last name of the previous page
	Limit int    `json:"limit,omitempty"` // domains to describe
	Usage bool   `json:"usage,omitempty"` // also measure their storage, which reads all their accounts

	HostedUsage bool `json:"-"` // Usage for those that have a plan or a state; for callers in the node's process
}

// A DomainPage is the result of a DomainQuery, sorted by name.
type DomainPage struct {
	Domains []admin.Domain `json:"domains"`
	More    bool           `json:"more,omitempty"` // further matches follow

	// Names has the matches on all pages, for callers in the node's process. It must not be modified.
	Names []string `json:"-"`
}

// A DNSSummary groups domains by the result of the last check of their records.
type DNSSummary struct {
	Domains   int `json:"domains"`
	Unchecked int `json:"unchecked"` // have no result
	Stale     int `json:"stale"`     // have a result that is due to be checked again

	Pending int `json:"pending,omitempty"` // have a result, but need no correct records until they are activated

	Wrong  DNSGroup `json:"wrong"`  // a required record needs fixing
	Warned DNSGroup `json:"warned"` // have only warnings
	Failed DNSGroup `json:"failed"` // could not be looked up

	Pointers []admin.Finding `json:"pointers,omitempty"` // about the nodes' PTR records
}

// A DNSGroup counts the domains with the same outcome.
type DNSGroup struct {
	Count int                  `json:"count"`
	First []admin.DomainReport `json:"first,omitempty"` // up to five, by name, without findings about PTR records
}
