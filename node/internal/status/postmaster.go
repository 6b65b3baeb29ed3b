package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

// addPostmasterWarning adds a warning if queued mail waits for a postmaster.
func addPostmasterWarning(status *admin.Status) {
	const shown = 5
	var domains []string
	for _, sh := range status.Shards {
		domains = append(domains, sh.NoPostmaster...)
	}
	slices.Sort(domains)
	domains = slices.Compact(domains)
	if len(domains) == 0 {
		return
	}
	names := strings.Join(domains[:min(len(domains), shown)], ", ")
	if len(domains) > shown {
		names += fmt.Sprintf(" and %d more", len(domains)-shown)
	}
	f := admin.Finding{
		Check:   "queue",
		Status:  admin.FindingWarning,
		Message: "mail stays queued because there is no mailbox for the postmaster of " + names,
		Fix:     "add an account to the domain, or make a local account a target of the alias postmaster@" + domains[0],
	}
	addProblem(status, f)
}
