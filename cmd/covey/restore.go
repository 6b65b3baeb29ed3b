package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/transfer"

	core "github.com/covey-mail/covey"
)

type restoreCmd struct {
	dataFlags
	From string `help:"Directory or s3://BUCKET/PREFIX that holds the backup (default for a running cluster: the destination set with covey backup set)." placeholder:"DEST"`
	repositoryFlags
	At      runArg `help:"Use the last run that started at or before this time (such as 2026-01-31T15:04), or this long ago (such as 2d), or the run with this ID (default: the latest)." placeholder:"TIME"`
	Cluster string `help:"Use the runs of this cluster, as shown by covey backup list (default: the running cluster, or else the cluster of the latest run)." placeholder:"ID"`
	Shards  *int   `help:"Number of mailbox shards of the new cluster (default: as in the backup)." placeholder:"N"`

	Account string `help:"Restore this account, given as an address or id:N, into the running cluster. Mail that it already has is skipped." placeholder:"ADDRESS"`
	Folder  string `help:"With --account: restore only this folder and its subfolders." placeholder:"NAME"`
	Message string `help:"With --account: restore only the message with this Message-ID or, together with --folder, this UID." placeholder:"ID"`
	Into    string `help:"With --account: restore into this address instead. Required for the mail of an address's previous owner." placeholder:"ADDRESS"`
	Yes     bool   `help:"With --account: confirm bringing back an account from before its domain was added, which may be a former customer's. Required if the domain has a plan."`

	LostShards bool `help:"Restore the shards that had no survivor in covey cluster recover, into the running cluster."`
	DryRun     bool `help:"Show what would be restored, and change nothing."`
}

// Validate is called by kong to check the command line.
func (c *restoreCmd) Validate() error {
	whole := c.Account == "" && !c.LostShards
	switch {
	case c.Account == "" && c.Folder+c.Message+c.Into != "":
		return errors.New("--folder, --message and --into require --account")
	case c.Account != "" && c.LostShards:
		return errors.New("--account and --lost-shards cannot be combined")
	case c.Cluster != "" && c.At.id != "":
		return errors.New("--cluster cannot be combined with a run ID")
	case c.Shards != nil && !whole:
		return errors.New("--shards applies only to restoring a whole cluster")
	case c.Shards != nil && (*c.Shards < 1 || *c.Shards > folder.MaxShards):
		return fmt.Errorf("--shards must be from 1 to %d", folder.MaxShards)
	case whole && c.From == "":
		return errors.New("specify the backup with --from DEST")
	}
	return nil
}

// Soft limits of the Go heap. A full restore includes a node, and so may use more.
const (
	restoreHeap       = 120 << 20
	restoreClientHeap = 100 << 20
)

// Run restores a whole cluster, lost shards, or one account.
func (c *restoreCmd) Run(ctx context.Context, io stdio) error {
	src, err := c.openRun(ctx, io)
	if err != nil {
		return err
	}
	if !c.DryRun {
		release, err := protectRun(ctx, io, src)
		if err != nil {
			return err
		}
		defer release()
	}
	heap := int64(restoreHeap)
	if c.Account != "" || c.LostShards {
		heap = restoreClientHeap
	}
	defer limitHeap(io.env, heap/5*8)()
	var tuner sync.WaitGroup
	defer tuner.Wait()
	tuning, stop := context.WithCancel(ctx)
	defer stop()
	tuner.Go(func() { newGCTuner().run(tuning, io.env) })
	switch {
	case c.Account != "":
		return c.restoreAccount(ctx, io, src)
	case c.LostShards:
		return c.restoreLostShards(ctx, io, src)
	}
	return c.restoreCluster(ctx, io, src)
}

// A runArg selects a backup run by time or by ID.
type runArg struct {
	timeArg
	id string
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *runArg) UnmarshalText(b []byte) error {
	if strings.Contains(string(b), "Z-") {
		r.id = string(b)
		return nil
	}
	return r.timeArg.UnmarshalText(b)
}

func (c *restoreCmd) openRun(ctx context.Context, io stdio) (src *backup.Reader, err error) {
	repo, err := openRepository(ctx, io, c.From, c.repositoryFlags, c.dataFlags)
	if err != nil {
		return nil, err
	}
	if c.At.id != "" {
		src, err = repo.OpenRunID(ctx, c.At.id)
	} else {
		src, err = repo.ChooseRun(ctx, backup.Choice{At: c.At.at(time.Now()), Cluster: c.Cluster, Prefer: runningClusters(ctx, c.dataFlags)})
	}
	if err != nil {
		return nil, err
	}
	return src, announceCluster(ctx, io, repo, src.Info())
}

// A restoredRun identifies the run that a restore used, in JSON output.
type restoredRun struct {
	Run     string    `json:"run"`
	Cluster string    `json:"cluster"`
	Started time.Time `json:"started"`
	DryRun  bool      `json:"dryRun,omitempty"`
}

func (c *restoreCmd) describe(src *backup.Reader) restoredRun {
	return restoredRun{src.Info().ID, src.Info().Cluster.String(), src.Info().Started, c.DryRun}
}

// verb begins the summary of a restore.
func (r restoredRun) verb() string {
	if r.DryRun {
		return "would restore"
	}
	return "restored"
}

func (r restoredRun) String() string {
	return "the backup of " + r.Started.Local().Format("2006-01-02 15:04:05 MST")
}

// A clusterRestore is the result of restoring a whole cluster or its lost shards.
type clusterRestore struct {
	restoredRun
	Data       string         `json:"data,omitempty"`
	Shards     int            `json:"shards,omitempty"`
	LostShards []core.ShardID `json:"lostShards,omitempty"`
	restore.Report
}

func (c *restoreCmd) restoreCluster(ctx context.Context, io stdio, src *backup.Reader) error {
	cfg, err := c.source().load()
	if err != nil {
		return err
	}
	result := clusterRestore{restoredRun: c.describe(src), Data: absolute(cfg.Node.Data), Shards: src.Shards()}
	if c.Shards != nil {
		result.Shards = *c.Shards
	}
	progress := newBackupProgress(io)
	result.Report, err = node.Restore(ctx, src, node.RestoreOptions{
		Data: result.Data, Shards: result.Shards, Limits: cfg.Limits, DryRun: c.DryRun, Progress: progress.show,
	})
	progress.clear()
	switch {
	case errors.Is(err, core.Exists) && hasNode(result.Data):
		return fmt.Errorf("%w; to restore into the cluster that it belongs to, use --account or --lost-shards", err)
	case errors.Is(err, core.Exists), errors.Is(err, node.ErrLocked), c.DryRun && err != nil:
		return err
	case c.DryRun:
		info := src.Info()
		result.Report = restore.Report{Messages: info.Messages, Bytes: info.Bytes, Queued: info.Queued, Problems: []restore.Problem{}}
		if result.Accounts, err = restore.CountAccounts(ctx, src); err != nil {
			return err
		}
		return c.reportCluster(io, result, "")
	}
	keepOwner(io, result.Data)
	if err != nil {
		return fmt.Errorf("%w; the restore is incomplete: run the same command again", interrupted(ctx, err))
	}
	awaitNextSecond(ctx, result.Began)
	return c.reportCluster(io, result, c.afterRestore(cfg))
}

// awaitNextSecond waits until the second of t is over. New UIDVALIDITY values come from the clock, so
// two restores of one backup must not begin in the same second.
func awaitNextSecond(ctx context.Context, t time.Time) {
	ctxtime.Sleep(ctx, min(time.Until(t.Truncate(time.Second).Add(time.Second)), time.Second))
}

func (c *restoreCmd) afterRestore(cfg node.Config) string {
	data := absolute(cfg.Node.Data)
	flag := ""
	if data != c.source().standard.data {
		flag = " --data " + shellQuote(data)
	}
	src := c.source()
	if src.ignoresStandardFile(data) {
		src.file = src.standard.file
	}
	start, startNotes := src.startHint(data), ""
	if strings.HasPrefix(start, "covey serve --data") {
		startNotes = "     Add --config FILE to use your configuration, which is not part of the backup.\n"
	}
	if flag != "" {
		startNotes += "     To rehearse next to a live node, use other ports and not that node's configuration:\n" +
			"       covey serve" + flag + " --port-offset 20000\n"
	}
	text := fmt.Sprintf(`
The new cluster holds all outbound mail, and its backups are paused. Next:
  1. Start the node: %s
%[5]s  2. Join other nodes as usual, with empty data directories and a copy of %[2]s.
Unless this is a rehearsal:
  3. Review covey queue list%[3]s, which may include mail that was already sent. Then run: covey queue release --all%[3]s
  4. If backups were scheduled, run: covey backup set --resume%[3]s
Every folder has a new UIDVALIDITY. %[4]s
`, start, filepath.Join(data, "cluster.secret"), flag, cacheWarning, startNotes)
	if file := cfg.Cluster.SecretFile; file != "" {
		text += fmt.Sprintf("The DKIM keys need the backup's secret. If %s is missing or has another, replace it with that copy, or see covey help secret restore.\n", file)
	}
	if info, err := os.Stat(data); err == nil && os.Geteuid() == 0 {
		if uid, _ := ownerOf(info); uid == 0 {
			text += fmt.Sprintf("The files belong to root. If the node runs as another user, first run: chown -R USER: %s\n", shellQuote(data))
		}
	}
	return text
}

func (c *restoreCmd) restoreLostShards(ctx context.Context, io stdio, src *backup.Reader) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	status, err := ops.NodeStatus.Call(ctx, client, admin.Empty{})
	if err != nil {
		return err
	}
	if len(status.LostShards) == 0 {
		return errors.New("no shard is lost: --lost-shards is for shards that had no surviving replica in covey cluster recover")
	}
	recreate := func(r admin.ShardRequest) func(context.Context, core.ShardID) error {
		return func(ctx context.Context, id core.ShardID) error {
			r.Shard = id
			_, err := ops.ShardRecreate.Call(ctx, client, r)
			return err
		}
	}
	result, progress := clusterRestore{restoredRun: c.describe(src), LostShards: status.LostShards}, newBackupProgress(io)
	result.Report, err = restore.Shards(ctx, src, restore.LostShards{
		IDs: status.LostShards, Directory: client.DumpDirectory, Mail: transfer.NewClient(client.Transfer).ForLostShards(),
		Survivors: transfer.NewClient(client.Transfer),
		Prepare:   recreate(admin.ShardRequest{StayLost: true}), Open: recreate(admin.ShardRequest{}), DryRun: c.DryRun,
	}, progress.show)
	progress.clear()
	if errors.Is(err, core.Invalid) || c.DryRun && err != nil {
		return err
	} else if err != nil {
		return fmt.Errorf("%w; the shards that covey status shows as lost stay closed: run the same command again", interrupted(ctx, err))
	}
	advice := ""
	if !c.DryRun {
		advice = c.advice("The accounts there receive mail again. Their restored outbound messages are held, because they may already have been sent: see covey queue list.\n")
	}
	return c.reportCluster(io, result, advice)
}

func (c *restoreCmd) reportCluster(io stdio, r clusterRestore, advice string) error {
	if c.JSON {
		fmt.Fprint(io.err, advice)
		if err := io.json(r); err != nil {
			return err
		}
	} else {
		where := fmt.Sprintf("%s, with %s", r.Data, plural(r.Shards, "shard"))
		if c.LostShards {
			where = cluster.ShardList(r.LostShards)
		}
		fmt.Fprintf(io.out, "%s %s, %s (%s) and %s from %s into %s\n", r.verb(), plural(r.Accounts, "account"),
			plural(r.Messages, "message"), formatSize(r.Bytes), plural(r.Queued, "queued message"), r.restoredRun, where)
		if r.NewAccounts > 0 {
			fmt.Fprintf(io.out, "not in the backup, and so without mail: %s: %s\n", plural(r.NewAccounts, "account"), oneLine(strings.Join(r.NewAddresses, ", ")))
		}
		fmt.Fprint(io.out, advice)
	}
	if len(r.Problems) == 0 {
		return nil
	}
	rows := make([][]string, len(r.Problems))
	for i, p := range r.Problems {
		rows[i] = []string{orDash(oneLine(p.Account)), oneLine(p.What), "-", oneLine(p.Reason)}
		if p.Messages > 0 {
			rows[i][2] = strconv.FormatInt(p.Messages, 10)
		}
	}
	if io.out = io.err; !c.JSON {
		fmt.Fprintln(io.err, "\nNot restored:")
		if err := io.table("account data messages reason", rows); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s, affecting at least %s; everything else was restored. An earlier run may have the missing mail: see covey restore --account with --at",
		plural(len(r.Problems)+r.OmittedProblems, "problem"), plural(r.Failed, "message"))
}
