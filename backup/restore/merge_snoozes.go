package restore

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// mergeSnoozes adds the due times of snoozed messages that the account lacks. It runs after the mail has
// been merged, whatever the filter, because a record has no effect unless its message is in the folder for
// snoozed mail. For the same reason, the report does not count these records.
func (m *merge) mergeSnoozes(ctx context.Context) error {
	pipe := newPipeline(m.Mail)
	done := func(r *storage.Result) {
		if r.Err != nil && !errors.Is(r.Err, covey.Conflict) { // Conflict: the account has the record
			m.report.RecordsError = r.Err.Error()
		}
	}
	damage := m.src.Records(ctx, m.saved, func(r storage.Record) error {
		if r.Kind != storage.SnoozeRecord {
			return nil
		}
		change := storage.RecordChange{Kind: r.Kind, Key: r.Key, Value: r.Value, Expires: r.Expires, Conditional: true}
		cmd := storage.ChangeRecords{Account: m.To.ID, Time: earlier(r.Time, time.Now()), Changes: []storage.RecordChange{change}, LimitPerKind: true}
		return pipe.add(ctx, m.To.Shard, step{cmd, int64(len(r.Value)), done})
	})
	if err := pipe.flush(ctx); err != nil {
		return err
	}
	return damage
}
