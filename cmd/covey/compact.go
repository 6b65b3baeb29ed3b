package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/ops"
	"github.com/covey-mail/covey/node/admin"
)

type compactCmd struct {
	dataFlags
	Erase  bool   `xor:"mode" help:"Also remove all purged content from the log, the databases and the search indexes. Mail that can still be recovered stays."`
	Status bool   `xor:"mode" help:"Show the running or the latest compaction of each node."`
	Stop   bool   `xor:"mode" help:"Stop the running compaction. Interrupting the command does not."`
	Node   string `help:"Only this node, by its host name or ID (default: all nodes)." placeholder:"NODE"`
}

// Run starts a job on each node and waits for all of them, or shows or stops the jobs.
func (c *compactCmd) Run(ctx context.Context, io stdio) error {
	op := ops.CompactStart
	if c.Status {
		op = ops.CompactStatus
	} else if c.Stop {
		op = ops.CompactStop
	}
	result, err := call(ctx, c.dataFlags, op, admin.CompactRequest{Node: c.Node, Erase: c.Erase})
	if err == nil && !c.Status {
		result, err = c.follow(ctx, io, result)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(result)
	} else {
		err = c.print(io, result)
	}
	if err != nil || c.Status {
		return err
	}
	return c.outcome(result)
}

func isRunning(n admin.NodeCompaction) bool { return n.State == admin.CompactRunning }

// follow prints the progress until no job is running.
func (c *compactCmd) follow(ctx context.Context, io stdio, result admin.Compaction) (admin.Compaction, error) {
	const pollInterval, logInterval = 200 * time.Millisecond, 10 * time.Second
	req := admin.CompactRequest{}
	if c.Node != "" {
		req.Node = result.Nodes[0].Node // an ID needs no lookup
	}
	terminal, shownAt := isTerminal(io.err), time.Now()
	for slices.ContainsFunc(result.Nodes, isRunning) {
		if terminal {
			io.redraw(compactProgress(result))
		} else if time.Since(shownAt) >= logInterval {
			fmt.Fprintln(io.err, compactProgress(result))
			shownAt = time.Now()
		}
		ctxtime.Sleep(ctx, pollInterval) // if ctx ends, the call fails
		latest, err := call(ctx, c.dataFlags, ops.CompactStatus, req)
		if err != nil {
			io.warn("%s", c.advice("the nodes continue to work: use `covey compact --status` or `covey compact --stop`"))
			return result, err
		}
		result = updateCompaction(result, latest)
	}
	if terminal {
		io.redraw("")
	}
	return result, nil
}

// updateCompaction updates the jobs that were running. The other nodes keep their outcome, because
// a node that was skipped may come back and report a job from before the request. Only a finished
// erasure can still become incomplete, if a node receives a shard while others are working.
func updateCompaction(before, latest admin.Compaction) admin.Compaction {
	nodes := slices.Clone(before.Nodes)
	for i, old := range nodes {
		j := slices.IndexFunc(latest.Nodes, func(n admin.NodeCompaction) bool { return n.Node == old.Node })
		switch {
		case old.State == admin.CompactDone && j >= 0 && latest.Nodes[j].Started.Equal(old.Started):
			nodes[i] = latest.Nodes[j]
		case !isRunning(old):
		case j < 0:
			nodes[i].State, nodes[i].Error = admin.CompactUnreachable, "the node was removed from the cluster"
		case latest.Nodes[j].State == admin.CompactIdle:
			nodes[i].State, nodes[i].Error = admin.CompactFailed, "the node restarted"
		case old.Erase && !latest.Nodes[j].Erase && latest.Nodes[j].State != admin.CompactUnreachable:
			nodes[i].State, nodes[i].Error = admin.CompactFailed, "another compaction began before the result was read"
		default:
			nodes[i] = latest.Nodes[j]
		}
	}
	erasing := slices.ContainsFunc(before.Nodes, func(n admin.NodeCompaction) bool { return n.Erase })
	for _, n := range latest.Nodes {
		if erasing && !slices.ContainsFunc(before.Nodes, func(old admin.NodeCompaction) bool { return old.Node == n.Node }) {
			nodes = append(nodes, admin.NodeCompaction{Node: n.Node, Hostname: n.Hostname, State: admin.CompactFailed, Error: "the node joined during the erasure"})
		}
	}
	latest.Nodes = nodes
	return latest
}

func compactStep(n admin.NodeCompaction) string {
	if n.Total == 0 {
		return cmp.Or(n.Step, "starting")
	}
	return fmt.Sprintf("%s %d/%d", n.Step, n.Done, n.Total)
}

func compactProgress(result admin.Compaction) string {
	var parts []string
	for _, n := range result.Nodes {
		if isRunning(n) {
			parts = append(parts, cmp.Or(n.Hostname, n.Node)+": "+compactStep(n))
		}
	}
	return strings.Join(parts, ", ")
}

func (c *compactCmd) print(io stdio, result admin.Compaction) error {
	var rows [][]string
	erased := false
	for _, n := range result.Nodes {
		row := []string{n.Node, orDash(n.Hostname), string(n.State), "-", "-", "-", "-"}
		switch n.State {
		case admin.CompactRunning:
			row[2] += ": " + compactStep(n)
		case admin.CompactDone, admin.CompactIncomplete:
			copy(row[3:], []string{formatSize(n.BytesBefore), formatSize(n.BytesAfter), fmt.Sprint(n.Compacted), fmt.Sprint(n.Compressed)})
			erased = erased || n.Erase
		}
		if n.Erase {
			row[2] += " (erase)"
		}
		rows = append(rows, row)
	}
	if err := io.table("node hostname state log_before log_after compacted compressed", rows); err != nil {
		return err
	}
	if c.Status {
		for _, line := range compactProblems(result) {
			fmt.Fprintln(io.out, oneLine(line))
		}
	}
	if r := result.Recoverable; r != (admin.DeletedTotal{}) {
		fmt.Fprintf(io.out, "Left alone: %s (%s) and %s that can still be recovered. %s\n", plural(r.Messages, "deleted message"), formatSize(r.Bytes),
			plural(r.Folders, "folder"), c.advice("See `covey deleted list`, and purge them with `covey deleted purge ADDRESS`."))
	}
	if result.RemovedAccounts > 0 {
		fmt.Fprintf(io.out, "Left alone: %s that can still be recovered. %s\n", plural(result.RemovedAccounts, "removed account"),
			c.advice("See `covey user list --removed`, and purge them with `covey user remove --purge ADDRESS`."))
	}
	if erased {
		fmt.Fprintln(io.out, "Mail logs, backups and freed disk blocks are not erased.")
	}
	return nil
}

// compactProblems returns a line for each error and each skipped item.
func compactProblems(result admin.Compaction) (lines []string) {
	for _, n := range result.Nodes {
		name := "node " + n.Node
		if n.Hostname != "" {
			name += " (" + n.Hostname + ")"
		}
		if n.Error != "" {
			lines = append(lines, name+": "+n.Error)
		} else if n.State == admin.CompactStopped {
			lines = append(lines, name+": stopped before it finished")
		}
		for _, item := range n.Skipped {
			lines = append(lines, name+": "+item)
		}
	}
	return lines
}

// outcome returns an error that names everything that was skipped.
func (c *compactCmd) outcome(result admin.Compaction) error {
	what := "compaction is incomplete; correct the cause and run the command again"
	if c.Erase {
		what = "purged content may remain; correct the cause and run the command again"
	} else if c.Stop {
		what = "not every node was reached"
		result.Nodes = slices.DeleteFunc(slices.Clone(result.Nodes), func(n admin.NodeCompaction) bool { return n.State != admin.CompactUnreachable })
	}
	if problems := compactProblems(result); len(problems) > 0 {
		return errors.New(what + ":\n  " + strings.Join(problems, "\n  "))
	}
	return nil
}
