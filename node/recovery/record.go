package recovery

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// UpdateEnds corrects Ends for the logs that continue from this node, which may have grown since it
// reported them. Call it before the groups run.
func (p *Plan) UpdateEnds(self covey.NodeID, log *seglog.Log) error {
	for id, s := range p.Shards[:min(len(p.Shards), len(p.Ends))] {
		if !slices.Contains(s.Voters, self) {
			continue
		}
		state, err := replica.Inspect(log.Group(covey.ShardID(id)))
		if err != nil {
			return err
		}
		sum := replica.EntrySum(log.Group(covey.ShardID(id)), state.LastIndex, state.LastTerm)
		p.Ends[id] = directory.LogEnd{Index: state.LastIndex, Term: state.LastTerm, Sum: sum}
	}
	return nil
}

// seenStarts returns the latest starts that this node has seen, including its own.
func (a *Agent) seenStarts() (starts []directory.NodeStart) {
	const maxStarts = 1000 // a report must fit in a join call
	r, err := lineage.Load(a.cfg.Folder)
	if err != nil { // a rejoin can do without them, so this must not prevent a recovery
		a.cfg.Logger.Warn("cannot read which starts of other nodes this node has seen", "err", err)
		return nil
	}
	r.Seen[r.Node] = r.Marks() // a survivor may be reverted to before the recovery
	for _, node := range slices.Sorted(maps.Keys(r.Seen)) {
		marks := r.Seen[node]
		keep := min(len(marks), maxStarts/len(r.Seen))
		for _, m := range marks[len(marks)-keep:] {
			starts = append(starts, directory.NodeStart{Node: node, Boot: m.Boot, Nonce: m.Nonce})
		}
	}
	return starts
}

// seenStarts returns the starts that any survivor has seen.
func (all reports) seenStarts() (starts []directory.NodeStart) {
	for _, node := range slices.Sorted(maps.Keys(all)) {
		for _, s := range all[node].Seen {
			if !slices.Contains(starts, s) {
				starts = append(starts, s)
			}
		}
	}
	return starts
}

// RecordTakeover stores where the logs ended, so that the later mail of the excluded nodes can be
// merged. Call it before the directory has the new cluster ID. It can be repeated.
func (p *Plan) RecordTakeover(ctx context.Context, dir *directory.Service) error {
	if len(p.Ends) == 0 {
		return nil
	}
	former, _ := dir.Cluster()
	return dir.RecordTakeover(ctx, directory.Takeover{
		Former: former, Main: lostMain(dir, p.Nodes()), Time: time.Now().UTC().Truncate(time.Second),
		Survivors: p.Nodes(), Ends: p.Ends, Seen: p.Seen,
	})
}

// lostMain returns the node outside survivors that may be its own majority, or 0. That is either node of
// a pair, because they may be switching, or a single node that has permanent standbys.
func lostMain(dir *directory.Service, survivors []covey.NodeID) covey.NodeID {
	members := dir.Nodes()
	roles := dir.Standbys()
	main := roles.Pair.Main
	regular := slices.DeleteFunc(slices.Clone(members), func(m directory.Node) bool { return roles.Has(m.ID) })
	switch {
	case main == 0 && len(regular) == 1 && len(roles.Permanent) > 0:
		main = regular[0].ID
	case slices.Contains(survivors, main) && !roles.Ending:
		main = roles.Pair.Standby
	}
	if slices.Contains(survivors, main) {
		return 0
	}
	return main
}
