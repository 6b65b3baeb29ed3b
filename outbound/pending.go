package outbound

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
)

// The queue of a pending domain has two kinds of mail. Most follows the domain's MX. Copies that were
// accepted for its accounts stay here, and have a site of their own, so that they do not wait for the MX.

// localRoute starts the routeKey of those copies. It is not in the route table.
const localRoute = "local "

// activationInterval is the time between checks for domains that have been activated.
const activationInterval = time.Second

var errNotActivated = errors.New("4.4.6 the domain's MX points to this server, but the domain has not been activated yet")

func (k routeKey) isLocal() bool { return strings.HasPrefix(string(k), localRoute) }

func (c *Config) pendingSince(domain string) (since time.Time, pending bool) {
	if c.PendingSince == nil {
		return time.Time{}, false
	}
	return c.PendingSince(domain)
}

func (c *Config) isPending(domain string) bool {
	_, pending := c.pendingSince(domain)
	return pending
}

// staysHere is like staysLocal, but a scheduled message follows the MX of a domain that returned to
// pending before it was due. If that happened later, an attempt may already have stored a copy.
func (c *Config) staysHere(m *storage.OutgoingMessage, to *storage.OutgoingRecipient) bool {
	if !staysLocal(*to) {
		return false
	}
	since, pending := c.pendingSince(to.Domain)
	return !pending || to.Forwarded() || !since.Before(m.NotBefore.Truncate(time.Second))
}

// localRouteOf returns the route of a recipient in a pending domain that is delivered here, or "".
func (c *Config) localRouteOf(m *storage.OutgoingMessage, to *storage.OutgoingRecipient) routeKey {
	if !c.isPending(to.Domain) {
		return ""
	}
	here := c.staysHere(m, to)
	if to.IsJournal() {
		_, account := c.Archiver.Archive(m)
		here = account != 0
	}
	if !here {
		return ""
	}
	return routeKey(localRoute + to.Domain + " -")
}

// mayUseKey reports whether a domain's DKIM keys may sign a message. Those of a pending domain sign only
// the mail that was queued while it was active.
func (c *Config) mayUseKey(domain string, m *storage.OutgoingMessage) bool {
	since, pending := c.pendingSince(domain)
	if pending && (m.Time.After(since) || !c.DomainCreated(domain).Before(since)) {
		return false
	}
	return c.maySign(domain, m)
}

// route returns a domain's MX hosts. If the domain is pending and they lead back to this cluster, it
// returns errNotActivated, because the mail only has to wait.
func (c *Config) route(ctx context.Context, domain string) (mx.Route, error) {
	route, err := c.Resolver.Route(ctx, domain)
	if c.PendingSince == nil || !c.isPending(domain) && !c.Local(domain) { // it may have been activated during the lookup
		return route, err
	}
	if dnsErr, ok := errors.AsType[*mx.Error](err); ok && (dnsErr.Reason == mx.Loop || dnsErr.Reason == mx.Forbidden) { // Forbidden includes our own addresses
		return route, errNotActivated
	}
	switch i := slices.IndexFunc(route.Hosts, func(h mx.Host) bool { return c.isNode(h.Name) }); {
	case i == 0: // the resolver knows only this node's name
		return route, errNotActivated
	case i > 0:
		route.Hosts = route.Hosts[:i]
	}
	return route, err
}

func (c *Config) isNode(host string) bool {
	return slices.ContainsFunc(c.Hostnames(), func(name string) bool { return strings.EqualFold(name, host) })
}

// An activationWatch remembers the pending domains that have had mail in a shard's queue, so that the mail
// does not wait out its backoff after an activation. Its zero value remembers nothing.
type activationWatch struct {
	cfg     *Config
	domains map[string]bool
	checked time.Time
}

func (w *activationWatch) note(domain string) {
	if w.cfg != nil && w.cfg.isPending(domain) {
		w.domains[domain] = true
	}
}

// take returns the domains that are no longer pending, or nil, and forgets them.
func (w *activationWatch) take(now time.Time) (activated []string) {
	if now.Sub(w.checked).Abs() < activationInterval {
		return nil
	}
	w.checked = now
	for domain := range w.domains {
		if !w.cfg.isPending(domain) {
			delete(w.domains, domain)
			activated = append(activated, domain)
		}
	}
	return activated
}
