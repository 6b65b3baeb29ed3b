package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

type checkCmd struct {
	dataFlags
	Cluster  bool `help:"Instead of checking the data directory, compare the replicas of every shard with each other. Requires a running node."`
	Contents bool `help:"With --cluster, compare what the replicas have stored, and not only which commands they have applied. Reads every database."`

	RebuildPacks bool `help:"Before the check, rebuild corrupt packs of message headers from the messages. Requires a stopped node, and skips shards that have another replica."`
}

// Help implements kong.HelpProvider.
func (checkCmd) Help() string {
	return `A running node checks a temporary copy of each database, and keeps serving mail. If there is no disk space for a copy, it warns, and the shard pauses while its database is checked.

--contents needs space for such a copy on every node. The exit status is 1 if replicas differ or one could not be compared, except that a node with an older version is only reported as not compared.

--rebuild-packs cannot recover the header fields that Covey added on delivery, such as Return-Path. It may need free space of three times the size of a shard's database.`
}

// Validate is called by kong.
func (c *checkCmd) Validate() error {
	if c.Contents && !c.Cluster {
		return errors.New("--contents requires --cluster")
	}
	if c.RebuildPacks && c.Cluster {
		return errors.New("--rebuild-packs cannot be used with --cluster")
	}
	return nil
}

// Run checks the data directory. If a node is running on it, the node does the check.
func (c *checkCmd) Run(ctx context.Context, io stdio) error {
	switch {
	case c.Contents:
		return c.compareContents(ctx, io)
	case c.Cluster:
		return c.compare(ctx, io)
	}
	dir, err := c.dir()
	if err != nil {
		return err
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory %s does not exist", dir)
	}
	if c.RebuildPacks {
		if err := rebuildPacks(ctx, io, dir); err != nil {
			return err
		}
	}
	res, err := c.check(ctx, dir)
	if err != nil {
		return err
	}
	if c.JSON {
		if err := io.json(res); err != nil {
			return err
		}
	} else {
		for _, w := range res.Warnings {
			io.warn("%s", w)
		}
		fmt.Fprintf(io.out, "%s, %s of messages checked\n", plural(res.Shards, "shard"), formatSize(res.LiveBytes))
		for _, p := range res.Problems {
			fmt.Fprintln(io.out, p)
		}
	}
	return checkError(res)
}

func rebuildPacks(ctx context.Context, io stdio, dir string) error {
	notes, err := node.RebuildPacks(ctx, dir)
	for _, note := range notes {
		io.warn("%s", note)
	}
	if errors.Is(err, node.ErrLocked) {
		return errors.New("--rebuild-packs requires a stopped node: stop it and retry")
	}
	return err
}

// checkError returns nil only if everything was checked and found intact.
func checkError(res admin.CheckResult) error {
	if n := len(res.Problems) - res.Incomplete; n > 0 {
		return fmt.Errorf("%s found: do not delete anything; see \"A check found corruption\" in docs/guides/troubleshooting.md", plural(n, "problem"))
	}
	if res.Incomplete > 0 {
		return errors.New("the check is incomplete: run it again later")
	}
	return nil
}

func (c *checkCmd) check(ctx context.Context, dir string) (admin.CheckResult, error) {
	cfg := node.DefaultConfig(dir, 0)
	res, err := node.Check(ctx, cfg)
	if !errors.Is(err, node.ErrLocked) {
		return res, err
	}
	client := admin.NewClient(filepath.Clean(dir))
	client.StartTimeout = startTimeout
	defer client.Close()
	return ops.NodeCheck.Call(ctx, client, admin.Empty{})
}

// compare compares the replicas of all shards.
func (c *checkCmd) compare(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.Compare, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(list)
	} else {
		err = io.table("shard index node hash state", comparedRows(list))
	}
	if err != nil {
		return err
	}
	return comparisonError(list)
}

// comparisonError returns nil only if every replica of every shard was compared or skipped, and all
// of them match.
func comparisonError(list []admin.Comparison) error {
	differ, incomplete := 0, 0
	for _, s := range list {
		if s.Differ {
			differ++
		}
		if len(s.Replicas) == 0 || slices.ContainsFunc(s.Replicas, func(r admin.ComparedReplica) bool { return r.Error != "" && !r.Skipped }) {
			incomplete++
		}
	}
	switch {
	case differ > 0:
		return fmt.Errorf("the replicas of %s differ: see \"Replicas differ\" in docs/guides/troubleshooting.md", plural(differ, "shard"))
	case incomplete > 0:
		return fmt.Errorf("some replicas of %s were not compared: see covey status, fix the cause shown for each, and check again", plural(incomplete, "shard"))
	}
	return nil
}

func comparedRows(list []admin.Comparison) (rows [][]string) {
	for _, s := range list {
		if len(s.Replicas) == 0 {
			rows = append(rows, []string{strconv.FormatUint(uint64(s.Shard), 10), "-", "-", "-", "not compared: no known replicas"})
		}
		for _, r := range s.Replicas {
			hash, state := r.Hash, "ok"
			switch {
			case r.DiffersIn != "":
				state = "DIFFERS in " + r.DiffersIn
			case r.Differs:
				state = "DIFFERS"
			case r.Error != "":
				hash, state = "-", "not compared: "+r.Error
			case len(s.Replicas) == 1:
				state = "only replica"
			}
			rows = append(rows, []string{strconv.FormatUint(uint64(s.Shard), 10), strconv.FormatUint(s.Index, 10), r.Node, hash, state})
		}
	}
	return rows
}
