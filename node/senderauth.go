package node

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/inbound/auth"
	"github.com/covey-mail/covey/node/admin"
)

func (c *InboundConfig) blocklists() ([]auth.Blocklist, error) {
	lists, err := auth.ParseBlocklists(c.Blocklists)
	if err != nil {
		return nil, covey.Errorf(covey.Invalid, "[inbound] blocklists: %w", err)
	}
	return lists, nil
}

// senderCheck returns the check of SPF, DKIM, DMARC, reverse DNS and blocklists.
func (n *Node) senderCheck() (inbound.Check, error) {
	c := &n.cfg.Inbound
	lists, err := c.blocklists()
	if err != nil {
		return nil, err
	}
	// With a resolver of its own, a flood of incoming mail cannot use up the queries and the cache
	// that outbound mail needs.
	resolver, err := n.newResolver()
	if err != nil {
		return nil, err
	}
	checker := auth.New(auth.Config{
		Resolver: resolver, Blocklists: lists, Timeout: time.Duration(c.Timeout), Logger: n.cfg.Logger,
		Signals: n.engine.directory.SpamSignals, Local: n.engine.directory.Local, Exempt: n.engine.junk.IsForwarder,
	})
	n.metrics.MustRegister(checker.Collector())
	n.senderAuth = checker
	return checker, nil
}

// blocklistWarnings reports the suspended DNS blocklists, for covey status and covey doctor.
func (n *Node) blocklistWarnings() (warnings []admin.Finding) {
	for _, s := range n.senderAuth.Suspended() {
		warnings = append(warnings, admin.Finding{
			Check: "blocklists", Status: admin.FindingWarning,
			Message: "the DNS blocklist " + s.List + " is suspended on this node, because its test failed: " + s.Problem,
			Fix:     "check its name in [inbound] blocklists, and use your own resolver, because many lists block public ones",
		})
	}
	return warnings
}
