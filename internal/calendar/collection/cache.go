package collection

import (
	"container/list"
	"sync"

	"github.com/covey-mail/covey"
)

// An indexKey identifies one history of a collection. A move changes the shard and the mailbox, and a
// restore or takeover changes the validity.
type indexKey struct {
	account  covey.AccountID
	shard    covey.ShardID
	mailbox  covey.MailboxID
	validity uint32
}

// A cache keeps the most recently used indexes up to a total size. It always keeps one, so that an
// import into a large collection does not read all of it for each object.
type cache struct {
	limit int64

	mu    sync.Mutex
	bytes int64
	items map[indexKey]*list.Element
	order list.List // of *cached, most recent first
}

type cached struct {
	key   indexKey
	index *index
	bytes int64
}

func newCache(limit int64) *cache { return &cache{limit: limit, items: map[indexKey]*list.Element{}} }

// get returns the index for a key, which may be a new one. The caller must then call resize.
func (c *cache) get(key indexKey) *index {
	c.mu.Lock()
	defer c.mu.Unlock()
	item := c.items[key]
	if item == nil {
		item = c.order.PushFront(&cached{key: key, index: new(index)})
		c.items[key] = item
	}
	c.order.MoveToFront(item)
	return item.Value.(*cached).index
}

// resize records the size of an index's entries, and evicts others to stay within the limit.
func (c *cache) resize(key indexKey, x *index, bytes int64) {
	const emptyIndexBytes = 1024
	c.mu.Lock()
	defer c.mu.Unlock()
	if item := c.items[key]; item != nil && item.Value.(*cached).index == x {
		entry := item.Value.(*cached)
		c.bytes += bytes + emptyIndexBytes - entry.bytes
		entry.bytes = bytes + emptyIndexBytes
	}
	for c.bytes > c.limit && c.order.Len() > 1 {
		oldest := c.order.Remove(c.order.Back()).(*cached)
		delete(c.items, oldest.key)
		c.bytes -= oldest.bytes
	}
}
