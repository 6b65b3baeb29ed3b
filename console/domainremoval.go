package console

import (
	"github.com/covey-mail/covey/internal/admin/ops"
)

// A domainRemovalHandler removes a domain with its accounts and aliases.
type domainRemovalHandler struct{ v *request }

func (h domainRemovalHandler) remove() error {
	v := h.v
	r, err := call(v, ops.DomainRemoveAll, ops.DomainRemoval{Domain: v.field("name"), Force: v.checked("force"), DryRun: !v.confirmed()})
	if err != nil {
		return err
	}
	contents := plural(r.Accounts, "account") + " and " + plural(r.Aliases, "alias")
	if v.confirmed() {
		return v.done("/domains", r.Domain+" was removed, with "+contents+".")
	}
	effects := []string{"Its " + contents + " will be removed, and its mail will no longer be accepted."}
	if len(r.DomainAliases) > 0 {
		effects = append(effects, "These domain aliases will be removed too: "+summarize(r.DomainAliases, 10)+".")
	}
	if r.Recoverable {
		effects = append(effects, "The accounts can be recovered for as long as deleted mail is kept, but aliases and DKIM keys cannot.")
	} else {
		effects = append(effects, "The accounts' mail, calendars and contacts will be deleted permanently.")
	}
	if r.Queued {
		effects = append(effects, "Any mail from or for the domain stays queued, but its DKIM keys will no longer sign that mail.")
	}
	return v.confirm(confirmation{Title: "Remove " + r.Domain + " with its accounts?", Button: "Remove domain and accounts", Cancel: domainURL(r.Domain), Effects: effects})
}
