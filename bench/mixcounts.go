package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// books are what a load does to the mail in mailboxes. Safe for concurrent use.
type books struct {
	messages atomic.Int64   // that the server has taken, for whomever
	taken    atomic.Int64   // for each mailbox that one of them is for
	unsure   atomic.Int64   // taken or not, or deleted or not: the server did not say
	grown    []atomic.Int64 // by how many messages each mailbox has at least, if none is lost
}

// endOfData is the step at which a message may have been taken though no reply came.
const endOfData = "end of DATA"

// came counts a message that the server has taken for these users, or may have: err is why it did
// not say so.
func (b *books) came(users []int, err error) {
	if err != nil {
		if f, ok := errors.AsType[*failure](err); ok && f.closed && f.step == endOfData {
			b.unsure.Add(int64(len(users)))
		}
		return
	}
	b.messages.Add(1)
	b.taken.Add(int64(len(users)))
	for _, user := range users {
		b.grown[user].Add(1)
	}
}

// gone counts messages that a session has deleted; err is what the server said to that.
func (b *books) gone(user, messages int, err error) {
	b.grown[user].Add(-int64(messages))
	if err != nil {
		b.unsure.Add(int64(messages))
	}
}

// close waits for what is still under way, once no session is left, and returns how many messages
// came into no mailbox that the server had taken for one. Mail of others in the same mailbox can
// hide some, and so can what is unsure.
func (p *period) close(ctx context.Context) (lost int64, err error) {
	want := make([]int, len(p.held))
	for user := range want {
		want[user] = p.held[user] + int(p.books.grown[user].Load())
	}
	held, err := p.rest(ctx, want)
	if err != nil {
		return uncounted, fmt.Errorf("after a load: %w", err)
	}
	p.held = held
	for user := range want {
		if held[user] < want[user] && len(p.lostOf) < 10 {
			p.lostOf = append(p.lostOf, p.names.address(user))
		}
	}
	return missing(want, held), nil
}

// missing returns how many messages mailboxes hold less than they should, whatever others hold more.
func missing(want, held []int) (n int64) {
	for user := range want {
		n += int64(max(want[user]-held[user], 0))
	}
	return n
}
