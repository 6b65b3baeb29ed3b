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
	if advice := append(rebuildAdvice(list), failureAdvice(list)...); len(advice) > 0 {
		return fmt.Errorf("%w\n%s", err, strings.Join(advice, "\n"))
	}
	if err == nil && !c.JSON {
		_, err = fmt.Fprintln(io.out, contentsVerdict(list))
	}
	return err
}

// contentsVerdict sums up comparisons that found no difference and did not fail.
func contentsVerdict(list []admin.Comparison) string {
	single, skipped := 0, 0
	for _, s := range list {
		for _, r := range s.Replicas {
			if len(s.Replicas) == 1 {
				single++
			} else if r.Skipped {
				skipped++
			}
		}
	}
	switch {
	case skipped > 0:
		return plural(skipped, "replica") + " not compared because of older versions; check again after the upgrade."
	case single == len(list):
		return "With one replica there is nothing to compare; run covey check to verify its data."
	case single > 0:
		return "No differences found, but there is only one replica of " + plural(single, "shard") + "; run covey check on each node."
	}
	return "All replicas have equal contents."
}

// failureAdvice names the nodes that produced no digest, which corrupt data can cause.
func failureAdvice(list []admin.Comparison) []string {
	failed := map[string]bool{}
	for _, s := range list {
		for _, r := range s.Replicas {
			if r.Error != "" && !r.Skipped {
				failed[r.Node] = true
			}
		}
	}
	if len(failed) == 0 {
		return nil
	}
	nodes := strings.Join(slices.Sorted(maps.Keys(failed)), " or ")
	return []string{"If node " + nodes + ` cannot read its data, run covey check there, and see "A check found corruption" in docs/guides/troubleshooting.md.`}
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
			fmt.Sprintf("Node %s differs from the majority in %s. Stop it now, because it could become leader and serve what it has.", labels[node], strings.Join(outvoted[node], ", ")),
			fmt.Sprintf("To rebuild it, move its data directory aside, start it with an empty one and --join, and run: covey node replace %s NEW", node))
	}
	if len(outvoted) > 1 {
		lines = append(lines, "To keep a quorum, stop and rebuild only one node at a time, and compare again after each.")
	}
	return lines
}
