package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

// certificateText returns a line about the node's certificate, or "" for an older node.
func certificateText(list []admin.Certificate) string {
	if len(list) == 0 {
		return ""
	}
	c := list[0]
	if c.Source == admin.CertificateSelfSigned {
		return "certificate: self-signed, so clients will warn about it; see docs/guides/operating.md#tls\n"
	}
	text := fmt.Sprintf("certificate: %s (%s), valid until %s", c.Name, c.Source, c.Expires.UTC().Format(time.RFC3339))
	if !c.Renews.IsZero() {
		text += ", renewal at " + c.Renews.UTC().Format(time.RFC3339)
	}
	return text + "\n"
}

// domainHostsText returns a line about the names of hostname routes, or "" if there are none.
func domainHostsText(list []admin.Certificate) string {
	const maxShown = 5
	var waiting []string
	total, valid := 0, 0
	for _, c := range list {
		if c.Domain == "" {
			continue
		}
		total++
		if c.Source != admin.CertificateSelfSigned && time.Now().Before(c.Expires) {
			valid++
		}
		if c.AwaitsDNS {
			waiting = append(waiting, c.Name)
		}
	}
	if total == 0 {
		return ""
	}
	text := fmt.Sprintf("host names of domains: %d of %d with a certificate", valid, total)
	if len(waiting) > 0 {
		text += "; not resolving to this cluster: " + strings.Join(waiting[:min(len(waiting), maxShown)], ", ")
	}
	if more := len(waiting) - maxShown; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text + "\n"
}
