package delivery

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage"
)

// Limits on pending confirmations. On overflow the oldest are dropped, so their deliveries stay
// unconfirmed. If a sender then deliberately sends the same message again within five days, it is
// mistaken for a resend (a retry after a lost reply) and is not stored.
const (
	maxConfirmations        = 8192 // kept per shard
	confirmationsPerCommand = 512  // sent with one command
)

// confirmations holds the IDs of deliveries whose sender has received the success reply, until they
// can be reported to the shards. They are normally sent along with the next delivery.
type confirmations struct {
	mu     *sync.Mutex // guards the maps
	ids    map[covey.ShardID][]covey.DeliveryID
	waited map[covey.ShardID]bool // the shard already had pending IDs at the last call to overdue
}

func newConfirmations() confirmations {
	return confirmations{mu: new(sync.Mutex), ids: make(map[covey.ShardID][]covey.DeliveryID), waited: make(map[covey.ShardID]bool)}
}

// add queues confirmations and returns those dropped on overflow.
func (c confirmations) add(shard covey.ShardID, ids ...covey.DeliveryID) (dropped []covey.DeliveryID) {
	if len(ids) == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all := append(c.ids[shard], ids...)
	if over := len(all) - maxConfirmations; over > 0 {
		dropped, all = all[:over:over], append([]covey.DeliveryID(nil), all[over:]...)
	}
	c.ids[shard] = all
	return dropped
}

// take removes and returns the confirmations to send with the next command to a shard.
func (c confirmations) take(shard covey.ShardID) []covey.DeliveryID {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waited, shard)
	all := c.ids[shard]
	n := min(len(all), confirmationsPerCommand)
	c.ids[shard] = all[n:]
	if n == len(all) {
		delete(c.ids, shard)
	}
	return all[:n:n]
}

// overdue returns the shards whose confirmations have been pending since the last call, because
// there was no delivery to send them with.
func (c confirmations) overdue() []covey.ShardID {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []covey.ShardID
	for id := range c.ids {
		if c.waited[id] {
			list = append(list, id)
		}
		c.waited[id] = true
	}
	return list
}

// Confirm records that the sender has definitely received the success reply for r. Until then, an
// identical message may be treated as a resend and not stored again.
func (s *Service) Confirm(r Receipt) {
	s.open.confirm(r.ID, r.shards)
	for _, shard := range r.shards {
		s.confirmLater(shard, r.ID)
	}
}

// confirmLater queues confirmations to be sent with the next command to a shard.
func (s *Service) confirmLater(shard covey.ShardID, ids ...covey.DeliveryID) {
	s.open.forget(shard, s.confirmations.add(shard, ids...))
}

const (
	confirmTimeout     = 2 * time.Second // limits one round of Confirm commands
	confirmConcurrency = 256             // Confirm commands in flight
)

// Run sends confirmations that could not be sent along with a delivery. On each tick it sends those
// pending since the previous tick. When ctx is done it sends the rest and returns. A crash loses
// pending confirmations; at worst, a deliberately repeated message is then mistaken for a resend.
func (s *Service) Run(ctx context.Context, tick <-chan time.Time) {
	for {
		select {
		case <-ctx.Done():
			s.confirmations.overdue()
			s.flush(context.WithoutCancel(ctx))
			return
		case <-tick:
			job.Do(ctx, func() { s.flush(ctx) })
		}
	}
}

func (s *Service) flush(ctx context.Context) {
	s.confirmLocalDeliveries()
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	// With many shards, few confirmations find a delivery to travel with. Sent concurrently, the
	// commands for one leader share a network write and an fsync.
	var sending sync.WaitGroup
	defer sending.Wait()
	slots := make(chan struct{}, confirmConcurrency)
	for _, shard := range s.confirmations.overdue() {
		slots <- struct{}{}
		ids := s.confirmations.take(shard)
		sending.Go(func() {
			defer func() { <-slots }()
			if _, err := s.cfg.Shards.Propose(ctx, shard, storage.Confirm{IDs: ids, Remember: s.cfg.QueueSupported()}); err != nil {
				job.Fail(ctx, err)
				s.confirmLater(shard, ids...)
			} else {
				s.open.forget(shard, ids)
			}
		})
	}
}

// Limits on tracking messages that were delivered locally from the outbound queue. If a delivery is
// not tracked, it is never confirmed, and the destination shards keep its hash for five days.
const (
	maxLocalDeliveries = 4096
	maxQueueChecks     = 10 // calls to flush before tracking stops
)

// A localDelivery is a message delivered to local mailboxes from a shard's outbound queue. The
// destination shards keep its hash in order to detect a retry. Once the message has left the queue,
// no retry is possible and they can drop the hash.
type localDelivery struct {
	from   covey.ShardID
	number uint64 // its number in that queue
	id     covey.DeliveryID
	to     []covey.ShardID
	checks int
}

// localDeliveryList lists this node's unconfirmed local deliveries from outbound queues.
type localDeliveryList struct {
	mu   sync.Mutex // guards list
	list []localDelivery
}

func (c *localDeliveryList) add(entry localDelivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) < maxLocalDeliveries && len(entry.to) > 0 {
		c.list = append(c.list, entry)
	}
}

func (c *localDeliveryList) take() []localDelivery {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.list
	c.list = nil
	return list
}

// confirmLocalDeliveries confirms the deliveries of messages that are no longer in their outbound queue.
func (s *Service) confirmLocalDeliveries() {
	for _, entry := range s.localDeliveries.take() {
		r, err := s.cfg.Shards.Local(entry.from)
		if err == nil {
			_, err = r.Outgoing(entry.number)
		} else {
			err = covey.Errorf(covey.Unavailable, "%v", err) // NotFound for the shard must not be mistaken for a dequeued message
		}
		if errors.Is(err, covey.NotFound) {
			for _, shard := range entry.to {
				s.confirmLater(shard, entry.id)
			}
		} else if entry.checks++; entry.checks < maxQueueChecks {
			s.localDeliveries.add(entry)
		}
	}
}
