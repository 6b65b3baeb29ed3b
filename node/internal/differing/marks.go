// Package differing remembers in the directory which replicas were found to have different contents.
// Unlike a difference in command histories, a new leader cannot cheaply detect that again.
package differing

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// Text names the directory text, which has lines of the form "SHARD NODE VERDICT". The previous version
// can store it, and leaves texts with this prefix out of backups.
const Text = "setup.differing"

// maxMarks keeps the text below directory.MaxText. Marks of the highest shards are dropped first.
const maxMarks = 2000

// A Verdict says how a replica differs.
type Verdict string

// The verdicts, as they are stored.
const (
	Outvoted Verdict = "outvoted" // it differs from the majority
	Disputed Verdict = "disputed" // there was no majority
)

// Marks holds the verdicts by shard and node ID.
type Marks map[covey.ShardID]map[string]Verdict

// Parse decodes the text. It skips lines of any other form.
func Parse(text string) Marks {
	m := Marks{}
	for line := range strings.Lines(text) {
		var id uint32
		var node string
		var v Verdict
		if _, err := fmt.Sscan(line, &id, &node, &v); err == nil {
			m.set(covey.ShardID(id), node, v)
		}
	}
	return m
}

func (m Marks) set(id covey.ShardID, node string, v Verdict) {
	if m[id] == nil {
		m[id] = map[string]Verdict{}
	}
	m[id][node] = v
}

// String is the inverse of Parse.
func (m Marks) String() string {
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(m)) {
		for _, node := range slices.Sorted(maps.Keys(m[id])) {
			lines = append(lines, fmt.Sprintf("%d %s %s", id, node, m[id][node]))
		}
	}
	return strings.Join(lines[:min(len(lines), maxMarks)], "\n")
}

// Update applies the result of a comparison. A replica that was not compared keeps its mark.
func (m Marks) Update(c admin.Comparison) {
	if len(c.Replicas) == 0 {
		return
	}
	old := m[c.Shard]
	delete(m, c.Shard)
	disputing := 0   // differing from a replica that is known to be wrong proves nothing
	settled := false // one side of an earlier dispute has found a majority
	for _, r := range c.Replicas {
		if r.Differs && old[r.Node] != Outvoted {
			disputing++
		}
		if r.State == admin.ContentsOK && old[r.Node] == Disputed {
			settled = true
		}
	}
	for _, r := range c.Replicas {
		switch {
		case r.Differs && c.NoMajority && old[r.Node] != Outvoted:
			if disputing > 1 || old[r.Node] == Disputed {
				m.set(c.Shard, r.Node, Disputed)
			}
		case r.Differs:
			m.set(c.Shard, r.Node, Outvoted)
		case r.State == admin.ContentsNotCompared && old[r.Node] == Disputed && settled:
			m.set(c.Shard, r.Node, Outvoted)
		case r.State == admin.ContentsNotCompared && old[r.Node] != "":
			m.set(c.Shard, r.Node, old[r.Node])
		}
	}
}

// Among returns the members of a shard that count as differing. A dispute ends when only one side
// remains. It does not count against the leader, or no node would be ready to serve the shard.
func (m Marks) Among(id covey.ShardID, members []covey.NodeID, leader covey.NodeID) []covey.NodeID {
	var outvoted, disputed []covey.NodeID
	for _, node := range members {
		switch m[id][node.String()] {
		case Outvoted:
			outvoted = append(outvoted, node)
		case Disputed:
			disputed = append(disputed, node)
		}
	}
	if len(disputed) < 2 {
		return outvoted
	}
	return append(outvoted, slices.DeleteFunc(disputed, func(node covey.NodeID) bool { return node == leader })...)
}
