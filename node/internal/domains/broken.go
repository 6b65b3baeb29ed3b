package domains

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/internal/naming"
)

// maxBroken leaves room for other notices, of which a response has at most ten.
const maxBroken = 7

// reportBroken lists the forwards and alias targets that the removal of a domain has broken. They stood
// for its accounts and aliases, so they do not follow its MX.
func (s *Service) reportBroken(ctx context.Context, domain string) {
	broken, err := directory.Hosting{Directory: s.cfg.Directory}.BrokenTargets(domain)
	if err != nil {
		notice.Add(ctx, "cannot list the forwards and aliases that lead to "+domain+"; see `covey doctor`")
	}
	for _, d := range broken[:min(len(broken), maxBroken)] {
		text := fmt.Sprintf("alias %s no longer delivers to %s; to send that mail to its new server, run `covey alias members remove %[1]s %[2]s` and add it again",
			naming.Alias(d.Alias), d.Target.Address)
		if d.Alias.IsZero() {
			text = fmt.Sprintf("%s no longer forwards to %s; to send that mail to its new server, set the forwarding again", d.Forwarder, d.Target.Address)
		}
		notice.Add(ctx, text)
	}
	if len(broken) > maxBroken {
		notice.Add(ctx, fmt.Sprintf("in all, %d forwards and alias targets in %s receive no mail; `covey doctor` lists them", len(broken), domain))
	}
}
