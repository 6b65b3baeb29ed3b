package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/doctor"
)

type statusCmd struct{ dataFlags }

// statusTimeout is how long to wait for the node. Its own requests to other nodes time out after a
// second.
const statusTimeout = 20 * time.Second

// Run prints the status of the node and the cluster.
func (c *statusCmd) Run(ctx context.Context, io stdio) error {
	callCtx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s, err := call(callCtx, c.withoutWaiting(), ops.NodeStatus, admin.Empty{})
	if errors.Is(callCtx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the node is running but has not responded for %v: the process may be suspended, or its disk may be hanging", statusTimeout)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(s)
	}
	fmt.Fprintf(io.out, "%s\n\n", verdict(s))
	fmt.Fprintf(io.out, "node %s (%s), covey %s, %s\n", s.Node, s.Hostname, s.Version, stateText(s))
	fmt.Fprintf(io.out, "data %s: %s free, log %s in %s\n", s.Data, formatSize(s.DiskFree), formatSize(s.LogBytes), plural(s.Segments, "segment"))
	fmt.Fprintf(io.out, "%s, %s\n", plural(s.Domains, "domain"), plural(s.Accounts, "account"))
	if s.Redundancy != nil {
		fmt.Fprintf(io.out, "redundancy: %s\n", s.Redundancy.Summary())
	}
	warned := func(p admin.Peer) bool { return p.Standby != nil && p.Standby.NeedsAttention() } // Problems has their lines
	fmt.Fprint(io.out, standbyText(slices.DeleteFunc(slices.Clone(s.Peers), warned), time.Now()))
	fmt.Fprint(io.out, c.advice(clusterLevelText(s)))
	fmt.Fprint(io.out, packingText(s.Peers))
	if s.TimeZone != "" {
		fmt.Fprintf(io.out, "time zone: %s\n", s.TimeZone)
	}
	if s.AccountsProblem != "" {
		fmt.Fprintf(io.out, "%s; known accounts continue to work with their cached data\n", s.AccountsProblem)
	}
	for _, p := range s.Problems {
		fmt.Fprintln(io.out, c.advice(p))
	}
	for _, w := range s.Warnings {
		if !slices.Contains(s.Problems, w.Line()) {
			fmt.Fprintln(io.out, c.advice(w.Line()))
		}
	}
	if s.ShardAdvice != "" {
		fmt.Fprintln(io.out, c.advice(s.ShardAdvice))
	}
	if s.SendingAdvice != "" {
		fmt.Fprintln(io.out, c.advice(s.SendingAdvice))
	}
	if s.NearlyFull != nil {
		fmt.Fprintln(io.out, c.advice(nearlyFullText(*s.NearlyFull)))
	}
	if s.Migrating != nil {
		fmt.Fprintln(io.out, c.advice(migratingText(*s.Migrating)))
	}
	fmt.Fprint(io.out, c.advice(junkText(s.Junk)))
	fmt.Fprint(io.out, c.advice(signalsText(s.Junk)))
	if s.CompressionAdvice != "" {
		fmt.Fprintln(io.out, c.advice(s.CompressionAdvice))
	}
	for _, notice := range s.FilterNotices {
		fmt.Fprintln(io.out, c.advice(notice))
	}
	fmt.Fprint(io.out, c.advice(certificateText(s.Certificates)))
	fmt.Fprint(io.out, domainHostsText(s.Certificates))
	fmt.Fprint(io.out, c.advice(backupText(s.Backup)))
	fmt.Fprintf(io.out, "%s\n", c.advice(outgoingText(s.Shards, time.Now())))
	rows := make([][]string, 0, len(s.Listen))
	for _, l := range s.Listen {
		rows = append(rows, []string{l.Service, l.Address})
	}
	if err := io.table("service address", rows); err != nil {
		return err
	}
	fmt.Fprintln(io.out)
	if err := io.table("node address version state since role leads replicas clients free log level name", peerRows(s.Peers)); err != nil {
		return err
	}
	if err := printDiskUsage(io, s.Peers); err != nil {
		return err
	}
	fmt.Fprintln(io.out, "\nShard 0 is the directory (accounts, aliases, domains and nodes). The other shards hold mail.")
	return io.table("shard leader term applied commit lag live queued state replicas", shardRows(s.Shards))
}

// verdict summarizes the cluster's health in one line. The rest of the output has the details.
func verdict(s admin.Status) string {
	if s.Reason == control.ErrRemoved.Error() {
		return "NEEDS ATTENTION: " + s.Reason + ", so the details below are out of date"
	}
	problems := doctor.Failures(s)
	if len(s.Problems) > 0 {
		problems = append(problems, plural(len(s.Problems), "warning")+" below")
	}
	if len(problems) > 0 {
		return "NEEDS ATTENTION: " + strings.Join(problems, "; ")
	}
	return fmt.Sprintf("Healthy: %s up, all shards available", plural(len(s.Peers), "node"))
}

// stateText describes the state of the local node.
func stateText(s admin.Status) string {
	started := s.Started.Format(time.RFC3339)
	switch {
	case s.DiskFull && s.DiskFullSince == nil:
		return fmt.Sprintf("disk full since before the start at %s: not accepting mail until space is freed in %s", started, s.Data)
	case s.DiskFull:
		return fmt.Sprintf("disk full since %s: not accepting mail until space is freed in %s; started %s", s.DiskFullSince.Format(time.RFC3339), s.Data, started)
	case !s.Ready:
		return fmt.Sprintf("not ready (%s), started %s", s.Reason, started)
	}
	return "ready since " + started
}

// outgoingText returns a line about long-delayed outbound mail, or "" if there is none.
func outgoingText(shards []admin.Shard, now time.Time) string {
	messages, age := doctor.Delayed(shards, now)
	if messages == 0 {
		return ""
	}
	return fmt.Sprintf("outbound queue: %s, the oldest waiting for %s: see covey queue list\n", plural(messages, "message"), ageText(age))
}

// standbyText returns a line for each standby.
func standbyText(peers []admin.Peer, now time.Time) string {
	var text strings.Builder
	for _, p := range peers {
		if p.Standby == nil {
			continue
		}
		if p.Standby.Permanent {
			text.WriteString("permanent ")
		}
		fmt.Fprintf(&text, "standby %s: %s\n", cmp.Or(p.Hostname, p.Node), p.Standby.Summary(now))
	}
	return text.String()
}

func roleText(p admin.Peer) string {
	if p.Main && p.Role == "active" {
		return "main"
	}
	return p.Role
}

func peerRows(peers []admin.Peer) [][]string {
	rows := make([][]string, len(peers))
	for i, p := range peers {
		rows[i] = []string{
			p.Node, orDash(p.Address), p.Version, p.State, p.Since.Format(time.DateTime), roleText(p),
			strconv.Itoa(p.Leads), strconv.Itoa(p.Replicas), strconv.FormatInt(p.Connections, 10), formatSize(p.DiskFree), formatSize(p.LogBytes),
			nodeLevelText(p), orDash(p.Hostname),
		}
	}
	return rows
}

func shardRows(shards []admin.Shard) [][]string {
	rows := make([][]string, len(shards))
	for i, g := range shards {
		var lag uint64
		for _, r := range g.Replicas {
			lag = max(lag, r.Lag)
		}
		rows[i] = []string{
			strconv.FormatUint(uint64(g.ID), 10), orDash(g.Leader), strconv.FormatUint(g.Term, 10),
			strconv.FormatUint(g.Applied, 10), strconv.FormatUint(g.Commit, 10), strconv.FormatUint(lag, 10),
			formatSize(g.LiveData), queuedText(g), doctor.ShardState(g), replicaList(g),
		}
	}
	return rows
}

// queuedText returns the number of deliveries queued in a shard and the time of the oldest.
func queuedText(g admin.Shard) string {
	if g.Oldest == nil {
		return strconv.Itoa(g.Queued)
	}
	return fmt.Sprintf("%d since %s", g.Queued, g.Oldest.Local().Format(time.DateTime))
}

// replicaList lists a shard's replicas, each with any unusual state.
func replicaList(g admin.Shard) string {
	var list []string
	for _, r := range g.Replicas {
		var marks []string
		if r.Standby {
			marks = append(marks, "standby")
		} else if r.Learner {
			marks = append(marks, "learner")
		}
		if r.Damaged {
			marks = append(marks, "damaged")
		}
		if r.Stopped {
			marks = append(marks, "stopped")
		}
		if r.Copying {
			marks = append(marks, copyText(r.Copy))
		}
		if r.Silent {
			marks = append(marks, "not responding")
		}
		if r.Behind != nil {
			marks = append(marks, "behind since "+r.Behind.Local().Format(time.DateTime))
		}
		if len(marks) > 0 {
			list = append(list, r.Node+" ("+strings.Join(marks, ", ")+")")
		} else {
			list = append(list, r.Node)
		}
	}
	return strings.Join(list, " ")
}

// copyText describes the progress of a replica that is receiving a snapshot.
func copyText(p admin.CopyProgress) string {
	if p.Size == 0 {
		return "copying"
	}
	text := fmt.Sprintf("copying: %d%% of %s", 100*p.Sent/p.Size, formatSize(p.Size))
	if p.Remaining > 0 {
		text += ", about " + ageText(time.Duration(p.Remaining)*time.Second) + " left"
	}
	return text
}

type versionCmd struct{}

func (versionCmd) Run(io stdio) error {
	_, err := fmt.Fprintf(io.out, "covey %s %s %s/%s\n", programVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}

// versionFlag implements --version, which is equivalent to the version command.
type versionFlag bool

// BeforeReset is a kong hook. It runs before kong checks for a missing command.
func (versionFlag) BeforeReset(app *kong.Kong, io stdio) error {
	err := versionCmd{}.Run(io)
	app.Exit(0)
	return err
}
