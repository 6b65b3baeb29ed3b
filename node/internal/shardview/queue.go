package shardview

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/storage"
)

// queueHead is the number of recipients that are read from an outbound queue. A read blocks the shard.
const queueHead = 200

// domainsAwaitingPostmaster returns the domains whose mail waits for a postmaster in an outbound queue.
// It reads only the head of the queue, where such mail ends up because it never expires.
func domainsAwaitingPostmaster(from storage.OutgoingReader) (domains []string) {
	list, _ := from.OutgoingAfter(0, queueHead) // other queries report the error
	for i := range list {
		for _, r := range list[i].Recipients {
			if r.Awaits() != 0 && (r.State == storage.Waiting || r.State == storage.Trying) && !slices.Contains(domains, r.Domain) {
				domains = append(domains, r.Domain)
			}
		}
	}
	return domains
}

// oldestDue returns the time at which the first due message in the queue became due. It returns nil
// if all messages at the head of the queue are scheduled for later.
func oldestDue(from storage.OutgoingReader, now time.Time) *time.Time {
	list, _ := from.OutgoingAfter(0, queueHead) // other queries report the error
	for i := range list {
		since := list[i].Time
		if list[i].NotBefore.After(since) {
			since = list[i].NotBefore
		}
		if !since.After(now) {
			return &since
		}
	}
	return nil
}

// journalBacklog returns the domains that have overdue journal entries among those that are sent next.
func journalBacklog(from storage.OutgoingReader, now time.Time) (domains []string) {
	const sample = 20
	cutoff := now.Add(-15 * time.Minute)
	overdue := func(m storage.OutgoingMessage) bool { return m.Time.Before(cutoff) && m.NotBefore.Before(cutoff) }
	queues, _ := from.Destinations(storage.JournalPrefix, queueHead) // other queries report the error
	for _, q := range queues {
		domain, ok := strings.CutPrefix(q.Domain, storage.JournalPrefix)
		if !ok {
			break
		}
		list, _ := from.DueOutgoing(q.Domain, now.Add(24*time.Hour), sample)
		if slices.ContainsFunc(list, overdue) {
			domains = append(domains, domain)
		}
	}
	return domains
}
