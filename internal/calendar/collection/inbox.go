package collection

import (
	"context"
	"errors"
	"math"

	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/storage"
)

// Inbox is the kind of the scheduling inbox (RFC 6638 section 2.2), which has the DefaultName. Its entries
// only notify clients of changes that the calendars already have, so they are never merged, exported or
// recovered.
const Inbox Kind = 'i'

// InboxMailbox is the name of the inbox's mailbox.
const InboxMailbox = storage.CollectionMark + string(rune(Inbox)) + DefaultName

// Limits of the inbox. Most clients never empty it.
const (
	maxInboxEntries = 100
	maxInboxMessage = 64 << 10
)

// Notify adds an iTIP message to the inbox, and drops the oldest ones beyond the limit. It skips a message
// that is large, or that the inbox has had before.
func (s *Store) Notify(ctx context.Context, message *ical.Component) error {
	data := message.Encode()
	if len(data) > maxInboxMessage {
		return nil
	}
	e := &Entry{Type: Event, content: digestOf(data), first: math.MinInt64, last: math.MaxInt64}
	for range message.Components("VTODO") {
		e.Type = Task
	}
	e.uid = e.content // several messages can be about one meeting
	e.Name = e.ETag() + ".ics"
	key := Key{Inbox, DefaultName}
	var older []*Entry
	err := s.update(ctx, key, func(c *Collection) (*write, error) {
		at, err := c.place(ctx, e)
		if err != nil || at.sameName != nil {
			return nil, err
		}
		older, err = c.Entries(ctx)
		return &write{edits: []storage.CollectionEdit{at.edit}, data: data, charge: true}, err
	})
	if err != nil {
		return err
	}
	for _, old := range older[:max(0, len(older)+1-maxInboxEntries)] {
		if err := s.Delete(ctx, key, old.Name, nil); err != nil && !errors.Is(err, ErrNoObject) {
			return err
		}
	}
	return nil
}
