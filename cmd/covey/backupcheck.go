package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/folder"
)

// existingBackupFlags select a repository for the commands that need no running node.
type existingBackupFlags struct {
	dataFlags
	From string `help:"Directory or s3://BUCKET/PREFIX (default: the destination stored by covey backup set)." placeholder:"DEST" xor:"dest"`
	To   string `help:"The same as --from." placeholder:"DEST" xor:"dest"`
	repositoryFlags
}

// with calls fn with the open repository.
func (f *existingBackupFlags) with(ctx context.Context, io stdio, fn func(*destination, *backup.Repository) error) error {
	d, err := f.locate(ctx, io, cmp.Or(f.From, f.To), f.dataFlags)
	if err != nil {
		return err
	}
	defer backups.CloseStore(d.store)
	repo, err := d.open(ctx)
	if err != nil {
		return err
	}
	return fn(d, repo)
}

type backupListCmd struct{ existingBackupFlags }

// Run prints the runs, oldest first.
func (c *backupListCmd) Run(ctx context.Context, io stdio) error {
	return c.with(ctx, io, func(_ *destination, repo *backup.Repository) error {
		runs, err := repo.Runs(ctx)
		if err != nil {
			return err
		}
		damaged, err := repo.DamagedRuns(ctx)
		if err != nil {
			return err
		}
		list, rows, corrupt := []backupRun{}, [][]string{}, 0
		for _, r := range runs {
			run := describeRun(r)
			run.Damaged = damaged[r.ID]
			list = append(list, run)
			if r.TooNew() {
				rows = append(rows, []string{r.ID, r.Started.Local().Format(time.RFC3339), "-", "-", "-", "-", "-", "-", "needs a newer version of Covey"})
				continue
			}
			if r.Err != nil {
				corrupt++
				rows = append(rows, []string{r.ID, "-", "-", "-", "-", "-", "-", "-", r.Err.Error()})
				continue
			}
			state := "complete"
			if run.Damaged {
				state = "damaged: see covey backup verify"
			} else if r.Unreadable > 0 {
				state = "lacks " + plural(r.Unreadable, "unreadable message")
			}
			rows = append(rows, []string{
				r.ID, r.Started.Local().Format(time.RFC3339), ageText(r.Finished.Sub(r.Started)), strconv.FormatInt(r.Accounts, 10),
				strconv.FormatInt(r.Messages, 10), formatSize(r.Bytes), formatSize(r.Written), r.Cluster.String()[:shortClusterID], state,
			})
		}
		if c.JSON {
			err = io.json(list)
		} else {
			err = io.table("run started took accounts messages size written cluster state", rows)
		}
		if err == nil && corrupt > 0 {
			err = fmt.Errorf("%s cannot be read: run `covey backup verify`", plural(corrupt, "run"))
		}
		return err
	})
}

const shortClusterID = 8 // hexadecimal digits

type backupVerifyCmd struct {
	existingBackupFlags
	RunID string `name:"run" help:"Check only this run (default: all)." placeholder:"ID"`
	Quick bool   `help:"Check that every pack exists and has the right size, without reading the messages."`
}

// A backupReport is the JSON form of a backup.Report.
type backupReport struct {
	Runs     int             `json:"runs"`
	Objects  int             `json:"objects"`
	Bytes    int64           `json:"bytes"`
	Problems []backupProblem `json:"problems"`
	Warnings []string        `json:"warnings,omitempty"`
}

type backupProblem struct {
	Object    string   `json:"object"`
	Reason    string   `json:"reason"`
	Redundant bool     `json:"redundant"` // another copy is intact
	Accounts  []string `json:"accounts"`
	Other     []string `json:"other,omitempty"` // affected data that belongs to no account
	Messages  int64    `json:"messages"`
	Runs      []string `json:"runs"`
}

// Run checks the repository, and fails if anything is corrupt or missing.
func (c *backupVerifyCmd) Run(ctx context.Context, io stdio) error {
	defer limitBackupHeap(io.env)()
	return c.with(ctx, io, func(d *destination, repo *backup.Repository) error {
		progress := newBackupProgress(io)
		started, opts := time.Now(), backup.VerifyOptions{Run: c.RunID, Quick: c.Quick, Progress: progress.show}
		latest, inUse := c.latestRun(ctx, d, repo)
		opts.Latest = latest
		found, err := repo.Verify(ctx, opts)
		progress.clear()
		if err != nil {
			return err
		}
		// One intact run says nothing about the others.
		if inUse && (len(found.Problems) > 0 || c.RunID == "" && found.Runs > 0) {
			v := backups.Verification(d.target.Destination, repo.ID(), opts, found)
			v.Started, v.Finished = started, time.Now()
			c.report(ctx, io, v)
		}
		report := backupReport{found.Runs, found.Objects, found.Bytes, []backupProblem{}, found.Warnings}
		for _, p := range found.Problems {
			report.Problems = append(report.Problems, backupProblem{p.Object, p.Reason, p.Redundant, p.Accounts, p.Other, p.Messages, p.Runs})
		}
		if c.JSON {
			err = io.json(report)
		} else {
			report.print(io)
		}
		switch {
		case err != nil:
			return err
		case len(report.Problems) > 0:
			return fmt.Errorf("%s in %s: see \"Checking and pruning backups\" in docs/guides/backup.md", plural(len(report.Problems), "corrupt or missing object"), d.store)
		case report.Runs == 0:
			return fmt.Errorf("%s has no completed run that this version can read, so there is nothing to restore", d.store)
		}
		return nil
	})
}

// latestRun reports whether a node is running whose cluster backs up to the repository, and returns
// the cluster's last run there, if it knows it.
func (c *backupVerifyCmd) latestRun(ctx context.Context, d *destination, repo *backup.Repository) (id string, inUse bool) {
	ctx, cancel := context.WithTimeout(ctx, settingTimeout)
	defer cancel()
	status, _ := call(ctx, c.dataFlags, ops.BackupShow, admin.Empty{}) // the command needs no node
	if d.target.Repository != "" && d.target.Repository != repo.ID() {
		return "", false
	}
	if good := status.LastGood; good != nil && path.Clean(good.Destination) == path.Clean(d.target.Destination) {
		switch good.Repository { // removable disks can take turns at one path
		case repo.ID():
			return good.Run, true
		case "":
			return "", true
		}
	}
	return "", d.target.Repository != ""
}

// report records a verification in the cluster for covey status.
func (c *backupVerifyCmd) report(ctx context.Context, io stdio, v admin.BackupVerification) {
	client, err := c.client()
	if err == nil {
		defer client.Close()
		err = reportBackup(ctx, client, admin.BackupOutcome{Destination: v.Destination, Verification: &v})
	}
	if err != nil {
		io.warn("covey status will not show the result of this verification: %v", err)
	}
}

func (r backupReport) print(io stdio) {
	for _, p := range r.Problems {
		fmt.Fprintf(io.out, "%s is %s\n", oneLine(p.Object), oneLine(p.Reason))
		if p.Redundant {
			fmt.Fprintln(io.out, "  no mail is affected")
		}
		if len(p.Runs) > 0 {
			fmt.Fprintf(io.out, "  runs: %s\n", strings.Join(p.Runs, ", "))
		}
		if p.Messages > 0 {
			fmt.Fprintf(io.out, "  messages: %d\n", p.Messages)
		}
		for _, a := range p.Accounts {
			fmt.Fprintf(io.out, "  account: %s\n", oneLine(a))
		}
		for _, other := range p.Other {
			fmt.Fprintf(io.out, "  also affected: %s\n", other)
		}
	}
	for _, w := range r.Warnings {
		fmt.Fprintf(io.out, "warning: %s\n", oneLine(w))
	}
	verdict := "no problems found"
	if len(r.Problems) > 0 {
		verdict = plural(len(r.Problems), "problem")
	}
	fmt.Fprintf(io.out, "checked %s, %s, %s: %s\n", plural(r.Runs, "run"), plural(r.Objects, "object"), formatSize(r.Bytes), verdict)
}

type backupPruneCmd struct {
	existingBackupFlags
	Keep     string `help:"Runs to keep, such as 30d or 2d,daily=30d,weekly=26w (default: the retention stored by covey backup set, or else every run)." placeholder:"RETENTION"`
	Cluster  string `help:"Remove runs of this cluster, as shown by covey backup list (default: the cluster of the data directory)." placeholder:"ID"`
	DryRun   bool   `help:"Show what would be removed, without changing anything."`
	Thorough bool   `help:"Rewrite every pack that holds deleted mail, however little."`
	Damaged  bool   `help:"Also remove the runs that use a file that is known to be corrupt or missing, except the newest run."`
	Force    bool   `help:"Prune even if the repository is damaged. Mail that only the damaged runs refer to is deleted."`
}

// A backupPruned is the JSON form of a backup.PruneResult.
type backupPruned struct {
	Removed   []string `json:"removed"`
	Kept      int      `json:"kept"`
	Deleted   int      `json:"deleted_objects"`
	Rewritten int      `json:"rewritten_packs"`
	Freed     int64    `json:"freed"`
	DryRun    bool     `json:"dry_run"`
}

// Run removes old runs of one cluster.
func (c *backupPruneCmd) Run(ctx context.Context, io stdio) error {
	defer limitBackupHeap(io.env)()
	return c.with(ctx, io, func(d *destination, repo *backup.Repository) error {
		progress := newBackupProgress(io)
		opts := backup.PruneOptions{DryRun: c.DryRun, Thorough: c.Thorough, Force: c.Force, Progress: progress.show}
		if d.stored.Inherited && c.Cluster == "" {
			return errors.New(inheritedAdvice)
		}
		var err error
		if opts.Keep, err = c.retention(io, d); err != nil {
			return err
		}
		if opts.Cluster, err = c.chooseCluster(ctx, io, repo); err != nil {
			return err
		}
		if c.Damaged {
			found, err := repo.Verify(ctx, backup.VerifyOptions{Quick: true, Progress: progress.show})
			if err != nil {
				return err
			}
			for _, p := range found.Problems {
				opts.Remove = append(opts.Remove, p.Runs...)
			}
			opts.Remove = slices.Compact(slices.Sorted(slices.Values(opts.Remove)))
		}
		result, err := whenUnlocked(ctx, io, func() (*backup.PruneResult, error) { return repo.Prune(ctx, opts) })
		progress.clear()
		if err != nil {
			return err
		}
		d.warnVersioning(ctx, io)
		if result.Spared != "" {
			io.warn("keeping run %s, because all later runs are damaged or incomplete: run `covey backup run`; "+
				"if it reports unreadable mail, repair or delete that mail (see `covey check`), and run it again", result.Spared)
		}
		for _, id := range result.Protected {
			io.warn("keeping run %s, because it is being restored", id)
		}
		if c.JSON {
			return io.json(backupPruned{append([]string{}, result.Removed...), result.Kept, result.Deleted, result.Rewritten, result.Freed, c.DryRun})
		}
		remove, free := "removed", "freed"
		if c.DryRun {
			remove, free = "would remove", "free"
		}
		for _, id := range result.Removed {
			fmt.Fprintf(io.out, "%s run %s\n", remove, id)
		}
		_, err = fmt.Fprintf(io.out, "%s %s and %s %s; %s left\n", remove, plural(len(result.Removed), "run"), free, formatSize(result.Freed), plural(result.Kept, "run"))
		return err
	})
}

// retention has no built-in default, which could be shorter than a setting that is out of reach.
func (c *backupPruneCmd) retention(io stdio, d *destination) (backup.Retention, error) {
	switch {
	case c.Keep != "":
		return backup.ParseRetention(c.Keep)
	case d.stored.Setting != nil:
		return backup.ParseRetention(d.stored.Setting.Keep)
	}
	fmt.Fprintln(io.err, "keeping every run; to remove old runs, specify --keep")
	return backup.Retention{All: math.MaxInt64}, nil
}

// chooseCluster returns the cluster whose runs may be removed. A machine with a node prunes only
// that node's cluster, even while it is stopped, so that a rehearsal cannot remove production's runs.
func (c *backupPruneCmd) chooseCluster(ctx context.Context, io stdio, repo *backup.Repository) (id [16]byte, err error) {
	want := strings.ToLower(c.Cluster)
	if want == "" {
		if want, err = localCluster(c.dataFlags); err != nil {
			return id, fmt.Errorf("%w; specify whose runs to remove with --cluster ID", err)
		}
	}
	runs, err := repo.Runs(ctx)
	if err != nil {
		return id, err
	}
	var matches, others []string
	for _, r := range runs {
		list, name := &others, r.Cluster.String()
		if strings.HasPrefix(name, want) {
			list = &matches
		}
		if r.Err == nil && !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
	}
	switch {
	case len(matches) > 1:
		return id, fmt.Errorf("the repository has runs of several clusters (%s): specify one with --cluster ID", strings.Join(matches, ", "))
	case len(matches) == 0 && c.Cluster != "":
		return id, fmt.Errorf("the repository has no runs of cluster %s: see `covey backup list`", c.Cluster)
	case len(matches) == 1:
		_, err = hex.Decode(id[:], []byte(matches[0]))
	}
	for _, name := range others {
		fmt.Fprintf(io.err, "keeping the runs of another cluster; to prune them, specify --cluster %s\n", name[:shortClusterID])
	}
	return id, err
}

// localCluster returns the ID of the cluster in the data directory, or "" if there is no node.
func localCluster(f dataFlags) (string, error) {
	dir, err := f.dir()
	if errors.Is(err, errNoDataDir) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(dir, "node.toml"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	var self folder.Identity
	if err == nil {
		err = toml.Unmarshal(text, &self)
	}
	return self.Cluster, err
}
