package node

import (
	"cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/service/clamd"
	"github.com/covey-mail/covey/node/admin"
)

// validateClamd checks the keys for clamd and fills in the default.
func (c *InboundConfig) validateClamd() error {
	if c.ClamdDown = cmp.Or(c.ClamdDown, defaultInbound().ClamdDown); c.ClamdDown != "defer" && c.ClamdDown != "pass" {
		return covey.Errorf(covey.Invalid, `[inbound] clamd_down is %q: expected "defer" or "pass"`, c.ClamdDown)
	}
	if _, err := clamd.NewClient(c.Clamd); err != nil && c.Clamd != "" {
		return covey.Errorf(covey.Invalid, "[inbound] clamd is %q: %w", c.Clamd, err)
	}
	return nil
}

// newVirusCheck returns the check for [inbound] clamd, or nil if that is not set.
func (n *Node) newVirusCheck() (inbound.Check, error) {
	c := &n.cfg.Inbound
	if c.Clamd == "" {
		return nil, nil
	}
	client, err := clamd.NewClient(c.Clamd)
	if err != nil {
		return nil, err
	}
	n.clamd = clamd.NewCheck(clamd.Config{Client: client, Pass: c.ClamdDown == "pass", SpoolDir: n.dataDir.Dir, Logger: n.cfg.Logger})
	n.metrics.MustRegister(n.clamd.Collectors()...)
	return n.clamd, nil
}

// scannerWarnings reports, for covey status, that clamd failed to scan the latest message and still fails.
func (n *Node) scannerWarnings() []admin.Finding {
	if n.clamd == nil {
		return nil
	}
	err := n.clamd.Recheck(n.work)
	if err == nil {
		return nil
	}
	effect := "deferred"
	if n.cfg.Inbound.ClamdDown == "pass" {
		effect = "accepted unscanned"
	}
	return []admin.Finding{{
		Check: "clamd", Status: admin.FindingWarning, Fix: "check that clamd is running",
		Message: "the latest virus scan on this node failed, so the message was " + effect + ": " + err.Error(),
	}}
}
