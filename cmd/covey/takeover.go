package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

type clusterTakeoverCmd struct {
	recoverFlags
	Force bool `help:"Take over although some shards have no complete copy."`
	Yes   bool `help:"Do not ask for confirmation."`
}

// afterTakeover returns the operator's next steps.
func afterTakeover(t *admin.TakeoverPlan) string {
	oldNodes := "The old nodes cannot rejoin with their data. If mail is missing, covey export on one of them can still read it.\n" +
		"     Then empty their data directories, and join them as new nodes."
	if t.CanRejoin {
		oldNodes = "Run covey cluster rejoin on each old node that still has its data. Replace the others with new, empty nodes."
	}
	return `Next:
  1. Send clients and incoming mail to this node, and check covey status.
  2. Review covey queue list, which may include mail that was already sent. Then run: covey queue release --all
  3. ` + oldNodes + `
  4. If backups were scheduled, resume them with: covey backup set --resume`
}

// Run shows what may be missing, asks for confirmation and takes over.
func (c *clusterTakeoverCmd) Run(ctx context.Context, io stdio) error {
	dir, err := c.dir()
	if err != nil {
		return err
	}
	defer keepOwner(io, dir)
	req := admin.RecoverRequest{Takeover: true, Force: c.Force, Start: c.Yes}
	plan, running, err := c.request(ctx, dir, req)
	switch {
	case errors.Is(err, node.ErrRecoveryStarted) && !running:
		return c.report(io, admin.RecoverPlan{Started: true}, "A takeover is already prepared. "+c.startAdvice(dir))
	case err != nil:
		return err
	case plan.Takeover == nil:
		return errors.New("the running node is too old to be a standby: use covey cluster recover")
	case c.JSON:
		printTakeover(io.err, plan)
	default:
		printTakeover(io.out, plan)
	}
	if !c.Yes {
		if err := io.confirm(ctx, "This cannot be undone."); err != nil {
			return fmt.Errorf("%w; nothing was changed (--yes skips this question)", err)
		}
		req.Survivors = plan.Survivors
		if plan, running, err = c.request(ctx, dir, req); err != nil {
			return err
		}
	}
	if !running {
		return c.report(io, plan, "The takeover is prepared. "+c.startAdvice(dir)+"\n"+c.advice(afterTakeover(plan.Takeover)))
	}
	if err := c.awaitRenewal(ctx, io, plan.Cluster, 2*time.Minute); err != nil {
		return fmt.Errorf("the takeover has started and continues in the background, but %w", err)
	}
	return c.report(io, plan, "The takeover is complete, and this node accepts mail.\n"+c.advice(afterTakeover(plan.Takeover)))
}

func printTakeover(w io.Writer, plan admin.RecoverPlan) {
	for _, n := range plan.Excluded {
		fmt.Fprintf(w, "Node %s at %s does not respond.\n", admin.NodeLabel(n.Node, oneLine(n.Hostname)), orDash(oneLine(n.Address)))
	}
	fmt.Fprintln(w, describeContact(plan.Takeover, time.Now()))
	if ids := plan.Takeover.Incomplete; len(ids) > 0 {
		accounts := 0
		for _, s := range plan.Shards {
			if slices.Contains(ids, s.ID) {
				accounts += s.Accounts
			}
		}
		fmt.Fprintf(w, "There is no complete copy of %s (%s), so mail of any age may be missing there.\n", cluster.ShardList(ids), plural(accounts, "account"))
	}
	fmt.Fprintf(w, "\nSwitch off each machine that does not respond, or keep Covey from running on it. If it is only cut off from this node,\n"+
		"it continues to accept and send mail.\n\nOutbound mail will be held, and every folder gets a new UIDVALIDITY.\n%s\n\n", cacheWarning)
}

// describeContact says how recent the standby's copy is known to be.
func describeContact(t *admin.TakeoverPlan, now time.Time) string {
	if t.LastHeard.IsZero() {
		return "This node has no record of a response from the main node, so it cannot tell how much mail is missing."
	}
	text := fmt.Sprintf("This node last heard from the main node at %s (%v ago)", t.LastHeard.Local().Format(time.DateTime), now.Sub(t.LastHeard).Round(time.Second))
	switch {
	case t.Permanent:
		return text + ".\nDeliveries do not wait for a permanent standby, so mail and changes from before that time may be missing, as is everything after it."
	case t.InSync && t.Restarted:
		return text + ", and was in sync then.\nThis node was not running for part of the time since. " +
			"If the main node continued alone meanwhile, the mail and changes that it accepted are missing."
	case t.InSync:
		return text + ", and was in sync then.\nIf the main node failed at that time, no acknowledged mail is missing. " +
			"If it continued alone after contact was lost, the mail and changes that it accepted since are missing."
	case t.OutOfSyncSince.IsZero():
		return text + ", and has no report of being in sync.\nAcknowledged mail and changes may be missing."
	}
	return text + ", and was NOT in sync then.\nMail and changes since " + t.OutOfSyncSince.Local().Format(time.DateTime) + ", when it was last in sync, may be missing."
}
