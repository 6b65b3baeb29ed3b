// Package restore brings the contents of a backup into a cluster.
//
// Cluster fills a new cluster, and Shards fills the lost shards of a recovered one. Both write to
// shards that nobody else can use yet, so messages keep their UIDs under a new UIDVALIDITY. Select
// and Selection.Merge add mail to an account that is in use, under new UIDs.
//
// Damage in the backup never stops a restore. It is listed in the report, and everything else is
// restored.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// maxWorkers is the number of the backup's shards that are read concurrently. Each worker needs
// about 10 MiB.
const maxWorkers = 4

// A NewCluster is a cluster without accounts that serves no clients and sends no mail.
type NewCluster struct {
	Directory *directory.Service
	Mail      *transfer.Client
}

// Cluster loads a whole run into a new cluster with any number of shards, and holds its outbound
// mail. The progress function may be nil. After an error, the cluster must be discarded.
func Cluster(ctx context.Context, src *backup.Reader, to NewCluster, progress func(backup.Progress)) (Report, error) {
	_, shards := to.Directory.Cluster()
	j := newJob(src, to.Mail, shards, progress)
	if err := to.Directory.HoldOutbound(ctx, restorehold.FromBackup); err != nil {
		return Report{}, err
	}
	if err := to.Directory.BeginEra(ctx); err != nil {
		return Report{}, err
	}
	head, err := src.Head()
	if err == nil {
		err = to.Directory.SetRestoredFrom(ctx, head)
	}
	if err != nil {
		return Report{}, err
	}
	loader := directoryLoader{job: j, to: to.Directory, incomplete: map[string]bool{}}
	err = src.Directory(ctx, func(page *directory.Dump) error {
		if err := loader.load(ctx, page); err != nil {
			return fmt.Errorf("%v", err) // without its kind: only damage that the Reader reports can be skipped
		}
		return nil
	})
	if err := j.tolerate(0, "domains, accounts or aliases", err); err != nil {
		return Report{}, err
	}
	j.report.Accounts = len(j.homes)
	slices.SortFunc(j.homes, func(a, b home) int { return cmp.Compare(a.id, b.id) }) // a damaged ID is out of order
	if err := to.Directory.BindReferences(ctx); err != nil {
		return Report{}, err
	}
	return j.run(ctx)
}

// LostShards describes the shards of a running cluster that have no surviving replica.
type LostShards struct {
	IDs       []covey.ShardID
	Directory func(context.Context, func(*directory.Dump) error) error // dumps the cluster's directory

	// Prepare makes a shard accept requests from Mail. Open lets everyone else use it.
	Prepare, Open func(context.Context, covey.ShardID) error
	Mail          *transfer.Client

	// Survivors reads the other shards' delivery queues. If it is nil, a message that was in one of
	// them during the run, and still is, arrives twice.
	Survivors *transfer.Client

	DryRun bool // count the accounts and messages, and change nothing
}

// Shards restores the accounts and queues of lost shards, and then opens the shards. Their outbound
// messages are held, because they may have been sent since the backup. After an error, calling it
// again starts over with the shards that are still lost.
func Shards(ctx context.Context, src *backup.Reader, to LostShards, progress func(backup.Progress)) (Report, error) {
	j := newJob(src, to.Mail, 0, progress)
	j.only, j.survivors, j.dryRun = to.IDs, to.Survivors, to.DryRun
	if err := j.matchAccounts(ctx, to.Directory); err != nil {
		return Report{}, err
	}
	if to.DryRun {
		return j.run(ctx)
	}
	for _, id := range to.IDs {
		err := to.Prepare(ctx, id)
		if err == nil {
			err = emptyShard(ctx, to.Mail, id)
		}
		if err != nil {
			return Report{}, fmt.Errorf("prepare shard %d: %w", id, err)
		}
	}
	report, err := j.run(ctx)
	if err != nil {
		return report, err
	}
	for _, id := range to.IDs {
		if err := to.Open(ctx, id); err != nil {
			return report, fmt.Errorf("open shard %d: %w", id, err)
		}
	}
	return report, nil
}

// emptyShard removes what an interrupted restore has left in a shard.
func emptyShard(ctx context.Context, mail *transfer.Client, id covey.ShardID) error {
	p := newPipeline(mail)
	defer p.await()
	var rejected error
	remove := func(cmd storage.Command) error {
		return p.add(ctx, id, step{cmd: cmd, done: func(r *storage.Result) { rejected = cmp.Or(rejected, r.Err) }})
	}
	err := mail.Outgoing(ctx, id, func(m *storage.OutgoingMessage) error {
		all := storage.Selection{Message: m.Number} // an empty list would skip journal entries
		for _, r := range m.Recipients {
			all.Recipients = append(all.Recipients, r.Number)
		}
		return remove(storage.ChangeOutgoing{Selection: all, Change: storage.Remove, Time: time.Now()})
	})
	if err == nil {
		err = mail.Queue(ctx, id, func(q *storage.Queued) error {
			cmd := storage.Dequeue{ID: q.ID}
			for _, r := range q.Rest {
				cmd.Accounts = append(cmd.Accounts, r.Account)
			}
			return remove(cmd)
		})
	}
	if err == nil {
		err = mail.Fingerprints(ctx, id, func(f storage.Fingerprint) error { return remove(storage.DropAccount{Account: f.Account}) })
	}
	if err == nil {
		err = p.flush(ctx)
	}
	return cmp.Or(err, rejected)
}

// A job is a restore into shards that are not in use.
type job struct {
	src    *backup.Reader
	mail   *transfer.Client
	shards uint32          // of the cluster being filled
	only   []covey.ShardID // the shards to fill; nil for all
	homes  []home          // the backup's accounts that the cluster has, sorted by ID
	onHold heldAccounts    // set by matchAccounts
	dryRun bool
	now    time.Time

	survivors *transfer.Client // see LostShards

	*recorder
}

// A home is an account's shard in the backup's directory, and its shard in the cluster.
type home struct {
	id         covey.AccountID
	saved, now covey.ShardID
}

func newJob(src *backup.Reader, mail *transfer.Client, shards uint32, progress func(backup.Progress)) *job {
	j := &job{src: src, mail: mail, shards: shards, now: time.Now(), recorder: newRecorder(progress)}
	j.report.Began = j.now
	return j
}

func (j *job) fills(id covey.ShardID) bool { return j.only == nil || slices.Contains(j.only, id) }

// home returns the shard of one of the backup's accounts, or false if the cluster does not have it.
func (j *job) home(id covey.AccountID) (covey.ShardID, bool) {
	h, ok := j.findHome(id)
	return h.now, ok
}

func (j *job) findHome(id covey.AccountID) (home, bool) {
	i, ok := slices.BinarySearchFunc(j.homes, id, func(h home, id covey.AccountID) int { return cmp.Compare(h.id, id) })
	if !ok {
		return home{}, false
	}
	return j.homes[i], true
}

// matchAccounts finds the accounts that are in both the backup and the cluster. An ID alone does not
// identify an account, because a cluster that went back in time may have assigned it again.
func (j *job) matchAccounts(ctx context.Context, dump func(context.Context, func(*directory.Dump) error) error) error {
	type identity struct {
		id      covey.AccountID
		created int64
		shard   covey.ShardID
	}
	var saved []identity
	err := j.src.Directory(ctx, func(page *directory.Dump) error {
		for _, a := range page.Accounts {
			saved = append(saved, identity{a.ID, a.Created.Unix(), a.Shard})
		}
		j.onHold.add(page)
		return nil
	})
	if err := j.tolerate(0, "accounts", err); err != nil {
		return err
	}
	sameCluster := false
	err = dump(ctx, func(page *directory.Dump) error {
		if page.Head != nil {
			j.shards, sameCluster = page.Head.Shards, page.Head.Cluster == j.src.Info().Cluster.String()
		}
		for _, a := range page.Accounts {
			i, ok := slices.BinarySearchFunc(saved, a.ID, func(s identity, id covey.AccountID) int { return cmp.Compare(s.id, id) })
			ok = ok && saved[i].created == a.Created.Unix()
			if ok {
				j.homes = append(j.homes, home{a.ID, saved[i].shard, a.Shard})
			}
			switch {
			case !j.fills(a.Shard):
			case ok:
				j.report.Accounts++
			case a.Removed.IsZero():
				j.notInBackup(a.Address.String())
			}
		}
		return nil
	})
	if err == nil && len(j.homes) == 0 && !sameCluster {
		return covey.Errorf(covey.Invalid, "the backup has none of this cluster's accounts: it is a backup of a different cluster; nothing was changed")
	}
	return err
}

// run restores every shard of the backup.
func (j *job) run(ctx context.Context) (Report, error) {
	work, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(maxWorkers, j.src.Shards()) {
		workers.Go(func() {
			for id := next.Add(1); id <= int64(j.src.Shards()) && work.Err() == nil; id = next.Add(1) {
				if err := newLoader(j, covey.ShardID(id)).run(work); err != nil {
					cancel(err)
				}
			}
		})
	}
	if workers.Wait(); work.Err() != nil {
		return j.report, context.Cause(work)
	}
	err := j.nameAccounts(ctx, j.src)
	return j.report, err
}

// isDamage reports whether an error means that a part of the backup cannot be read.
func isDamage(err error) bool { return errors.Is(err, covey.Corrupt) }

// eachSavedAccount calls fn for each account in the backup's directory.
func eachSavedAccount(ctx context.Context, src *backup.Reader, fn func(transfer.Account) error) error {
	return src.Directory(ctx, func(page *directory.Dump) error {
		for _, a := range page.Accounts {
			if err := fn(transfer.Account{ID: a.ID, Shard: a.Shard}); err != nil {
				return err
			}
		}
		return nil
	})
}

// CountAccounts returns the number of accounts that Cluster would restore.
func CountAccounts(ctx context.Context, src *backup.Reader) (n int, err error) {
	err = eachSavedAccount(ctx, src, func(transfer.Account) error {
		n++
		return nil
	})
	return n, err
}
