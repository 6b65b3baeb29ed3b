package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
)

// failingJobs returns the latest error of each of this node's jobs that keeps failing.
func (s *Service) failingJobs() map[string]string {
	const maxErrorText = 300
	failing := map[string]string{}
	if jobs := s.jobs.Load(); jobs != nil {
		for name, stats := range jobs.All {
			if stats.Failing != nil {
				failing[name] = textclean.Line(stats.Failing.Error(), maxErrorText)
			}
		}
	}
	return failing
}

func jobFindings(p admin.Peer, failing map[string]string) (list []admin.Finding) {
	for _, name := range slices.Sorted(maps.Keys(failing)) {
		text := fmt.Sprintf("the background job %s keeps failing on %s: %s", name, cmp.Or(p.Hostname, p.Node), failing[name])
		list = append(list, admin.Finding{Check: "node", Status: admin.FindingWarning, Message: text, Fix: "check that node's log"})
	}
	return list
}
