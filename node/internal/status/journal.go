package status

import (
	"slices"

	"github.com/covey-mail/covey/node/admin"
)

// addJournalWarnings adds a warning for the first few domains whose journal reports are overdue.
func addJournalWarnings(status *admin.Status) {
	const shown = 5
	var domains []string
	for _, sh := range status.Shards {
		domains = append(domains, sh.JournalBacklog...)
	}
	slices.Sort(domains)
	domains = slices.Compact(domains)
	for _, domain := range domains[:min(len(domains), shown)] {
		addProblem(status, admin.Finding{
			Check:   "queue",
			Status:  admin.FindingWarning,
			Message: "journal reports for " + domain + " are not reaching the archive, and stay queued",
			Fix:     "`covey queue list` shows the archive's reply; to correct its address, run `covey route add journal " + domain + " --to ADDRESS --replace`",
		})
	}
}
