// Package importer imports the mail of a list of accounts through a node's admin socket. It reads
// the list, locks each account, and runs package migrate for it. It prints nothing: flags, reports
// and exit codes belong to cmd/covey.
package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/admin/copytarget"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/migrate"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Source is a source that holds files or a connection.
type Source interface {
	transfer.Source
	io.Closer
}

// An Opener opens a job's source, and returns the name by which later passes recognize it.
type Opener func(job Job, warn func(string)) (src Source, name string, err error)

// A Result is the outcome for one account.
type Result struct {
	Address string `json:"address"`
	Line    int    `json:"line,omitempty"` // in the list
	migrate.Report
	OnOldServer  bool `json:"onOldServer,omitempty"`  // migrating, and its new mail follows a split route
	AlreadyMoved bool `json:"alreadyMoved,omitempty"` // left alone because of Config.SkipMoved

	Err     error      `json:"-"` // why the pass did not start or did not finish
	Started time.Time  `json:"-"` // zero if the pass did not start
	User    admin.User `json:"-"` // with its size after the pass; zero if the pass did not start
}

// A Config describes an import. All fields except Exclude and SkipMoved are required. The functions are called
// concurrently.
type Config struct {
	Admin       *admin.Client
	DataDir     *os.File // the node's data directory, in which accounts are locked
	Open        Opener
	Concurrency int             // accounts
	Options     migrate.Options // for all accounts; Run sets the functions and what depends on the account or source
	Exclude     []string        // source folders to leave out, with their subfolders
	SkipMoved   bool            // leave out open accounts whose final pass from the same source has finished

	NewProgress func() func(migrate.Counts, int) // returns Options.OnProgress for one account
	OnProblem   func(address string, p migrate.Problem)
	OnResult    func(Result)
}

type run struct {
	Config
	transfer *transfer.Client
}

// Run sorts the jobs and imports several accounts concurrently. Jobs for the same address run in
// order. Once ctx is canceled, no further job starts or has a result.
func Run(ctx context.Context, cfg Config, jobs []Job) {
	r := &run{cfg, transfer.NewClient(cfg.Admin.Transfer)}
	slices.SortStableFunc(jobs, func(a, b Job) int {
		return strings.Compare(strings.ToLower(a.Address), strings.ToLower(b.Address))
	})
	var wg sync.WaitGroup
	slots := make(chan struct{}, r.Concurrency)
	for len(jobs) > 0 {
		n := 1
		for n < len(jobs) && strings.EqualFold(jobs[n].Address, jobs[0].Address) {
			n++
		}
		group := jobs[:n]
		jobs = jobs[n:]
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			for _, job := range group {
				if ctx.Err() == nil {
					r.OnResult(r.runOne(ctx, job))
				}
			}
		})
	}
	wg.Wait()
}

func (r *run) runOne(ctx context.Context, job Job) Result {
	result := Result{Address: job.Address, Line: job.Line}
	result.Folders, result.Problems, result.Notes = []migrate.FolderReport{}, []migrate.Problem{}, []string{}
	if result.Err = job.Err; result.Err == nil {
		result.Err = r.importAccount(ctx, job, &result)
	}
	return result
}

// maxWarnings limits the warnings that one account's source adds to its report.
const maxWarnings = 1000

func findUser(ctx context.Context, client *admin.Client, address string) (admin.User, error) {
	user, err := ops.UserShow.Call(ctx, client, admin.Name{Name: address})
	if !admin.NotFound(err) {
		return user, err
	}
	if strings.Contains(err.Error(), "covey undelete") { // a new account would be in the way of the recovery
		return user, err
	}
	// The report already names the address.
	return user, errors.New("unknown account; create the account first, with `covey user add` or `covey user import`")
}

func (r *run) importAccount(ctx context.Context, job Job, result *Result) error {
	user, err := findUser(ctx, r.Admin, job.Address)
	if err != nil {
		return err
	}
	to := migrate.Destination{Client: r.transfer, Account: transfer.Account{ID: user.ID, Shard: user.Shard}}
	if r.Options.DryRun {
		result.OnOldServer = user.OnOldServer
		return r.runPass(ctx, job, to, user, result)
	}
	unlock, err := lockAccount(r.DataDir, to.Account)
	if err != nil {
		return err
	}
	defer unlock()
	return r.transfer.Exclusive(ctx, to.Account, func(ctx context.Context) error {
		// The import that held the lock may have opened or closed the account.
		now, err := ops.UserShow.Call(ctx, r.Admin, admin.Name{Name: job.Address})
		if err != nil {
			return err
		}
		result.OnOldServer = now.OnOldServer
		if now.OnOldServer && !r.Options.More {
			result.Migrating = true
			return errors.New("new mail still goes to the old server: add --more, or first run `covey user set " + now.Address + " --no-on-old-server`")
		}
		user.Migrating = now.Migrating
		return r.runPass(ctx, job, to, user, result)
	})
}

func (r *run) runPass(ctx context.Context, job Job, to migrate.Destination, user admin.User, result *Result) error {
	result.Migrating = user.Migrating
	var warnings []string
	src, name, err := r.Open(job, func(text string) {
		if len(warnings) < maxWarnings && !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	})
	if err != nil {
		return err
	}
	defer src.Close()
	if r.SkipMoved && !user.Migrating {
		result.AlreadyMoved, err = migrate.Finished(ctx, to, name)
		if err != nil || result.AlreadyMoved {
			return err
		}
	}
	opts := r.options(user)
	opts.Source, opts.ShareBodies = name, strings.HasPrefix(name, "mbox:")
	opts.OnProblem = func(p migrate.Problem) { r.OnProblem(job.Address, p) }
	result.Started = time.Now()
	result.Report, err = migrate.Import(ctx, to, src, opts)
	err = copytarget.Via(r.Admin).Check(ctx, user.ID, user.Address, err)
	result.Notes = append(result.Notes, warnings...)
	if err == nil && !opts.DryRun && result.Imported > 0 {
		r.teachFilter(ctx, user, result)
	}
	user.Bytes += result.Bytes
	if !opts.DryRun && result.Deleted > 0 {
		if after, err := ops.UserShow.Call(ctx, r.Admin, admin.Name{Name: user.Address}); err == nil {
			user.Bytes = after.Bytes
		}
	}
	result.User = user
	return err
}

// teachFilter lets the spam filter learn from an account after a pass. A failure does not fail the import.
// It is noted only if there was spam to learn, because otherwise the operator has nothing to make up for.
func (r *run) teachFilter(ctx context.Context, user admin.User, result *Result) {
	n, err := ops.SpamLearn.Call(ctx, r.Admin, admin.SpamLearnRequest{Name: user.Address})
	hasJunk := slices.ContainsFunc(result.Folders, func(f migrate.FolderReport) bool {
		return f.Imported > 0 && mailbox.LikelyUse(&storage.Mailbox{Name: f.Name}) == storage.Junk
	})
	switch {
	case err != nil && hasJunk:
		result.Notes = append(result.Notes, fmt.Sprintf("the spam filter did not learn from this mail (%v); to teach it, run `covey spam train --all`", err))
	case err == nil && n.Spam > 0:
		result.Notes = append(result.Notes, fmt.Sprintf("the spam filter learned %d good and %d spam messages", n.Good, n.Spam))
	}
}

// options returns the options for a pass, with the functions by which it queries the node.
func (r *run) options(user admin.User) migrate.Options {
	opts := r.Options
	opts.Folder, opts.OnProgress, opts.Migrating = r.selects, r.NewProgress(), user.Migrating
	opts.Retention = func(ctx context.Context) (storage.Retention, error) {
		settings, err := ops.ClusterSet.Call(ctx, r.Admin, admin.Settings{})
		if err != nil || settings.KeepDeleted == nil || *settings.KeepDeleted <= 0 {
			return storage.Retention{}, err
		}
		return storage.Retention{Time: time.Now(), Limit: user.Quota}, nil
	}
	opts.SieveExtensions = func(ctx context.Context) (string, error) {
		settings, err := ops.ClusterSet.Call(ctx, r.Admin, admin.Settings{})
		return settings.SieveExtensions, err
	}
	opts.SetMigrating = func(ctx context.Context, on bool) error {
		// After a removal, the address may belong to another account.
		if err := copytarget.Via(r.Admin).Check(ctx, user.ID, user.Address, nil); err != nil {
			return err
		}
		_, err := ops.UserSet.Call(ctx, r.Admin, admin.UserRequest{Address: user.Address, Migrating: &on})
		return err
	}
	opts.MigrationID = func(ctx context.Context) (string, error) {
		now, err := ops.UserShow.Call(ctx, r.Admin, admin.Name{Name: user.Address})
		return now.MigrationID, err
	}
	return opts
}

// selects reports whether a source folder is to be imported.
func (r *run) selects(folder string) bool {
	return !slices.ContainsFunc(r.Exclude, func(name string) bool { return strings.HasPrefix(folder+"/", strings.TrimSuffix(name, "/")+"/") })
}
