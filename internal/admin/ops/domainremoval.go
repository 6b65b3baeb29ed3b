package ops

// DomainRemoveAll removes a domain with its accounts, aliases and domain aliases.
const DomainRemoveAll Op[DomainRemoval, RemovedDomain] = "domain.remove-all"

// A DomainRemoval names the domain to remove.
type DomainRemoval struct {
	Domain string `json:"domain"`
	Force  bool   `json:"force,omitempty"`   // even if mail is queued, or a queue cannot be read
	DryRun bool   `json:"dry_run,omitempty"` // only check and count
}

// A RemovedDomain describes what one DomainRemoval removed, or would remove in a dry run.
type RemovedDomain struct {
	Domain        string   `json:"domain"`
	Accounts      int64    `json:"accounts"`
	Aliases       int64    `json:"aliases"` // including those of its domain aliases
	DomainAliases []string `json:"domain_aliases,omitempty"`
	Recoverable   bool     `json:"recoverable"` // the accounts are kept for as long as deleted mail

	// Queued reports that mail from or for the domain is queued, or may be. It is set only with Force.
	Queued bool `json:"queued,omitempty"`
}

// A FormerOwnerError rejects bringing back an account that predates its domain, until that is confirmed.
type FormerOwnerError struct{ Address string }

// Error explains the risk of bringing the account back.
func (e FormerOwnerError) Error() string {
	return e.Address + " is from before its domain was added, so it may be a former customer's account: " +
		"its old password would work again, and the domain's present admins could read its mail"
}
