package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/calendar/objectfile"
	"github.com/covey-mail/covey/migrate/export"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

type exportCmd struct {
	dataFlags
	Address string  `arg:"" help:"Address of the account, or id:N, or a domain to export all its accounts and aliases. A removed account can only be specified by its ID."`
	Path    string  `arg:"" help:"New or empty directory, or an incomplete export of the same domain, which is replaced. With --folder, it can also be a new file that ends in .mbox."`
	Format  *string `enum:"maildir,mbox" help:"Format: maildir, with Dovecot's UID lists, or mbox (default: mbox if the path ends in .mbox, otherwise maildir)." placeholder:"FORMAT"`
	Folder  string  `help:"Export only this folder and its subfolders." placeholder:"NAME"`
	From    string  `help:"Export from the backup in this directory or at s3://BUCKET/PREFIX. No node is needed." placeholder:"DEST"`
	At      timeArg `help:"With --from, use the last backup that started at or before this time, or this long ago (default: the latest)." placeholder:"TIME"`
	Cluster string  `help:"With --from, use the runs of this cluster, as shown by covey backup list (default: the running cluster, or else the cluster of the latest run)." placeholder:"ID"`
	repositoryFlags

	backup time.Time // the start of the backup run that is being read
}

// An exportResult is the output of covey export.
type exportResult struct {
	Address string        `json:"address"`
	Path    string        `json:"path"`
	Format  export.Format `json:"format"`
	Backup  time.Time     `json:"backup,omitzero"` // when the backup run started
	export.Report
	Collections objectfile.Exported `json:"collections,omitzero"`
}

func (c *exportCmd) format() export.Format {
	switch {
	case c.Format != nil:
		return export.Format(*c.Format)
	case strings.HasSuffix(c.Path, ".mbox"):
		return export.Mbox
	}
	return export.Maildir
}

// Run exports from a backup, from the running node, or else from the data directory.
func (c *exportCmd) Run(ctx context.Context, io stdio) error {
	if err := checkAddressFirst(c.Address, c.Path); err != nil {
		return err
	}
	if c.From != "" && c.namesDomain() {
		return usageError("--from applies only to the export of one account")
	}
	if c.From != "" {
		return c.fromBackup(ctx, io)
	}
	if c.At != (timeArg{}) || c.Cluster != "" || c.repositoryFlags != (repositoryFlags{}) {
		return usageError("--at, --cluster, --key-file and --s3-endpoint apply to a backup: specify it with --from DEST")
	}
	if c.namesDomain() {
		return c.exportDomain(ctx, io)
	}
	dir, err := c.dir()
	if err != nil {
		return err
	}
	if !node.Runs(dir) {
		return withOwnerHint(c.fromStopped(ctx, io, dir), dir)
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	a, err := c.choose(ops.FindAccount.Call(ctx, client, admin.Name{Name: c.Address}))
	if err != nil {
		return err
	}
	if _, err := ops.UserExport.Call(ctx, client, ops.ExportRequest{Address: a.Address, ID: a.ID}); err != nil {
		io.warn("the export is not recorded in the audit log: %v", err) // an older node can still export
	}
	return c.write(ctx, io, a, nodeExportSource(transfer.NewClient(client.Transfer), transfer.Account{ID: a.ID, Shard: a.Shard}))
}

func (c *exportCmd) fromBackup(ctx context.Context, io stdio) error {
	repository, err := openRepository(ctx, io, c.From, c.repositoryFlags, c.dataFlags)
	if err != nil {
		return err
	}
	run, err := repository.ChooseRun(ctx, backup.Choice{At: c.At.at(time.Now()), Cluster: c.Cluster, Prefer: runningClusters(ctx, c.dataFlags)})
	if err == nil {
		err = announceCluster(ctx, io, repository, run.Info())
	}
	if err != nil {
		return err
	}
	release, err := protectRun(ctx, io, run)
	if err != nil {
		return err
	}
	defer release()
	owners, err := run.FindAccounts(ctx, c.Address)
	var found admin.Found
	for _, o := range owners {
		if a := (admin.Account{Address: o.Address, ID: o.ID, Shard: o.Shard, Removed: o.Removed}); o.Removed.IsZero() {
			found.Current = &a
		} else {
			found.Removed = append(found.Removed, a)
		}
	}
	a, err := c.choose(found, err)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(c.Address, "id:") && c.hasNewOwner(ctx, a, run.Info().Cluster.String()) {
		return fmt.Errorf("%s has had a different owner since that backup; to export the previous owner's mail, specify id:%d", c.Address, a.ID)
	}
	c.recordBackupExport(ctx, a, run.Info().ID)
	c.backup = run.Info().Started
	source, err := backupExportSource(ctx, run, transfer.Account{ID: a.ID, Shard: a.Shard})
	if err != nil {
		return err
	}
	return c.write(ctx, io, a, source)
}

// recordBackupExport adds an entry to the audit log if a node is running here, which such an export does not need.
func (c *exportCmd) recordBackupExport(ctx context.Context, a admin.Account, run string) {
	ctx, cancel := context.WithTimeout(ctx, settingTimeout)
	defer cancel()
	_, _ = call(ctx, c.dataFlags, ops.UserExport, ops.ExportRequest{Address: a.Address, ID: a.ID, Run: run})
}

// hasNewOwner reports whether the cluster that made a backup is running here, and has since given
// a's address to another account.
func (c *exportCmd) hasNewOwner(ctx context.Context, a admin.Account, cluster string) bool {
	ctx, cancel := context.WithTimeout(ctx, settingTimeout)
	defer cancel()
	found, err := call(ctx, c.dataFlags, ops.FindAccount, admin.Name{Name: c.Address})
	if err != nil || found.Current == nil || found.Current.ID == a.ID {
		return false
	}
	status, err := call(ctx, c.dataFlags, ops.NodeStatus, admin.Empty{})
	return err != nil || status.Cluster == cluster || status.Recovered
}

func (c *exportCmd) fromStopped(ctx context.Context, io stdio, dir string) error {
	stopped, err := node.OpenStopped(ctx, dir)
	if cause := err; errors.Is(cause, core.Corrupt) {
		if stopped, err = node.SalvageStopped(ctx, dir); err == nil {
			io.warn("the directory database is damaged, so an address may be unknown or select its previous owner: %v", cause)
		}
	}
	if err != nil {
		return err
	}
	defer stopped.Close()
	a, err := c.choose(stopped.FindAccount(ctx, c.Address))
	if err != nil {
		return err
	}
	client, replicated, err := stopped.Client(ctx, a.Shard)
	if errors.Is(err, core.Corrupt) {
		return c.salvage(ctx, io, stopped, a, err)
	}
	if err != nil {
		return err
	}
	if replicated {
		io.warn("the node is not running, so the export lacks anything that other nodes accepted without it")
	}
	return c.write(ctx, io, a, nodeExportSource(client, transfer.Account{ID: a.ID, Shard: a.Shard}))
}

// salvage exports an account of a shard that failed to load with the given cause. It always returns an error.
func (c *exportCmd) salvage(ctx context.Context, io stdio, stopped *node.Stopped, a admin.Account, cause error) error {
	client, err := stopped.Salvage(ctx, a.Shard)
	if err != nil {
		return withBackupHint(a, err)
	}
	err = c.write(ctx, io, a, nodeExportSource(client, transfer.Account{ID: a.ID, Shard: a.Shard}))
	return errors.Join(err, fmt.Errorf("the export may lack the latest changes, because the end of the log cannot be applied: %w", cause))
}

// withBackupHint adds advice to an error that means that none of an account's mail can be read.
func withBackupHint(a admin.Account, err error) error {
	if !errors.Is(err, core.Corrupt) {
		return err
	}
	return fmt.Errorf("the mail of %s cannot be read: %w; export it from another node, or from a backup with --from and --at", a.Address, err)
}

// choose returns the account to export. An address never selects a removed account, whose mail may
// be another person's than the operator expects.
func (c *exportCmd) choose(found admin.Found, err error) (admin.Account, error) {
	switch {
	case err != nil:
		return admin.Account{}, err
	case found.Current != nil:
		return *found.Current, nil
	case len(found.Removed) == 0:
		return admin.Account{}, fmt.Errorf("unknown account %s", c.Address)
	case strings.HasPrefix(c.Address, "id:"):
		return found.Removed[0], nil
	}
	var owners []string
	for _, a := range found.Removed {
		owners = append(owners, fmt.Sprintf("id:%d (removed %s)", a.ID, a.Removed.Local().Format(time.DateTime)))
	}
	return admin.Account{}, fmt.Errorf("%s has been removed; to export its mail, specify the account by ID: %s", c.Address, strings.Join(owners, ", "))
}

func (c *exportCmd) write(ctx context.Context, io stdio, a admin.Account, source exportSource) error {
	terminal, interval, last := isTerminal(io.err), progressInterval, time.Now()
	if terminal {
		interval = 200 * time.Millisecond
	}
	var objects objectfile.Exported
	addObjects := func(root *os.Root) (err error) {
		objects, err = objectfile.Export(ctx, source.objects, root)
		return err
	}
	report, err := export.Run(ctx, source.mail, c.Path, export.Options{Format: c.format(), Folder: c.Folder, AddFiles: addObjects, Progress: func(done, total int) {
		if time.Since(last) < interval {
			return
		}
		last = time.Now()
		if text := fmt.Sprintf("%d of %s", done, plural(max(done, total), "message")); terminal {
			io.redraw(text)
		} else {
			fmt.Fprintln(io.err, text)
		}
	}})
	if terminal {
		io.redraw("")
	}
	if err != nil {
		return withBackupHint(a, err)
	}
	if c.JSON {
		err = io.json(exportResult{a.Address, c.Path, c.format(), c.backup, report, objects})
	} else {
		err = printExport(io, exportResult{a.Address, c.Path, c.format(), c.backup, report, objects})
	}
	if err == nil && len(report.Failures) > 0 {
		err = errors.New("some mail could not be read: if it was moved or deleted meanwhile, export again; if it is corrupt, export from another node or backup")
	}
	if err == nil && objects.Failed > 0 {
		err = errors.New("some events or contacts could not be read: export again, or from another node or backup")
	}
	return err
}

func printExport(io stdio, r exportResult) error {
	var rows [][]string
	for _, f := range r.Folders {
		rows = append(rows, []string{f.Name, strconv.Itoa(f.Exported), strconv.Itoa(f.Failed)})
	}
	if err := io.table("folder exported failed", rows); err != nil {
		return err
	}
	for _, note := range r.Notes {
		io.warn("%s", note)
	}
	for _, f := range r.Failures {
		outcome := "not exported"
		if f.Salvaged {
			outcome = "salvaged"
		}
		fmt.Fprintf(io.out, "%s: %s: %s\n", outcome, strings.TrimSuffix(f.Folder+", "+f.Message, ", "), oneLine(f.Error))
	}
	printOmissions(io, "not exported", r.Collections.Omissions)
	for _, f := range r.Collections.Files {
		fmt.Fprintf(io.out, "exported %s of %s %q to %s\n", plural(f.Exported, "item"), f.Kind, f.Title, f.Path)
	}
	if !r.Backup.IsZero() {
		fmt.Fprintf(io.out, "read from the backup of %s\n", r.Backup.Local().Format(time.DateTime))
	}
	layout := "a directory with one mbox file per folder"
	if r.Format == export.Maildir {
		layout = "a Maildir directory with one file per message"
	} else if info, err := os.Stat(r.Path); err == nil && !info.IsDir() {
		layout = "an mbox file"
	}
	_, err := fmt.Fprintf(io.out, "exported %s (%s) of %s to %s, %s; %d failed\n", plural(r.Exported, "message"), formatSize(r.Bytes), r.Address, r.Path, layout, r.Failed)
	return err
}
