package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// mailCounts tracks how a load changes the number of messages in the mailboxes. It is safe for
// concurrent use.
type mailCounts struct {
	messages    atomic.Int64   // messages accepted by the server
	recipients  atomic.Int64   // local recipients of those messages
	unconfirmed atomic.Int64   // deliveries and deletions that the server did not confirm
	growth      []atomic.Int64 // minimum net growth of each mailbox if no mail is lost
}

// endOfData is the step at which a message may have been accepted even though no reply arrived.
const endOfData = "end of DATA"

// addSent records a message sent to the given users. err is the result of the transaction.
func (b *mailCounts) addSent(users []int, err error) {
	if err != nil {
		if f, ok := errors.AsType[*failure](err); ok && f.closed && f.step == endOfData {
			b.unconfirmed.Add(int64(len(users)))
		}
		return
	}
	b.messages.Add(1)
	b.recipients.Add(int64(len(users)))
	for _, user := range users {
		b.growth[user].Add(1)
	}
}

// addDeleted records messages deleted by a session. err is the result of the deletion.
func (b *mailCounts) addDeleted(user, messages int, err error) {
	b.growth[user].Add(-int64(messages))
	if err != nil {
		b.unconfirmed.Add(int64(messages))
	}
}

// countLost waits for pending deliveries and returns the number of accepted messages that are
// missing from their mailboxes. All sessions must have ended. Unrelated mail in the same mailbox
// and unconfirmed operations can mask losses.
func (p *period) countLost(ctx context.Context) (lost int64, err error) {
	want := make([]int, len(p.held))
	for user := range want {
		want[user] = p.held[user] + int(p.mail.growth[user].Load())
	}
	held, err := p.waitQuiet(ctx, want)
	if err != nil {
		return uncounted, fmt.Errorf("after a load: %w", err)
	}
	p.held = held
	for user := range want {
		if held[user] < want[user] && len(p.lostFrom) < 10 {
			p.lostFrom = append(p.lostFrom, p.names.address(user))
		}
	}
	return missing(want, held), nil
}

// missing returns the total shortfall of held relative to want. A surplus in one mailbox does not
// offset a shortfall in another.
func missing(want, held []int) (n int64) {
	for user := range want {
		n += int64(max(want[user]-held[user], 0))
	}
	return n
}
