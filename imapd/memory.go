package imapd

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A command reserves memory from Config.Memory before it opens large messages or builds large
// tables, and keeps it until it is answered. If there is none, the answer is NO [UNAVAILABLE].

const (
	// freeMemory is what a command may use without a reservation, so that clients that have
	// stalled in large downloads cannot keep others from small messages.
	freeMemory = 32 << 10

	// maxBatchSummaries ends a batch of messages early: one summary may have 256 KiB.
	maxBatchSummaries = 32 << 10

	searchMemory = 512 << 10 // buffers of any search that reads messages
	threadMemory = 400       // for each message of a THREAD
	sortMemory   = 32        // for each message and key of a SORT, without the text
)

// tryReserve reserves n bytes for the current command if that needs no wait.
func (s *session) tryReserve(n int64) bool { return n <= freeMemory || s.memory.TryGrowTo(n) }

// reserve waits until the current command has n bytes.
func (s *session) reserve(n int64) error {
	if n <= freeMemory {
		return nil
	}
	return s.memory.GrowTo(s.ctx, n)
}

var errBatchFull = errors.New("batch is full")

// A batch is some messages, and what is left of the UIDs that were asked for.
type batch struct {
	messages []*storage.Message
	rest     []storage.UIDRange
}

// readBatch reads the first messages of q, and reserves memory for them and for working on one at
// a time, which cost estimates. It holds no messages while it waits, and calls wait to do so.
func (s *session) readBatch(ctx context.Context, q storage.Query, cost func(*storage.Message) int64, wait func(int64) error) (batch, error) {
	for {
		var b batch
		var summaries, work int64
		err := s.view.Messages(ctx, q, func(m *storage.Message) error {
			if summaries > maxBatchSummaries {
				b.rest = uidset.Intersect(q.UIDs, []storage.UIDRange{{First: m.UID, Last: q.UIDs[len(q.UIDs)-1].Last}})
				return errBatchFull
			}
			b.messages = append(b.messages, m)
			summaries += int64(len(m.Summary))
			return nil
		})
		if err != nil && !errors.Is(err, errBatchFull) {
			return batch{}, err
		}
		for _, m := range b.messages {
			work = max(work, cost(m))
		}
		if s.tryReserve(summaries + work) {
			return b, nil
		}
		b = batch{}
		if err := wait(summaries + work); err != nil {
			return batch{}, err
		}
	}
}

// summaryMemory returns the memory to decode a message's summary and to do what more estimates.
// A summary that cannot be decoded is reported when the message is worked on.
func summaryMemory(m *storage.Message, more func(*message.Summary) int64) int64 {
	n := message.DecodeMemory(m.Summary)
	if m.Size <= freeMemory/8 { // whatever it holds, and most mail is spared a second decoding
		return n
	}
	if sum, err := message.Decode(m.Summary); err == nil {
		n += more(sum)
	}
	return n
}

// memory estimates the bytes needed to answer the query for one message.
func (q *fetchQuery) memory(m *storage.Message) (n int64) {
	if len(q.parts) > 0 {
		n = mailbox.ContentMemory(m.Size)
	}
	if m.Summary == nil {
		return n
	}
	if !q.structured() && !message.IsTruncated(m.Summary) {
		return n + message.DecodeMemory(m.Summary)
	}
	return n + summaryMemory(m, func(sum *message.Summary) int64 {
		need := sum.RereadMemory()
		for _, p := range q.parts {
			if p.body != nil && len(p.body.HeaderFields)+len(p.body.HeaderFieldsNot) > 0 {
				need += sum.HeaderMemory()
			}
		}
		return need
	})
}

// messageSearchMemory estimates the bytes needed to search one message.
func messageSearchMemory(msg *storage.Message) int64 {
	return searchMemory + summaryMemory(msg, (*message.Summary).SearchMemory)
}

// sortTableMemory estimates the bytes needed to sort n messages.
func sortTableMemory(n uint32, keys []sortKey) int64 {
	each := int64(sortMemory * (1 + len(keys)))
	if slices.ContainsFunc(keys, func(k sortKey) bool { return k.field.need() == needEnvelope }) {
		each += maxSortText
	}
	return int64(n) * each
}
