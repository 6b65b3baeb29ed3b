package mailbox

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

const (
	maxCopyLockAge = 15 * time.Second // a running copy renews the lock every second

	// undeleteToken starts the tokens of this package. One undelete takes the lock from another, as after
	// a double click, because the shard recovers each entry only once.
	undeleteToken = "undelete "
)

// tryWithCopyLock is try under the lock of transfer.Client.Exclusive. It returns covey.InUse during a
// restore or a similar copy, which may be about to store the deleted messages again.
func (s *bulkChange) tryWithCopyLock(ctx context.Context, cmd storage.Undelete) (*storage.Result, error) {
	token := undeleteToken + rand.Text()
	shared := false
	res, err := s.retry(ctx, func() (*storage.Result, error) {
		overlaps, err := s.takeCopyLock(ctx, token) // each time, because a copy may have taken over
		shared = shared || overlaps
		if err != nil {
			return nil, err
		}
		return s.a.proposeOnce(ctx, cmd)
	})
	if !shared && !errors.Is(err, covey.Unknown) { // or else a command may still be on its way
		s.a.releaseCopyLock(ctx, token)
	}
	return res, err
}

// takeCopyLock also reports whether it took the lock from another undelete that may still be running.
func (s *bulkChange) takeCopyLock(ctx context.Context, token string) (overlaps bool, err error) {
	for {
		held, err := s.a.Record(ctx, storage.ImportRecord, fixedtext.CopyLockKey)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return false, err
		}
		now := s.a.s.cfg.Now()
		fresh := now.Sub(held.Time).Abs() < maxCopyLockAge
		if fresh && !strings.HasPrefix(string(held.Value), undeleteToken) {
			return false, covey.Errorf(covey.InUse, "mail is being copied into account %d", s.a.id)
		}
		put := copyLockChange(storage.PutRecord, held.Version)
		put.Value = []byte(token)
		_, err = s.a.proposeOnce(ctx, storage.ChangeRecords{Account: s.a.id, Time: now, Changes: []storage.RecordChange{put}, LimitPerKind: true})
		if !errors.Is(err, covey.Conflict) {
			return fresh && string(held.Value) != token, err
		}
	}
}

// releaseCopyLock ignores errors, because the next caller takes the lock over.
func (a *Account) releaseCopyLock(ctx context.Context, token string) {
	ctx, stop := withGrace(ctx)
	defer stop()
	held, _ := a.Record(ctx, storage.ImportRecord, fixedtext.CopyLockKey)
	if string(held.Value) == token {
		_ = a.ChangeRecords(ctx, copyLockChange(storage.DropRecord, held.Version))
	}
}

func copyLockChange(op storage.RecordOp, version uint64) storage.RecordChange {
	return storage.RecordChange{Op: op, Kind: storage.ImportRecord, Key: fixedtext.CopyLockKey, Conditional: true, Version: version}
}
