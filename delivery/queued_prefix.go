package delivery

import (
	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/storage"
)

// QueuedPrefix returns the header fields that are prepended to a recipient's copy of a queued message.
func QueuedPrefix(entry *storage.Queued, r storage.Rest) []byte {
	return origto.First(unsortedPrefix(entry, r))
}

// unsortedPrefix is like QueuedPrefix, but lists all of the recipient's addresses for package filter.
func unsortedPrefix(entry *storage.Queued, r storage.Rest) []byte {
	if entry.Redirected {
		return []byte(r.Prefix)
	}
	lines := prefix(entry.Sender, r.Address)
	lines = append(lines, origto.Parse(r.Original).Field(maxPrefix-len(lines))...)
	return withFields(lines, entry.Fields)
}
