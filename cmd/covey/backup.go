package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/transfer"
)

type backupCmd struct {
	Run    backupRunCmd    `cmd:"" help:"Back up the whole cluster now."`
	Start  backupStartCmd  `cmd:"" help:"Have the cluster make its next automatic backup now, in the background."`
	Set    backupSetCmd    `cmd:"" help:"Show or change the destination, schedule and retention of automatic backups."`
	Key    backupKeyCmd    `cmd:"" help:"Print the backup's key, so that you can keep a copy of it."`
	List   backupListCmd   `cmd:"" help:"List the completed backup runs."`
	Verify backupVerifyCmd `cmd:"" help:"Check that the backups are complete and readable."`
	Prune  backupPruneCmd  `cmd:"" help:"Remove old backup runs, and data that no run needs."`
}

type backupRunCmd struct {
	dataFlags
	To string `help:"Directory or s3://BUCKET/PREFIX (default: the destination stored by covey backup set). If it is new, a missing key file is created." placeholder:"DEST"`
	repositoryFlags
}

// A backupRun is the JSON form of a completed run.
type backupRun struct {
	ID         string    `json:"id"`
	Cluster    string    `json:"cluster"`
	Started    time.Time `json:"started"`
	Finished   time.Time `json:"finished"`
	Accounts   int64     `json:"accounts"`
	Messages   int64     `json:"messages"`
	Bytes      int64     `json:"bytes"`
	Queued     int64     `json:"queued"`
	NewBodies  int64     `json:"new_bodies"`
	Written    int64     `json:"written"`
	Unreadable int64     `json:"unreadable"`
	Damaged    bool      `json:"damaged,omitempty"` // data that it needs is known to be missing or corrupt
	TooNew     bool      `json:"too_new,omitempty"` // only a newer version can read it
	Error      string    `json:"error,omitempty"`   // why the run cannot be read
}

func describeRun(i backup.Info) backupRun {
	r := backupRun{
		ID: i.ID, Cluster: i.Cluster.String(), Started: i.Started, Finished: i.Finished, Accounts: i.Accounts, Messages: i.Messages,
		Bytes: i.Bytes, Queued: i.Queued, NewBodies: i.NewBodies, Written: i.Written, Unreadable: i.Unreadable, TooNew: i.TooNew(),
	}
	if i.Err != nil {
		r.Error = i.Err.Error()
	}
	return r
}

// Run makes a backup, and records its outcome in the cluster for covey status.
func (c *backupRunCmd) Run(ctx context.Context, io stdio) error {
	defer limitBackupHeap(io.env)()
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := ops.BackupBegin.Call(ctx, client, admin.Empty{}); err != nil {
		return err
	}
	d, err := c.locate(ctx, io, c.To, c.dataFlags)
	if err != nil {
		return err
	}
	defer backups.CloseStore(d.store)
	if d.stored.Inherited {
		if c.To == "" {
			return errors.New(inheritedAdvice)
		}
		io.warn("%s also holds the backups of the cluster that this one was restored or recovered from; this run will be its newest", d.store)
	}
	started := time.Now()
	result, err := d.run(ctx, io, backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: dumpWhileRunning(client)})
	if err != nil {
		if ctx.Err() == nil { // the node may be the cause, so failing to tell it is not news
			_ = reportBackup(ctx, client, admin.BackupOutcome{Destination: d.target.Destination, Started: started, Finished: time.Now(), Error: err.Error()})
		}
		return err
	}
	info := result.Info
	outcome := backups.Outcome(d.target.Destination, info)
	outcome.Repository, outcome.Versioning = d.target.Repository, d.warnVersioning(ctx, io)
	if outcome.Split = (*admin.BackupSplit)(result.Split); outcome.Split != nil {
		io.warn("%s", outcome.Split.Advice())
	}
	if err := reportBackup(ctx, client, outcome); err != nil {
		io.warn("the backup is complete, but covey status will not show it: %v", err)
	}
	if damage := backups.Damage(d.target.Destination, d.target.Repository, result); damage != nil {
		if err := reportBackup(ctx, client, admin.BackupOutcome{Destination: damage.Destination, Verification: damage}); err != nil {
			io.warn("covey status will not show the damage: %v", err)
		}
	}
	for _, w := range result.Warnings {
		io.warn("%s", oneLine(w))
	}
	for _, lost := range result.Lost {
		io.warn("not backed up: %s: %s", oneLine(lost.What()), oneLine(lost.Reason))
	}
	if c.JSON {
		err = io.json(describeRun(info))
	} else {
		state := "complete"
		if info.Unreadable > 0 {
			state = "incomplete"
		}
		_, err = fmt.Fprintf(io.out, "backup %s is %s: %s, %s (%s); wrote %s to %s in %v\n", info.ID, state, plural(info.Accounts, "account"),
			plural(info.Messages, "message"), formatSize(info.Bytes), formatSize(info.Written), d.store, time.Since(started).Round(10*time.Millisecond))
	}
	if err == nil && outcome.Error != "" {
		err = errors.New(outcome.Error)
	}
	return err
}

// dumpWhileRunning is like client.DumpDirectory, but makes the error permanent once the node has
// exited. A run retries temporary errors, which would only delay the report.
func dumpWhileRunning(client *admin.Client) func(context.Context, func(*directory.Dump) error) error {
	return func(ctx context.Context, fn func(*directory.Dump) error) error {
		err := client.DumpDirectory(ctx, fn)
		if admin.Temporary(err) && !client.Runs() {
			return errors.New(err.Error())
		}
		return err
	}
}

func (d *destination) run(ctx context.Context, io stdio, cluster backup.Cluster) (*backup.RunResult, error) {
	repo, err := d.openForRun(ctx, io)
	if err != nil {
		return nil, err
	}
	d.target.Repository = repo.ID()
	progress := newBackupProgress(io)
	defer progress.clear()
	return whenUnlocked(ctx, io, func() (*backup.RunResult, error) {
		return repo.Run(ctx, cluster, backup.RunOptions{Progress: progress.show})
	})
}

// warnVersioning prints and returns the warning for a bucket that keeps deleted objects, if there is one.
func (d *destination) warnVersioning(ctx context.Context, io stdio) string {
	warning := backups.VersioningWarning(ctx, d.store)
	if warning != "" {
		io.warn("%s", warning)
	}
	return warning
}

// lockTimeout is how long a command waits for a repository that is in use. It covers a typical
// scheduled run, but does not let commands from cron pile up behind a long one.
const lockTimeout = time.Minute

// whenUnlocked repeats an operation while another process holds the repository's lock.
func whenUnlocked[T any](ctx context.Context, io stdio, op func() (T, error)) (T, error) {
	deadline := time.Now().Add(lockTimeout)
	for first := true; ; first = false {
		result, err := op()
		if !backups.Locked(err) || time.Now().After(deadline) {
			return result, err
		}
		if first {
			fmt.Fprintln(io.err, "waiting for another backup or prune to finish")
		}
		if !ctxtime.Sleep(ctx, time.Second) {
			return result, ctx.Err()
		}
	}
}

// openForRun opens or creates the repository. The repository of the cluster's setting is known to
// exist, so if it is missing here, a new one would be on the wrong disk.
func (d *destination) openForRun(ctx context.Context, io stdio) (*backup.Repository, error) {
	if d.target.Repository == "" {
		repo, _, err := d.openOrCreate(ctx, io)
		return repo, err
	}
	key, err := d.loadKey()
	if err != nil {
		return nil, err
	}
	return backups.Open(ctx, d.store, key, d.target.Repository)
}

func reportBackup(ctx context.Context, client *admin.Client, o admin.BackupOutcome) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_, err := ops.BackupReport.Call(ctx, client, o)
	// A node that still runs an earlier version rejects the fields that it does not know.
	if admin.Invalid(err) && o.Split != nil {
		o.Split = nil
		_, err = ops.BackupReport.Call(ctx, client, o)
	}
	if admin.Invalid(err) && (o.Repository != "" || o.Versioning != "") {
		o.Repository, o.Versioning = "", ""
		_, err = ops.BackupReport.Call(ctx, client, o)
	}
	return err
}

// backupProgress shows the progress of an operation on a repository once it has taken a while.
type backupProgress struct {
	io       stdio
	terminal bool

	mu   sync.Mutex // guards next
	next time.Time
}

func newBackupProgress(io stdio) *backupProgress {
	return &backupProgress{io: io, terminal: isTerminal(io.err), next: time.Now().Add(time.Second)}
}

func (p *backupProgress) show(at backup.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Before(p.next) {
		return
	}
	text := at.Phase
	if at.Total > 0 {
		text += fmt.Sprintf(": %d of %d", at.Done, at.Total)
	}
	if at.Messages > 0 {
		text += ", " + plural(at.Messages, "message")
	}
	if at.Bytes > 0 {
		text += ", " + formatSize(at.Bytes)
	}
	if p.terminal {
		p.next = now.Add(time.Second / 4)
		p.io.redraw(text)
	} else {
		p.next = now.Add(progressInterval)
		fmt.Fprintln(p.io.err, text)
	}
}

// clear erases the progress line before the result is printed.
func (p *backupProgress) clear() {
	if p.terminal {
		p.io.redraw("")
	}
}
