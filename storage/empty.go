package storage

// An emptyPoll remembers that a query found nothing. A leader polls each of its shards for
// background work, and an idle shard should answer without running a database query every time.
// The zero value knows nothing. It is guarded by shard.mu.
type emptyPoll struct {
	valid   bool
	applied uint64
	now     int64
}

// emptyPolls holds an emptyPoll for each query that is polled.
type emptyPolls struct {
	replies, retained, retaining, snoozes emptyPoll
}

// poll runs a query, unless it has found nothing in the same state and at the same time. If whole
// is false, the query covers only a part of the table, so that an empty result is not remembered.
func poll[T any](s *shard, last *emptyPoll, whole bool, query func() []T) []T {
	current := emptyPoll{valid: true, applied: s.m.meta.applied, now: s.now()}
	if *last == current {
		return nil
	}
	list := query()
	if whole && len(list) == 0 && s.m.t.firstError() == nil {
		*last = current
	}
	return list
}
