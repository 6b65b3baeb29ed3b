package outbound

import (
	"time"

	"github.com/covey-mail/covey/storage"
)

var onHold = failure{text: "outbound mail is on hold", untried: true}

// holds reports whether the cluster-wide hold keeps mail for a domain in the queue. Scheduled mail
// for local recipients is still delivered.
func (c *Config) holds(domain string) bool {
	held, _ := c.Hold()
	return held && !c.Local(domain) && !isJournalQueue(domain)
}

// expiry returns when a recipient expires, or the zero time if it does not. The lifetime of a message
// starts again when a hold or a suspension ends, so that the time on hold never causes a bounce.
func (c *Config) expiry(m *storage.OutgoingMessage, r *storage.OutgoingRecipient) time.Time {
	held, since := c.holdOf(m, r)
	if held || m.Expires.IsZero() {
		return time.Time{}
	}
	return Expiry(m, since)
}

// Expiry returns when a message expires, given the end of the last hold.
func Expiry(m *storage.OutgoingMessage, released time.Time) time.Time {
	due := m.Time
	if m.NotBefore.After(due) {
		due = m.NotBefore
	}
	if m.Expires.IsZero() || !released.After(due) {
		return m.Expires
	}
	return m.Expires.Add(released.Sub(due))
}
