package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// compareContents compares the contents of the replicas of all shards.
func (c *checkCmd) compareContents(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.CompareContents, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(list)
	} else {
		err = io.table("shard index node digest state", comparedRows(list))
	}
	if err != nil {
		return err
	}
	err = comparisonError(list)
	if advice := rebuildAdvice(list); len(advice) > 0 {
		return fmt.Errorf("%w\n%s", err, strings.Join(advice, "\n"))
	}
	return err
}

// rebuildAdvice names the nodes whose contents differ, and says what to do about them.
func rebuildAdvice(list []admin.Comparison) (lines []string) {
	outvoted := map[string][]string{} // the shards in which each node disagrees with the majority
	labels := map[string]string{}
	for _, s := range list {
		shard := fmt.Sprintf("shard %d", s.Shard)
		if s.Shard == 0 {
			shard = "the directory"
		}
		var nodes []string
		for _, r := range s.Replicas {
			if !r.Differs {
				continue
			}
			labels[r.Node] = r.Node
			if r.Hostname != "" {
				labels[r.Node] += " (" + r.Hostname + ")"
			}
			nodes = append(nodes, labels[r.Node])
			if !s.NoMajority {
				outvoted[r.Node] = append(outvoted[r.Node], shard)
			}
		}
		if s.NoMajority {
			lines = append(lines, fmt.Sprintf("Nodes %s differ in %s. Without a majority, Covey cannot tell which is wrong.", strings.Join(nodes, " and "), shard))
		}
	}
	if len(lines) > 0 {
		lines = append(lines, "Keep all data directories, and run covey check on each node before you rebuild one with covey node replace.")
	}
	for _, node := range slices.Sorted(maps.Keys(outvoted)) {
		lines = append(lines,
			fmt.Sprintf("Node %s differs from the majority in %s.", labels[node], strings.Join(outvoted[node], ", ")),
			fmt.Sprintf("To rebuild it, stop it, move its data directory aside, start it with an empty one and --join, and run: covey node replace %s NEW", node))
	}
	if len(outvoted) > 1 {
		lines = append(lines, "Rebuild one node at a time, and compare again after each.")
	}
	return lines
}
