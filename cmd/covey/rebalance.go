package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
)

type clusterRebalanceCmd struct {
	dataFlags
	DryRun bool  `xor:"mode" help:"Show the planned moves and their effect on each shard, and change nothing."`
	Status bool  `xor:"mode" help:"Show the progress of the running or the latest rebalance."`
	Stop   bool  `xor:"mode" help:"Stop the running rebalance. Accounts that have moved stay in their new shards."`
	NoWait bool  `xor:"mode" help:"Start the rebalance and return without waiting for it to finish."`
	Rate   *size `help:"Copy at most this much mail per second, such as 20MiB (default: no limit). This also changes the limit of a running rebalance." placeholder:"SIZE"`
}

// Run starts, follows, stops or plans a rebalance.
func (c *clusterRebalanceCmd) Run(ctx context.Context, io stdio) (err error) {
	var r admin.Rebalance
	switch {
	case c.DryRun:
		return c.showPlan(ctx, io)
	case c.Rate != nil && (c.Status || c.Stop):
		return errors.New("--rate cannot be used with --status or --stop")
	case c.Status:
		r, err = call(ctx, c.dataFlags, ops.RebalanceStatus, admin.Empty{})
	case c.Stop:
		r, err = call(ctx, c.dataFlags, ops.RebalanceStop, admin.Empty{})
	default:
		r, err = call(ctx, c.dataFlags, ops.RebalanceStart, admin.RebalanceRequest{Rate: (*int64)(c.Rate)})
	}
	wait := !c.Status && !c.Stop && !c.NoWait
	if err == nil && wait {
		r, err = c.follow(ctx, io, r)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(r)
	} else {
		_, err = fmt.Fprintln(io.out, rebalanceText(r))
	}
	switch {
	case wait && r.State == admin.RebalanceStopped:
		return errors.New("the rebalance was stopped before it finished")
	case wait && r.Failed > 0, c.Status && r.State == admin.RebalanceFailed:
		return fmt.Errorf("%s could not be moved; correct the cause and run the command again", plural(r.Failed, "account"))
	}
	return err
}

// follow prints the progress until the rebalance ends.
func (c *clusterRebalanceCmd) follow(ctx context.Context, io stdio, r admin.Rebalance) (admin.Rebalance, error) {
	const pollInterval, logInterval = 200 * time.Millisecond, 10 * time.Second
	terminal := isTerminal(io.err)
	var shown string
	var shownAt time.Time
	for r.State == admin.RebalanceRunning {
		if text := rebalanceText(r); terminal {
			io.redraw(text)
		} else if text != shown && (r.Planned > 0 || r.Waiting != "") && time.Since(shownAt) >= logInterval {
			fmt.Fprintln(io.err, text)
			shown, shownAt = text, time.Now()
		}
		ctxtime.Sleep(ctx, pollInterval) // if ctx ends, the call fails
		var err error
		if r, err = call(ctx, c.dataFlags, ops.RebalanceStatus, admin.Empty{}); err != nil {
			io.warn("the rebalance continues in the cluster: use --status or --stop on any node")
			return r, err
		}
	}
	if terminal {
		io.redraw("")
	}
	return r, nil
}

func rebalanceText(r admin.Rebalance) (text string) {
	progress := fmt.Sprintf("%d of %s moved (%s of %s)", r.Moved, plural(r.Planned, "account"), formatSize(r.MovedBytes), formatSize(r.PlannedBytes))
	switch {
	case r.State == admin.RebalanceIdle:
		return "no rebalance has been started"
	case r.State == admin.RebalanceStopped:
		text = "rebalance stopped: " + progress
	case r.State == admin.RebalanceFailed:
		text = "rebalance failed: " + progress
	case r.State == admin.RebalanceDone && r.Moved+r.Failed == 0:
		text = "the shards are balanced: nothing to move"
	case r.State == admin.RebalanceDone:
		text = fmt.Sprintf("rebalance finished: %s moved (%s)", plural(r.Moved, "account"), formatSize(r.MovedBytes))
	case r.Planned == 0:
		text = "rebalancing: measuring the accounts"
	default:
		text = "rebalancing: " + progress
	}
	if r.Failed > 0 {
		text += fmt.Sprintf("; %s skipped: %s", plural(r.Failed, "account"), r.Error)
	}
	if r.Waiting != "" {
		text += "; waiting: " + r.Waiting
	}
	return text
}

func (c *clusterRebalanceCmd) showPlan(ctx context.Context, io stdio) error {
	plan, err := call(ctx, c.dataFlags, ops.RebalancePlan, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(plan)
	}
	var moves, shards [][]string
	for _, m := range plan.Moves {
		moves = append(moves, []string{m.Address, fmt.Sprint(m.From), fmt.Sprint(m.To), formatSize(m.Bytes)})
	}
	for _, s := range plan.Shards {
		shards = append(shards, []string{
			fmt.Sprint(s.ID), fmt.Sprint(s.Before.Accounts), formatSize(s.Before.Bytes), fmt.Sprint(s.Before.Traffic),
			fmt.Sprint(s.After.Accounts), formatSize(s.After.Bytes), fmt.Sprint(s.After.Traffic),
		})
	}
	if len(moves) > 0 {
		if err := io.table("account from to size", moves); err != nil {
			return err
		}
		if more := plan.Planned - int64(len(moves)); more > 0 {
			fmt.Fprintf(io.out, "and %d more\n", more)
		}
		fmt.Fprintln(io.out)
	}
	if err := io.table("shard accounts size changes/day accounts_after size_after changes/day_after", shards); err != nil {
		return err
	}
	text := fmt.Sprintf("%s (%s) would be moved", plural(plan.Planned, "account"), formatSize(plan.PlannedBytes))
	if plan.Planned == 0 {
		text = "the shards are balanced: nothing to move"
	} else if plan.Partial {
		text += " in the first round"
	}
	_, err = fmt.Fprintf(io.out, "\nDry run: %s\n", text)
	return err
}
