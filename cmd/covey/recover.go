package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// recoverFlags select a node that may be running or stopped.
type recoverFlags struct {
	dataFlags
	SecretFile string `help:"File containing the cluster secret, if the node is stopped (default: the file it last used)." placeholder:"FILE"`
}

type clusterRecoverCmd struct {
	recoverFlags
	DryRun   bool `help:"Show the plan and change nothing."`
	Force    bool `help:"Recover although a majority of the nodes is reachable, if some shards have permanently lost their quorum."`
	UseMoved bool `help:"Continue a shard that would be lost from an old replica that had been moved to another node, without the mail since that move."`
	Yes      bool `help:"Do not ask for confirmation."`
}

// Run shows the plan, asks for confirmation and recovers the cluster.
func (c *clusterRecoverCmd) Run(ctx context.Context, io stdio) error {
	dir, err := c.dir()
	if err != nil {
		return err
	}
	defer keepOwner(io, dir)
	req := admin.RecoverRequest{Force: c.Force, UseMoved: c.UseMoved}
	plan, running, err := c.request(ctx, dir, req)
	if errors.Is(err, node.ErrRecoveryStarted) && !running {
		return c.report(io, admin.RecoverPlan{Started: true}, "A recovery is already prepared. "+c.startAdvice(dir))
	}
	if err != nil {
		return err
	}
	show := io
	if c.JSON {
		show.out = io.err
	}
	if !c.JSON || !c.Yes && !c.DryRun {
		if err := printRecoverPlan(show, plan); err != nil {
			return err
		}
	}
	if c.DryRun {
		return c.report(io, plan, "Dry run: nothing was changed.")
	}
	if !c.Yes {
		if err := io.confirm(ctx, "This cannot be undone."); err != nil {
			return fmt.Errorf("%w; nothing was changed (--yes skips this question)", err)
		}
	}
	req.Survivors = plan.Survivors
	if plan, running, err = c.request(ctx, dir, req); err != nil {
		return err
	}
	if !running {
		return c.report(io, plan, "The recovery is prepared. "+c.startAdvice(dir)+"\n"+c.advice(afterRecovery))
	}
	fmt.Fprintln(io.err, "the surviving nodes are restarting")
	if err := c.awaitRenewal(ctx, io, plan.Cluster, 2*time.Minute); err != nil {
		return fmt.Errorf("the recovery has started and continues in the background, but %w", err)
	}
	return c.report(io, plan, "The cluster is recovered.\n"+c.advice(afterRecovery))
}

const afterRecovery = `Next:
  1. Check covey status. It says what to do about lost shards.
  2. Review covey queue list, which may include mail that was already sent. Then run: covey queue release --all
  3. Join new, empty nodes to rebuild the replicas. If a lost node returns, merge its mail with covey cluster rejoin.
  4. If backups were scheduled, resume them with: covey backup set --resume`

func (c *recoverFlags) startAdvice(dir string) string {
	return "Start the node to finish it: " + c.source().startHint(dir)
}

func (c *recoverFlags) report(io stdio, plan admin.RecoverPlan, text string) error {
	if c.JSON {
		fmt.Fprintln(io.err, text)
		return io.json(plan)
	}
	_, err := fmt.Fprintln(io.out, text)
	return err
}

// request passes the request to the running node, or else works on its data directory.
func (c *recoverFlags) request(ctx context.Context, dir string, req admin.RecoverRequest) (plan admin.RecoverPlan, running bool, err error) {
	cfg, err := c.source().load()
	if err != nil {
		return plan, false, err
	}
	cfg.Node.Data, cfg.Cluster.SecretFile = dir, cmp.Or(c.SecretFile, cfg.Cluster.SecretFile, lastSecretFile(dir))
	if plan, err = node.Recover(ctx, cfg, req); !errors.Is(err, node.ErrLocked) {
		return plan, false, err
	}
	plan, err = call(ctx, c.dataFlags, ops.ClusterRecover, req)
	return plan, true, err
}

// lastSecretFile returns the secret file that the node used at its last start, or "" for the default.
func lastSecretFile(data string) string {
	last := lastStart(data)
	if last.SecretFile == filepath.Join(last.Data, "cluster.secret") { // the directory may have been moved
		return ""
	}
	return last.SecretFile
}

// keepOwner undoes the effect of running a command as root on a stopped node's files.
func keepOwner(io stdio, data string) {
	if err := restoreOwner(data); err != nil {
		io.warn("cannot restore the owner of files that root created in %s: %v", data, err)
	}
}

func printRecoverPlan(io stdio, plan admin.RecoverPlan) error {
	fmt.Fprintf(io.out, "Surviving nodes: %s\n\n", strings.Join(plan.Survivors, ", "))
	fmt.Fprintln(io.out, "These nodes did not respond, and will be excluded. If one still has its data, start it before you continue:")
	for _, n := range plan.Excluded {
		fmt.Fprintf(io.out, "  %s at %s\n", n.Node, orDash(oneLine(n.Address)))
	}
	fmt.Fprintln(io.out)
	risks := map[string]string{
		admin.ShardIntact:    "nothing",
		admin.ShardRecovered: "mail and changes that had not reached this replica",
		admin.ShardLost:      "all mail that is not in a backup",
	}
	var rows [][]string
	for _, s := range plan.Shards {
		accounts, risk := strconv.Itoa(s.Accounts), risks[s.Outcome]
		if s.ID == 0 && s.Outcome == admin.ShardRecovered {
			risk = "account and password changes that had not reached this replica"
		}
		if s.ID == 0 {
			accounts = "-"
		}
		rows = append(rows, []string{fmt.Sprint(s.ID), s.Outcome, orDash(s.Source), fmt.Sprint(s.LastIndex), accounts, risk})
	}
	if err := io.table("shard outcome source index accounts may_be_lost", rows); err != nil {
		return err
	}
	for _, s := range plan.Shards {
		if s.Warning != "" {
			fmt.Fprintf(io.out, "\nShard %d: %s.\nCopy the data directories first; see docs/guides/damage.md.\n", s.ID, oneLine(s.Warning))
		}
		if s.MovedFrom != "" {
			fmt.Fprintf(io.out, "\nShard %d was moved away from node %s, whose old replica lacks all mail since then and will be deleted.\n"+
				"If you have no newer backup, add --use-moved to continue from that replica.\n", s.ID, s.MovedFrom)
		}
		if len(s.Addresses) == 0 {
			continue
		}
		fmt.Fprintf(io.out, "\nShard %d has no surviving replica. These accounts get temporary errors until it is restored or given up:\n", s.ID)
		for _, address := range s.Addresses {
			fmt.Fprintln(io.out, " ", oneLine(address))
		}
		if more := s.Accounts - len(s.Addresses); more > 0 {
			fmt.Fprintf(io.out, "  and %d more\n", more)
		}
	}
	fmt.Fprintf(io.out, "\nOutbound mail will be held, and every folder gets a new UIDVALIDITY.\n%s\n\n", cacheWarning)
	return nil
}

const cacheWarning = "IMAP clients then discard their caches, which may hold the only copy of the newest mail."

// awaitRenewal waits until no shard has yet to renew its UIDVALIDITY values. If clusterID is not
// empty, it first waits for the node to restart with that ID. It fails after a timeout without
// progress.
func (f dataFlags) awaitRenewal(ctx context.Context, io stdio, clusterID string, timeout time.Duration) error {
	const pollInterval, reportInterval = 100 * time.Millisecond, 5 * time.Second
	left, progressed, reported := -1, time.Now(), time.Now()
	for {
		s, err := call(ctx, f.withoutWaiting(), ops.NodeStatus, admin.Empty{})
		switch {
		case err != nil:
		case clusterID != "" && (s.Cluster != clusterID || !s.Ready):
			err = errors.New("the node is not ready yet: see its log")
		case len(s.Renewing) == 0:
			return nil
		default:
			if len(s.Renewing) != left {
				left, progressed = len(s.Renewing), time.Now()
			}
			err = fmt.Errorf("UIDVALIDITY has not been renewed yet in %s, which will happen as soon as each has a leader: see covey status", cluster.ShardList(s.Renewing))
		}
		if time.Since(progressed) > timeout {
			return err
		}
		if left > 0 && time.Since(reported) >= reportInterval {
			reported = time.Now()
			fmt.Fprintln(io.err, "left to renew:", plural(left, "shard"))
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return fmt.Errorf("stopped waiting: %w", context.Cause(ctx))
		}
	}
}
