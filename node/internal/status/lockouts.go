package status

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

const (
	lockoutBatch   = 200 // accounts checked for one status
	lockoutsShown  = 5
	lockoutTimeout = time.Second      // status must also work without a quorum
	maxCopyLockAge = 30 * time.Second // an import renews its lock every second
)

// Lockouts finds the accounts that were in use, and are closed although no import is running. Each account
// costs queries to its shard, so in a large migration, a search continues where the previous one ended.
// It is safe for concurrent use.
type Lockouts struct {
	dir     *directory.Service
	mail    *transfer.Client
	timeout time.Duration
	after   atomic.Uint64 // the account ID after which the next search starts
}

// NewLockouts returns a Lockouts that reads the accounts through mail.
func NewLockouts(dir *directory.Service, mail *transfer.Client) *Lockouts {
	return &Lockouts{dir: dir, mail: mail, timeout: lockoutTimeout}
}

// AddStatus adds a warning that names the first few of these accounts.
func (l *Lockouts) AddStatus(ctx context.Context, status *admin.Status) {
	if m := status.Migrating; m == nil || m.Accounts == m.OnOldServer {
		return
	}
	found := l.search(ctx)
	if len(found) == 0 {
		return
	}
	names := strings.Join(found[:min(len(found), lockoutsShown)], ", ")
	if len(found) > lockoutsShown {
		names += " and more"
	}
	addProblem(status, admin.Finding{
		Check:   "accounts",
		Status:  admin.FindingWarning,
		Message: "accounts that were in use defer mail and reject logins, but no import is running (" + names + ")",
		Fix:     "run the import without --more, or run `covey user set " + found[0] + " --no-migrating`",
	})
}

// search returns the addresses of the locked-out accounts in the next batch.
func (l *Lockouts) search(ctx context.Context) (found []string) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	for _, a := range l.nextBatch() {
		if ctx.Err() != nil || len(found) > lockoutsShown {
			break
		}
		locked, _ := l.isLockedOut(ctx, transfer.Account{ID: a.ID, Shard: a.Shard}) // the shard list reports failures
		if locked {
			found = append(found, a.Address.String())
		}
		if len(found) == 0 { // otherwise the next search must find the same account
			l.after.Store(uint64(a.ID))
		}
	}
	return found
}

// nextBatch returns the closed accounts that follow l.after, and wraps around at the end.
func (l *Lockouts) nextBatch() []directory.Account {
	after := covey.AccountID(l.after.Load())
	batch, _ := l.dir.RouteEditor().Deferring(after, lockoutBatch) // the shard list reports a failed directory
	first, _ := l.dir.RouteEditor().Deferring(0, lockoutBatch-len(batch))
	first = slices.DeleteFunc(first, func(a directory.Account) bool { return a.ID > after })
	return append(batch, first...)
}

func (l *Lockouts) isLockedOut(ctx context.Context, a transfer.Account) (bool, error) {
	used, err := l.wasInUse(ctx, a)
	if err != nil || !used {
		return false, err
	}
	lock, err := l.record(ctx, a, fixedtext.CopyLockKey)
	if err != nil {
		return false, err
	}
	return time.Since(lock.Time) > maxCopyLockAge, nil
}

// wasInUse reports whether an import has marked the account, or it has had mail without any import.
func (l *Lockouts) wasInUse(ctx context.Context, a transfer.Account) (bool, error) {
	first, err := l.mail.RecordAfter(ctx, a, storage.ImportRecord, "")
	if err != nil {
		return false, err
	}
	if first.Key != "" {
		mark, err := l.record(ctx, a, fixedtext.InUseKey)
		return mark.Key != "", err
	}
	list, err := l.mail.Folders(ctx, a)
	return slices.ContainsFunc(list.Folders, func(box storage.Mailbox) bool { return box.UIDNext > 1 }), err
}

// record returns an ImportRecord, or the zero Record if it does not exist.
func (l *Lockouts) record(ctx context.Context, a transfer.Account, key string) (storage.Record, error) {
	r, err := l.mail.RecordAfter(ctx, a, storage.ImportRecord, key[:len(key)-1])
	if r.Key != key {
		return storage.Record{}, err
	}
	return r, nil
}
