package tracing

import (
	"time"

	"github.com/covey-mail/covey/directory"
)

// pendingUntil returns maillog.Query.PendingUntil for some domains.
func (s *Service) pendingUntil(domains []string) map[string]time.Time {
	const future = 24 * time.Hour // more than the nodes' clocks differ
	hosting := directory.Hosting{Directory: s.cfg.Directory}
	until := make(map[string]time.Time)
	for _, name := range domains {
		if hosting.Pending(name) {
			until[name] = time.Now().Add(future)
		} else if activated := hosting.Activated(name); !activated.IsZero() {
			until[name] = activated.Add(time.Second) // it has been rounded down
		}
	}
	return until
}
