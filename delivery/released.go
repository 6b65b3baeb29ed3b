package delivery

import (
	"errors"
	"sync"

	"github.com/covey-mail/covey"
)

// Limits on tracking released messages. A message that is not tracked is remembered by the
// destination shards for five days.
const (
	maxReleased      = 4096
	maxReleaseChecks = 10 // flushes during which a message is checked
)

// A releasedMessage was held in one shard's outbound queue and then delivered to local mailboxes.
// The destination shards remember it in case the delivery is retried. Once it has left the queue it
// cannot be retried, so they can forget it.
type releasedMessage struct {
	from   covey.ShardID
	number uint64 // its number in that queue
	id     covey.DeliveryID
	to     []covey.ShardID
	checks int
}

// releasedMessages holds the messages that this node has released.
type releasedMessages struct {
	mu   sync.Mutex // guards list
	list []releasedMessage
}

func (c *releasedMessages) add(entry releasedMessage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) < maxReleased && len(entry.to) > 0 {
		c.list = append(c.list, entry)
	}
}

// take removes and returns all messages.
func (c *releasedMessages) take() []releasedMessage {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.list
	c.list = nil
	return list
}

// confirmReleased confirms the released messages that have left their queue.
func (s *Service) confirmReleased() {
	for _, entry := range s.released.take() {
		r, err := s.cfg.Shards.Local(entry.from)
		if err == nil {
			_, err = r.Outgoing(entry.number)
		} else {
			err = covey.Errorf(covey.Unavailable, "%v", err) // a missing shard does not mean that the message is gone
		}
		if errors.Is(err, covey.NotFound) {
			for _, shard := range entry.to {
				s.confirmLater(shard, entry.id)
			}
		} else if entry.checks++; entry.checks < maxReleaseChecks {
			s.released.add(entry)
		}
	}
}
