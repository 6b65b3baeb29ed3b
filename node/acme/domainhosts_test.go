package acme

import (
	"context"
	"testing"
	"time"
)

func TestDomainHostsComeAndGoIndependently(t *testing.T) {
	const host, stays, leaves = "a.example.org", "imap.example.net", "mail.example.net" // the last two share a group
	f := newFixture(t, host)
	here := map[string]bool{host: true}
	f.plan.DomainHosts = []string{host, stays, leaves}
	f.plan.Serves = func(_ context.Context, name string) (bool, error) { return here[name], nil }
	f.step(0, 1) // only the node's name, and only once

	for _, name := range []string{stays, leaves} {
		here[name] = true
		f.dns.Set(name, "A", "127.0.0.1")
	}
	f.step(time.Minute, 1)
	first := f.serial(leaves)

	here[leaves] = false
	f.dns.Set(leaves, "A")
	f.ca.ExpireAuthorizations()
	f.step(68*day, 2)
	if f.serial(stays) == first || f.serial(leaves) != first || f.warnings() != "" {
		t.Errorf("only %s should have been renewed; warnings: %s", stays, f.warnings())
	}
}
