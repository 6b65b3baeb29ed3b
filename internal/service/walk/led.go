package walk

import (
	"slices"
	"sync"

	"github.com/covey-mail/covey"
)

// Led is the set of shards that a node leads. The zero value is empty. It is safe for concurrent use.
type Led struct {
	mu     sync.Mutex
	shards []covey.ShardID
}

// Set records whether the node leads a shard. A term of 0 means that it does not.
func (l *Led) Set(id covey.ShardID, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shards = slices.DeleteFunc(l.shards, func(s covey.ShardID) bool { return s == id })
	if term > 0 {
		l.shards = append(l.shards, id)
	}
}

// List implements Config.Led.
func (l *Led) List() []covey.ShardID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.shards)
}
