package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
)

type compactCmd struct {
	dataFlags
	Erase  bool    `xor:"mode" help:"Also remove all purged content from the log, the databases and the search indexes. Mail that can still be recovered stays. Deliveries and logins can wait while the databases are rewritten."`
	Status bool    `xor:"mode" help:"Show the running or the latest compaction of each node."`
	Stop   bool    `xor:"mode" help:"Stop the running compaction. Interrupting the command does not."`
	Node   *string `help:"Only this node, by its host name or ID (default: all nodes)." placeholder:"NODE"`
}

// Run starts a job on each node and waits for all of them, or shows or stops the jobs.
func (c *compactCmd) Run(ctx context.Context, io stdio) error {
	req := admin.CompactRequest{Erase: c.Erase}
	if c.Node != nil {
		if req.Node = *c.Node; req.Node == "" { // probably an unset variable in a script
			return usageError("--node needs a host name or ID; omit it to select all nodes")
		}
	}
	op := ops.CompactStart
	if c.Status {
		op = ops.CompactStatus
	} else if c.Stop {
		op = ops.CompactStop
	}
	result, err := call(ctx, c.dataFlags, op, req)
	if err == nil && c.Stop && !slices.ContainsFunc(result.Nodes, isRunning) {
		io.warn("found no running job to stop")
	}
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
	if c.Node != nil {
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

func compactProgress(result admin.Compaction) string {
	var parts []string
	for _, n := range result.Nodes {
		if isRunning(n) {
			parts = append(parts, cmp.Or(n.Hostname, n.Node)+" "+n.Summary())
		}
	}
	return strings.Join(parts, ", ")
}

func (c *compactCmd) print(io stdio, result admin.Compaction) error {
	heading := "node hostname state log_before log_after compacted compressed"
	withTimes := c.Status || c.Erase // the output of an erasure is kept as its record
	if withTimes {
		heading += " started finished"
	}
	var rows [][]string
	erased := false
	for _, n := range result.Nodes {
		row := []string{n.Node, orDash(n.Hostname), n.Summary(), "-", "-", "-", "-"}
		if n.State == admin.CompactDone || n.State == admin.CompactIncomplete {
			copy(row[3:], []string{formatSize(n.BytesBefore), formatSize(n.BytesAfter), plural(n.Compacted, "segment"), plural(n.Compressed, "segment")})
			erased = erased || n.Erase
		}
		if withTimes {
			row = append(row, deletedTime(n.Started), deletedTime(n.Finished))
		}
		rows = append(rows, row)
	}
	if err := io.table(heading, rows); err != nil {
		return err
	}
	if result.CompressionOff {
		fmt.Fprintln(io.out, c.advice("Compression is off, so rewritten mail is stored uncompressed. To turn it on, run `covey cluster set --compression on`."))
	}
	if c.Status {
		for _, line := range compactProblems(result) {
			fmt.Fprintln(io.out, oneLine(line))
		}
	}
	leftAlone := func(what, advice string) {
		fmt.Fprintf(io.out, "Left alone, and still recoverable when the job ended: %s. %s\n", what, c.advice(advice))
	}
	const purgeDeleted = "See `covey deleted list`, and purge with `covey deleted purge ADDRESS`."
	if r := result.Recoverable; r.Messages > 0 {
		leftAlone(deletedText(r), purgeDeleted)
	} else if r.Folders > 0 {
		leftAlone(plural(r.Folders, "folder"), purgeDeleted)
	}
	if n := result.RemovedAccounts; n > 0 {
		leftAlone(plural(n, "removed account"), "See `covey user list --removed`, and purge with `covey user remove --purge ADDRESS`.")
	}
	if n := result.QueuedMessages; n > 0 {
		fmt.Fprintf(io.out, "Left alone: %s. %s\n", plural(n, "queued message"), c.advice("See `covey queue list`. If one is a copy of purged mail, erase again after it has left the queue."))
	}
	if n := result.Autosaves; n > 0 {
		fmt.Fprintf(io.out, "Left alone: %s. Opening Drafts in webmail turns an autosave into a message, which can be deleted.\n", plural(n, "autosaved draft"))
	}
	for _, node := range result.FormerMainNodes {
		fmt.Fprintf(io.out, "Not erased: former main node %s, which has not rejoined. Its disk may hold purged mail, and a rejoin can bring that back. "+
			"Wipe the disk, or repeat the deletion and the erasure after the rejoin.\n", oneLine(node))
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
