package storage

import (
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
)

// A ledger has the live data of each segment, summed over all shards. It follows the shards'
// changes, so that an update costs no more on a large node than on a small one.
type ledger struct {
	live   usage
	shards map[covey.ShardID]Placer
	marks  map[covey.ShardID]LiveMark // nil if live must be read again
}

// update brings the ledger up to date with the given shards, and takes ownership of the map.
func (l *ledger) update(shards map[covey.ShardID]Placer) error {
	for id := range l.marks {
		if shards[id] == nil {
			l.marks = nil // the shard has left, and its share of each segment is not known
		}
	}
	l.shards = shards
	err := l.readChanges()
	if errors.Is(err, covey.Conflict) {
		l.marks = nil // a shard's state was replaced
		err = l.readChanges()
	}
	return err
}

func (l *ledger) readChanges() error {
	if l.marks == nil {
		l.live, l.marks = usage{}, map[covey.ShardID]LiveMark{}
	}
	for id, shard := range l.shards {
		changes, mark, err := shard.LiveSince(l.marks[id])
		if err != nil {
			return fmt.Errorf("live bytes of shard %d: %w", id, err)
		}
		l.marks[id] = mark
		for segment, n := range changes {
			l.live.add(segment, n)
		}
	}
	return nil
}
