package rejoin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// mergeSnoozes adds the due times that the account lacks. It runs after the mail has been merged,
// because a record without its message is dropped once it is due.
func (s *shardMerge) mergeSnoozes(ctx context.Context, id covey.AccountID) error {
	records, err := s.state.Records(id, storage.SnoozeRecord, "", storage.MaxRecords)
	if err != nil {
		return err
	}
	isNew := func(r storage.Record) bool { return r.Version > s.fork(s.id).Low }
	if !slices.ContainsFunc(records, isNew) {
		return nil
	}
	o, err := s.ownerOf(ctx, id)
	if err != nil || o.ID == 0 || slices.Contains(s.cluster.Lost, o.Shard) {
		return err
	}
	for _, r := range records {
		if !isNew(r) && r.Key != storage.SnoozeFolderKey {
			continue
		}
		change := storage.RecordChange{Kind: r.Kind, Key: r.Key, Value: r.Value, Expires: r.Expires, Conditional: true}
		cmd := storage.ChangeRecords{Account: id, Time: time.Now(), Changes: []storage.RecordChange{change}, LimitPerKind: true}
		results, err := s.cluster.mail.ApplyIdempotent(ctx, o.Shard, cmd)
		if err != nil {
			return err
		}
		if err := results[0].Err; err != nil && !errors.Is(err, covey.Conflict) { // Conflict: the account has the record
			s.problem("due times of the snoozed mail of %s: %v", o.Address, err)
			break
		}
	}
	return nil
}
