package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/node/admin"
)

type statusCmd struct{ dataFlags }

// statusTime is what a node has to answer. It asks others, each for a second at most.
const statusTime = 20 * time.Second

// Run prints the node's state.
func (c *statusCmd) Run(ctx context.Context, io stdio) error {
	soon, cancel := context.WithTimeout(ctx, statusTime)
	defer cancel()
	s, err := call[admin.Status](soon, c.dataFlags, admin.NodeStatus, admin.Empty{})
	if errors.Is(soon.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the node runs, and has not answered for %v: its process is halted, or its disk hangs", statusTime)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(s)
	}
	fmt.Fprintf(io.out, "node %s (%s), covey %s, %s\n", s.Node, s.Hostname, s.Version, stateText(s))
	fmt.Fprintf(io.out, "data %s: %s free, log %s in %s\n", s.Data, bytes64(s.DiskFree), bytes64(s.LogBytes), counted(s.Segments, "segment"))
	fmt.Fprintf(io.out, "%s, %s\n", counted(s.Domains, "domain"), counted(s.Accounts, "account"))
	if s.AccountsProblem != "" {
		fmt.Fprintf(io.out, "%s; accounts that are known go on as they were\n", s.AccountsProblem)
	}
	for _, p := range s.Problems {
		fmt.Fprintln(io.out, p)
	}
	fmt.Fprintf(io.out, "%s\n", outgoingText(s.Shards, time.Now()))
	rows := make([][]string, 0, len(s.Listen))
	for _, l := range s.Listen {
		rows = append(rows, []string{l.Service, l.Address})
	}
	if err := io.table("service address", rows); err != nil {
		return err
	}
	fmt.Fprintln(io.out)
	if err := io.table("node address version state since role leads replicas clients free log name", peerRows(s.Peers)); err != nil {
		return err
	}
	fmt.Fprintln(io.out, "\nShard 0 is the directory: accounts, aliases, domains and nodes. The others have the mail.")
	return io.table("shard leader term applied commit lag live queued state replicas", shardRows(s.Shards))
}

// stateText says how the node that was asked is.
func stateText(s admin.Status) string {
	started := s.Started.Format(time.RFC3339)
	switch {
	case s.DiskFull && s.DiskFullSince == nil:
		return fmt.Sprintf("disk full since before the start at %s: takes no new mail until space is freed in %s", started, s.Data)
	case s.DiskFull:
		return fmt.Sprintf("disk full since %s: takes no new mail until space is freed in %s; started %s", s.DiskFullSince.Format(time.RFC3339), s.Data, started)
	case !s.Ready:
		return fmt.Sprintf("not ready (%s), started %s", s.Reason, started)
	}
	return "ready since " + started
}

// outgoingText is a line about mail that waits for other servers for long; empty if none does.
func outgoingText(shards []admin.Shard, now time.Time) string {
	const long = time.Hour // greylisting takes less
	messages, age := 0, time.Duration(0)
	for _, sh := range shards {
		messages += sh.Outgoing
		if sh.OldestOutgoing != nil {
			age = max(age, now.Sub(*sh.OldestOutgoing))
		}
	}
	if age < long {
		return ""
	}
	return fmt.Sprintf("waiting for other servers: %s, the oldest for %s: see covey queue list\n", counted(messages, "message"), ageText(age))
}

func peerRows(peers []admin.Peer) [][]string {
	rows := make([][]string, len(peers))
	for i, p := range peers {
		rows[i] = []string{
			p.Node, orDash(p.Address), p.Version, p.State, p.Since.Format(time.DateTime), p.Role,
			strconv.Itoa(p.Leads), strconv.Itoa(p.Replicas), strconv.FormatInt(p.Connections, 10), bytes64(p.DiskFree), bytes64(p.LogBytes),
			orDash(p.Hostname),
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
			bytes64(g.LiveData), queuedText(g), shardState(g), replicaList(g),
		}
	}
	return rows
}

// queuedText is how many deliveries wait in a shard, and since when.
func queuedText(g admin.Shard) string {
	if g.Oldest == nil {
		return strconv.Itoa(g.Queued)
	}
	return fmt.Sprintf("%d since %s", g.Queued, g.Oldest.Local().Format(time.DateTime))
}

// shardState says in a few words how a shard is.
func shardState(g admin.Shard) string {
	switch {
	case g.Stopped != "":
		return "stopped: " + g.Stopped
	case len(g.Differ) > 0:
		return "REPLICAS DIFFER on " + strings.Join(g.Differ, ", ") + ": see docs/troubleshooting.md, «Replicas differ»"
	case len(g.Waiting) > 0:
		return "no leader: waiting for " + strings.Join(g.Waiting, ", ")
	case g.Leader == "":
		return "no leader"
	case len(g.Restoring) > 0:
		return "restoring on " + strings.Join(g.Restoring, ", ")
	case g.Unverified:
		return "unknown: the leader did not answer"
	case awaits(g):
		return "degraded"
	case moving(g):
		return "moving"
	case slices.ContainsFunc(g.Replicas, func(r admin.Replica) bool { return r.Silent || r.Copying || r.Behind != nil }):
		return "degraded"
	}
	return "ok"
}

// awaits reports whether a node that is to vote does not answer: nothing moves then.
func awaits(g admin.Shard) bool {
	return slices.ContainsFunc(g.Replicas, func(r admin.Replica) bool { return r.Learner && r.Silent && slices.Contains(g.Wanted, r.Node) })
}

// moving reports whether the voters of a shard are not yet those that are wanted.
func moving(g admin.Shard) bool {
	var voters []string
	for _, r := range g.Replicas {
		if !r.Learner {
			voters = append(voters, r.Node)
		}
	}
	wanted := slices.Clone(g.Wanted)
	slices.Sort(voters)
	slices.Sort(wanted)
	return len(wanted) > 0 && !slices.Equal(voters, wanted)
}

// replicaList names the replicas of a shard, with what is special about each.
func replicaList(g admin.Shard) string {
	var list []string
	for _, r := range g.Replicas {
		var marks []string
		if r.Learner {
			marks = append(marks, "learner")
		}
		if r.Stopped {
			marks = append(marks, "stopped")
		}
		if r.Copying {
			marks = append(marks, "copying")
		}
		if r.Silent {
			marks = append(marks, "silent")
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

type versionCmd struct{}

// Run prints the version.
func (versionCmd) Run(io stdio) error {
	_, err := fmt.Fprintf(io.out, "covey %s %s %s/%s\n", programVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}

// versionFlag is --version, which is asked for as often as the command.
type versionFlag bool

// BeforeReset implements kong's hook: it runs before anything is found missing.
func (versionFlag) BeforeReset(app *kong.Kong, io stdio) error {
	err := versionCmd{}.Run(io)
	app.Exit(0)
	return err
}
